"""The committed offsets of one partition of `__consumer_offsets`, and their records. No I/O.

The store holds offsets by group, topic and partition, and the pending offsets of open transactions. The group decides
who may commit, and `offset_requests` builds the responses. Source: KIP-211 (expiration), KIP-320 (leader epochs),
KIP-447 (transactions); Kafka's record formats.

Differs from Kafka, which stores the topic id in version 4 of a commit: here the id follows the value of version 3, so
that lag monitors without version 4 can read the topic.
"""

from collections.abc import Callable, Iterator, Mapping
from sys import intern
from typing import Final, NamedTuple

from broker.coordinator.effects import Record
from broker.coordinator.open_transactions import OpenTransactions, Producer
from cluster.ids import ZERO_UUID, Uuid
from cluster.wire.codec import encode_versioned, split_versioned
from cluster.wire.messages.internal_records import OffsetCommitKey, OffsetCommitValue

_KEY_VERSION: Final = 1
_VALUE_VERSION: Final = 3
#: The only value version that has an expiration time.
_VALUE_VERSION_WITH_EXPIRY: Final = 1
#: An absent time or leader epoch.
NONE: Final = -1


class CommittedOffset(NamedTuple):
    """One commit. Times are wall-clock milliseconds."""

    offset: int
    #: The leader epoch of the last consumed record, or NONE if the client did not send it.
    leader_epoch: int
    metadata: str
    commit_ms: int
    #: A fixed expiration time, which old clients may request. With NONE the configured retention applies.
    expire_ms: int = NONE
    #: Tells the topic from a later one with its name. None if the stored offset lacks it.
    topic_id: Uuid | None = None

    def belongs_to(self, topic_id: Uuid | None) -> bool:
        """`topic_id` is that of the present topic with the offset's topic name, if any."""
        return topic_id is not None and self.topic_id in (topic_id, None)


class OffsetRef(NamedTuple):
    """The key of a committed offset."""

    group_id: str
    topic: str
    partition: int


def commit_record(ref: OffsetRef, committed: CommittedOffset) -> Record:
    version = _VALUE_VERSION if committed.expire_ms == NONE else _VALUE_VERSION_WITH_EXPIRY
    value = OffsetCommitValue(
        offset=committed.offset,
        leader_epoch=committed.leader_epoch,
        metadata=committed.metadata,
        commit_timestamp=committed.commit_ms,
        expire_timestamp=committed.expire_ms,
    )
    return Record(_key(ref), encode_versioned(value, version) + (committed.topic_id or b""))


def offset_tombstone(ref: OffsetRef) -> Record:
    return Record(_key(ref), None)


def _key(ref: OffsetRef) -> bytes:
    return encode_versioned(OffsetCommitKey(group=ref.group_id, topic=ref.topic, partition=ref.partition), _KEY_VERSION)


def parse_commit(value: bytes) -> CommittedOffset:
    """Parse the value of a commit record of any version. Raises DecodeError."""
    decoded, rest = split_versioned(OffsetCommitValue, value)
    return CommittedOffset(
        decoded.offset,
        decoded.leader_epoch,
        decoded.metadata,
        decoded.commit_timestamp,
        decoded.expire_timestamp,
        Uuid(rest) if len(rest) == len(ZERO_UUID) else None,
    )


class OffsetStore:
    """The commits of all groups of one partition."""

    def __init__(self) -> None:
        #: group -> topic -> partition; no mapping is empty.
        self._groups: dict[str, dict[str, dict[int, CommittedOffset]]] = {}
        #: The groups that have commits for each topic, as an ordered set.
        self._groups_by_topic: dict[str, dict[str, None]] = {}
        #: The pending offsets of open transactions. None is a tombstone.
        self._pending: OpenTransactions[OffsetRef, CommittedOffset | None] = OpenTransactions()
        #: The number of committed offsets, without those of open transactions.
        self.count = 0

    def put_pending(self, producer: Producer, ref: OffsetRef, committed: CommittedOffset | None) -> None:
        """Add a pending offset. It takes effect if its transaction commits, unless a newer commit came first."""
        self._pending.write(producer, ref, committed)

    def has_pending(self, ref: OffsetRef) -> bool:
        """Return whether an open transaction may still change this offset.

        Differs from Kafka: False if a newer offset was committed since, as that one wins whatever the transaction does.
        """
        return ref in self._pending

    @property
    def pending_count(self) -> int:
        """The number of pending offsets in open transactions."""
        return len(self._pending)

    def groups_in_transactions(self) -> set[str]:
        """Return the groups that have pending offsets."""
        return {ref.group_id for _, ref, _ in self._pending}

    def end_transaction(self, producer: Producer, *, committed: bool) -> list[str]:
        """Apply or drop the producer's pending offsets, and return the groups whose offsets changed."""
        groups: dict[str, None] = {}
        for ref, offset in self._pending.end(producer, committed=committed):
            groups[ref.group_id] = None
            # The pending offsets that remain were written later, and can still take effect.
            if offset is None:
                self._remove_committed(ref)
            else:
                self._put_committed(ref, offset)
        return list(groups)

    def put(self, ref: OffsetRef, committed: CommittedOffset) -> None:
        """Store an offset that is newer than all pending ones."""
        if self._pending:
            self._pending.supersede(ref)
        self._put_committed(ref, committed)

    def _put_committed(self, ref: OffsetRef, committed: CommittedOffset) -> None:
        # Intern the names, as every commit repeats the same few.
        group_id, topic = intern(ref.group_id), intern(ref.topic)
        topics = self._groups.setdefault(group_id, {})
        partitions = topics.get(topic)
        if partitions is None:
            partitions = topics[topic] = {}
            self._groups_by_topic.setdefault(topic, {})[group_id] = None
        if ref.partition not in partitions:
            self.count += 1
        partitions[ref.partition] = committed

    def get(self, ref: OffsetRef) -> CommittedOffset | None:
        return self.of_group(ref.group_id).get(ref.topic, {}).get(ref.partition)

    def remove(self, ref: OffsetRef) -> None:
        """Remove an offset if it exists, and its pending ones."""
        if self._pending:
            self._pending.supersede(ref)
        self._remove_committed(ref)

    def _remove_committed(self, ref: OffsetRef) -> None:
        topics = self._groups.get(ref.group_id, {})
        partitions = topics.get(ref.topic, {})
        if partitions.pop(ref.partition, None) is None:
            return
        self.count -= 1
        if not partitions:
            del topics[ref.topic]
            group_ids = self._groups_by_topic[ref.topic]
            del group_ids[ref.group_id]
            if not group_ids:
                del self._groups_by_topic[ref.topic]
            if not topics:
                del self._groups[ref.group_id]

    def of_group(self, group_id: str) -> Mapping[str, Mapping[int, CommittedOffset]]:
        """Return the group's offsets by topic and partition: a read-only view, valid until the next change."""
        return self._groups.get(group_id, {})

    def refs_of_group(self, group_id: str) -> Iterator[OffsetRef]:
        """Yield the keys of all offsets of the group, including pending ones."""
        for topic, partitions in self.of_group(group_id).items():
            for partition in partitions:
                yield OffsetRef(group_id, topic, partition)
        yield from self._only_pending(lambda ref: ref.group_id == group_id)

    def _only_pending(self, predicate: Callable[[OffsetRef], bool]) -> Iterator[OffsetRef]:
        """Yield the keys that have only pending offsets."""
        refs = dict.fromkeys(ref for _, ref, _ in self._pending if predicate(ref))
        yield from (ref for ref in refs if self.get(ref) is None)

    def __contains__(self, group_id: str) -> bool:
        """Whether the group has committed anything."""
        return group_id in self._groups

    def refs_of_deleted_topics(self, topic_ids: Mapping[str, Uuid]) -> list[OffsetRef]:
        """Return the keys of all offsets, including pending ones, whose topics are not among `topic_ids`."""
        committed = [
            OffsetRef(group_id, topic, partition)
            for group_id, topics in self._groups.items()
            for topic, partitions in topics.items()
            for partition, offset in partitions.items()
            if not offset.belongs_to(topic_ids.get(topic))
        ]
        pending = [
            ref for _, ref, offset in self._pending if offset and not offset.belongs_to(topic_ids.get(ref.topic))
        ]
        return list(dict.fromkeys((*committed, *pending)))

    def may_have_topic(self, topic: str) -> bool:
        """Return False if `refs_of_topic` certainly yields nothing. This is much quicker."""
        return topic in self._groups_by_topic or bool(self._pending)

    def refs_of_topic(self, topic: str) -> Iterator[OffsetRef]:
        """Yield the keys of all offsets of the topic, including pending ones."""
        for group_id in self._groups_by_topic.get(topic, ()):
            for partition in self._groups[group_id][topic]:
                yield OffsetRef(group_id, topic, partition)
        yield from self._only_pending(lambda ref: ref.topic == topic)
