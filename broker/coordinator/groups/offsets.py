"""Committed offsets: the store of one partition of `__consumer_offsets`, and its records.

Owns what was committed, by group, topic and partition, and what open transactions are about to commit. Never decides
who may commit (the group does) nor what a client is told (`shard`). Pure. Source: KIP-211 (expiry), KIP-320 (leader
epochs), KIP-447 (transactions); Kafka's own record formats.
"""

from collections.abc import Callable, Iterator, Mapping
from sys import intern
from typing import Final, NamedTuple

from broker.coordinator.effects import Record
from broker.coordinator.open_transactions import OpenTransactions, Producer
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.internal_records import OffsetCommitKey, OffsetCommitValue

_KEY_VERSION: Final = 1
_VALUE_VERSION: Final = 3
#: The only one that can say when an offset expires.
_VALUE_VERSION_WITH_EXPIRY: Final = 1
#: Instead of a time or a leader epoch.
NONE: Final = -1


class CommittedOffset(NamedTuple):
    """One commit. Times are wall-clock milliseconds."""

    offset: int
    #: Of the last record that was consumed; NONE where the client did not say.
    leader_epoch: int
    metadata: str
    commit_ms: int
    #: When it expires whatever the group does, as old clients may ask; NONE: as configured.
    expire_ms: int = NONE


class OffsetRef(NamedTuple):
    """Where a commit belongs."""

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
    return Record(_key(ref), encode_versioned(value, version))


def offset_tombstone(ref: OffsetRef) -> Record:
    return Record(_key(ref), None)


def _key(ref: OffsetRef) -> bytes:
    return encode_versioned(OffsetCommitKey(group=ref.group_id, topic=ref.topic, partition=ref.partition), _KEY_VERSION)


def parse_commit(value: bytes) -> CommittedOffset:
    """The value of a commit record, of any version. Raises DecodeError."""
    read = decode_versioned(OffsetCommitValue, value)
    return CommittedOffset(read.offset, read.leader_epoch, read.metadata, read.commit_timestamp, read.expire_timestamp)


class OffsetStore:
    """The commits of all groups of one partition."""

    def __init__(self) -> None:
        #: group -> topic -> partition; no mapping is empty.
        self._groups: dict[str, dict[str, dict[int, CommittedOffset]]] = {}
        #: The groups with commits for a topic, in the order in which they came.
        self._readers: dict[str, dict[str, None]] = {}
        #: What nobody is told of before its transaction is committed; None takes an offset out.
        self._open: OpenTransactions[OffsetRef, CommittedOffset | None] = OpenTransactions()
        #: Commits that are held, without those of open transactions.
        self.count = 0

    def put_open(self, producer: Producer, ref: OffsetRef, committed: CommittedOffset | None) -> None:
        """Part of a transaction: it counts if that is committed, unless there is something newer by then."""
        self._open.write(producer, ref, committed)

    def is_open(self, ref: OffsetRef) -> bool:
        """Whether a transaction may yet commit another offset.

        Differs from Kafka: not when something else was committed since, as that stays whatever becomes of it.
        """
        return ref in self._open

    @property
    def open_count(self) -> int:
        """Commits that wait for the end of their transactions."""
        return len(self._open)

    def groups_in_transactions(self) -> set[str]:
        """Those with commits that wait."""
        return {ref.group_id for _, ref, _ in self._open}

    def end_transaction(self, producer: Producer, *, committed: bool) -> list[str]:
        """Returns the groups whose offsets are others now."""
        groups: dict[str, None] = {}
        for ref, offset in self._open.end(producer, committed=committed):
            groups[ref.group_id] = None
            if offset is None:
                self.remove(ref)
            else:
                self.put(ref, offset)
        return list(groups)

    def put(self, ref: OffsetRef, committed: CommittedOffset) -> None:
        if self._open:
            self._open.overtake(ref)
        # The same few names come with every commit.
        group_id, topic = intern(ref.group_id), intern(ref.topic)
        topics = self._groups.setdefault(group_id, {})
        partitions = topics.get(topic)
        if partitions is None:
            partitions = topics[topic] = {}
            self._readers.setdefault(topic, {})[group_id] = None
        if ref.partition not in partitions:
            self.count += 1
        partitions[ref.partition] = committed

    def get(self, ref: OffsetRef) -> CommittedOffset | None:
        return self.of_group(ref.group_id).get(ref.topic, {}).get(ref.partition)

    def remove(self, ref: OffsetRef) -> None:
        """What is not there stays away."""
        if self._open:
            self._open.overtake(ref)
        topics = self._groups.get(ref.group_id, {})
        partitions = topics.get(ref.topic, {})
        if partitions.pop(ref.partition, None) is None:
            return
        self.count -= 1
        if not partitions:
            del topics[ref.topic]
            readers = self._readers[ref.topic]
            del readers[ref.group_id]
            if not readers:
                del self._readers[ref.topic]
            if not topics:
                del self._groups[ref.group_id]

    def of_group(self, group_id: str) -> Mapping[str, Mapping[int, CommittedOffset]]:
        """By topic and partition; treat it as frozen, and as gone after the next change."""
        return self._groups.get(group_id, {})

    def refs_of_group(self, group_id: str) -> Iterator[OffsetRef]:
        """Everything under the group's name, also what waits for the end of a transaction."""
        for topic, partitions in self.of_group(group_id).items():
            for partition in partitions:
                yield OffsetRef(group_id, topic, partition)
        yield from self._only_open(lambda ref: ref.group_id == group_id)

    def _only_open(self, wanted: Callable[[OffsetRef], bool]) -> Iterator[OffsetRef]:
        """What nothing but open transactions have an offset for."""
        refs = dict.fromkeys(ref for _, ref, _ in self._open if wanted(ref))
        yield from (ref for ref in refs if self.get(ref) is None)

    def __contains__(self, group_id: str) -> bool:
        """Whether the group has committed anything."""
        return group_id in self._groups

    def topics(self) -> Iterator[str]:
        """The topics for which there are commits."""
        yield from self._readers

    def refs_of_topic(self, topic: str) -> Iterator[OffsetRef]:
        """Like `refs_of_group`."""
        for group_id in self._readers.get(topic, ()):
            for partition in self._groups[group_id][topic]:
                yield OffsetRef(group_id, topic, partition)
        yield from self._only_open(lambda ref: ref.topic == topic)
