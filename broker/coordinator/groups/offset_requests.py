"""Commits, fetches, deletes and expires the committed offsets of one shard. No I/O.

The group decides who may commit. Source: KIP-211 (expiration), KIP-447 (transactions), KIP-496 (deletion).
"""

import heapq
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from broker.coordinator.effects import Caller, Effects, Now, Record, Reply, Waiter, size_bytes
from broker.coordinator.groups.directory import GroupDirectory, is_replaceable
from broker.coordinator.groups.group import CommitAttempt, Group, OffsetsOnlyGroup
from broker.coordinator.groups.offsets import (
    NONE,
    CommittedOffset,
    OffsetRef,
    commit_record,
    offset_tombstone,
    parse_commit,
)
from broker.coordinator.open_transactions import Producer
from broker.coordinator.shard import EVENT_WORK
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, Uuid
from cluster.tasks.steps import Budget
from cluster.wire.codec import decode_versioned
from cluster.wire.messages.internal_records import (
    OffsetCommitKey,
)
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
    OffsetFetchRequestGroup,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
)
from cluster.wire.messages.transactions import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)

#: The number of offset tombstones in one batch.
_TOMBSTONES_MAX: Final = 1000
#: From this version of OffsetCommit on, an unknown group is GROUP_ID_NOT_FOUND.
_FIRST_COMMIT_VERSION_WITH_NOT_FOUND: Final = 9
#: From this version of OffsetCommit on topics are named by their ids.
_FIRST_COMMIT_VERSION_BY_ID: Final = 10
#: This version of TxnOffsetCommit also has GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.
_FIRST_TXN_COMMIT_VERSION_BY_ID: Final = 6
_UNKNOWN: Final = frozenset((ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID))
_STRING_BYTES_MAX: Final = 2**15 - 1
#: No group is evicted before Kafka's default retention would have expired its offsets.
_EVICTION_IDLE_MS_MIN: Final = 7 * 24 * 3_600_000


class _EmptyGroup(NamedTuple):
    #: The wall time of its last commit, or at which its last member left.
    idle_since_ms: int
    group_id: str
    offset_count: int


class OffsetRequests:
    """The requests and records that concern committed offsets, for groups of every type."""

    record_types: Final = frozenset(OffsetCommitKey.versions)

    def __init__(self, groups: GroupDirectory) -> None:
        self._groups = groups
        self._context = groups.context
        self._offsets = groups.offsets
        #: The ids of the groups that the running check for expired offsets has not reached.
        self._unchecked: deque[str] = deque()
        #: A heap of the empty groups that the running check has found, and the number of their offsets.
        self._empty: list[_EmptyGroup] = []
        self._empty_offset_count = 0

    def replay(self, key: bytes, value: bytes | None, transaction: Producer | None = None) -> None:
        parsed = decode_versioned(OffsetCommitKey, key)
        ref = OffsetRef(parsed.group, parsed.topic, parsed.partition)
        committed = None if value is None else parse_commit(value)
        if transaction is not None:
            self._offsets.put_pending(transaction, ref, committed)
            if committed is not None and parsed.group not in self._groups:
                self._groups.put(OffsetsOnlyGroup(parsed.group))
        elif committed is None:
            self._offsets.remove(ref)
        else:
            self._offsets.put(ref, committed)
            self._groups.ensure_group(parsed.group)

    def commit_offsets(self, now: Now, caller: Caller, request: OffsetCommitRequest, waiter: Waiter) -> Effects:
        commits: dict[OffsetRef, CommittedOffset] = {}
        topics = []
        by_id = caller.api_version >= _FIRST_COMMIT_VERSION_BY_ID
        expire_ms = NONE if request.retention_time_ms < 0 else now.wall_ms + request.retention_time_ms
        for topic in request.topics:
            name = self._name_of(topic.topic_id) if by_id else topic.name
            topic_id, results = self._id_to_store(name), []
            for partition in topic.partitions:
                code = ErrorCode.UNKNOWN_TOPIC_ID
                if name is not None:
                    committed_ms = now.wall_ms if partition.commit_timestamp < 0 else partition.commit_timestamp
                    committed = _committed_offset(partition, committed_ms, expire_ms, topic_id)
                    code = self._add_commit(
                        commits, OffsetRef(request.group_id, name, partition.partition_index), committed
                    )
                results.append(
                    OffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
                )
            topics.append(OffsetCommitResponseTopic(name=topic.name, topic_id=topic.topic_id, partitions=results))
        records: list[Record] = []
        if _any_partition_exists(topics):
            generation = request.generation_id_or_member_epoch
            supports_not_found = caller.api_version >= _FIRST_COMMIT_VERSION_WITH_NOT_FOUND
            group = self._committing_group(
                request.group_id,
                generation,
                ErrorCode.GROUP_ID_NOT_FOUND if supports_not_found else ErrorCode.ILLEGAL_GENERATION,
            )
            group.check_commit(CommitAttempt(caller, request.member_id, request.group_instance_id, generation, commits))
            records = self._records_of(commits)
            for ref, committed in commits.items():
                self._offsets.put(ref, committed)
            if commits or group.group_id in self._groups:
                self._groups.put(group)
            group.on_commit(now, request.member_id)
            self._groups.schedule_timer(group)
        return Effects(records=records, replies=[Reply(waiter, OffsetCommitResponse(topics=topics))])

    def commit_in_transaction(
        self, now: Now, caller: Caller, request: TxnOffsetCommitRequest, waiter: Waiter
    ) -> Effects:
        """Write pending offsets for a producer whose transaction is open in this partition."""
        producer = Producer(request.producer_id, request.producer_epoch)
        commits: dict[OffsetRef, CommittedOffset] = {}
        by_id = caller.api_version >= _FIRST_TXN_COMMIT_VERSION_BY_ID
        topics = []
        for topic in request.topics:
            name = self._name_of(topic.topic_id) if by_id else topic.name
            topic_id, results = self._id_to_store(name), []
            for partition in topic.partitions:
                code = ErrorCode.UNKNOWN_TOPIC_ID
                if name is not None:
                    ref = OffsetRef(request.group_id, name, partition.partition_index)
                    code = self._add_commit(commits, ref, _committed_offset(partition, now.wall_ms, NONE, topic_id))
                results.append(
                    TxnOffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
                )
            topics.append(TxnOffsetCommitResponseTopic(name=topic.name, topic_id=topic.topic_id, partitions=results))
        records: list[Record] = []
        if _any_partition_exists(topics):
            not_found = ErrorCode.GROUP_ID_NOT_FOUND if by_id else ErrorCode.ILLEGAL_GENERATION
            group = self._committing_group(request.group_id, request.generation_id, not_found)
            # Older producers do not identify the member that they commit for (KIP-447).
            if request.generation_id >= 0 or request.member_id or request.group_instance_id is not None:
                _check_member(group, caller, request, commits)
            records = self._records_of(commits)
            for ref, committed in commits.items():
                self._offsets.put_pending(producer, ref, committed)
            if commits:
                self._groups.put(group)
        return Effects(
            records=records,
            transaction=producer,
            replies=[Reply(waiter, TxnOffsetCommitResponse(topics=topics))],
        )

    def _add_commit(
        self, commits: dict[OffsetRef, CommittedOffset], ref: OffsetRef, committed: CommittedOffset
    ) -> ErrorCode:
        """Add an offset to the request's `commits`, or return the error that prevents it."""
        code = self._check_partition(ref.topic, ref.partition)
        if code is ErrorCode.NONE:
            code = self._check_metadata(committed.metadata)
        if code is ErrorCode.NONE:
            commits[ref] = committed
        return code

    def _committing_group(self, group_id: str, generation: int, not_found: ErrorCode) -> Group:
        """Return the group to commit to, which may be new. Raises `not_found` for a member of an unknown group."""
        group = self._groups.get(group_id)
        if group is None:
            if generation >= 0:
                raise KafkaError(not_found, f"group {group_id} does not exist")
            self._groups.check_limit(group_id)
            group = OffsetsOnlyGroup(group_id)
        return group

    def _records_of(self, commits: Mapping[OffsetRef, CommittedOffset]) -> list[Record]:
        """Return the records for `commits`. Raises KafkaError if they exceed a limit."""
        self._check_offset_limit(commits)
        records = [commit_record(ref, committed) for ref, committed in commits.items()]
        if size_bytes(records) > self._context.config.batch_bytes_max:
            raise KafkaError(ErrorCode.INVALID_COMMIT_OFFSET_SIZE, f"{len(records)} offsets do not fit in one batch")
        return records

    def _check_offset_limit(self, refs: Iterable[OffsetRef]) -> None:
        """Enforce the limit on stored offsets. Existing offsets can always be overwritten."""
        offsets_max = self._context.config.offsets_max
        stored = self._offsets.count + self._offsets.pending_count
        count = stored + sum(self._offsets.get(ref) is None for ref in refs)
        if count > max(offsets_max, stored):
            raise KafkaError(ErrorCode.POLICY_VIOLATION, f"the limit of {offsets_max} committed offsets is reached")

    def _check_partition(self, topic: str, partition: int) -> ErrorCode:
        found = self._context.image.topic(topic)
        existing = found is not None and 0 <= partition < len(found.partitions)
        return ErrorCode.NONE if existing else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    def _name_of(self, topic_id: Uuid) -> str | None:
        topic = self._context.image.topics.get(topic_id)
        return None if topic is None else topic.name

    def _id_to_store(self, name: str | None) -> Uuid | None:
        return None if name is None else self._context.image.topic_ids.get(name)

    def _check_metadata(self, metadata: str) -> ErrorCode:
        """Check the length of an offset's metadata. Kafka's setting says bytes, but Kafka counts UTF-16 code units."""
        length_max = self._context.config.offset_metadata_bytes_max
        # Short strings need no encoding to check. A record's string must also fit an int16 length.
        if len(metadata) <= min(length_max // 2, _STRING_BYTES_MAX // 4):
            return ErrorCode.NONE
        is_short = len(metadata.encode("utf-16-le", "surrogatepass")) <= 2 * length_max
        if is_short and len(metadata.encode()) <= _STRING_BYTES_MAX:
            return ErrorCode.NONE
        return ErrorCode.OFFSET_METADATA_TOO_LARGE

    def fetch_offsets(
        self,
        request: OffsetFetchRequestGroup,
        waiter: Waiter,
        *,
        by_id: bool = False,
        require_stable: bool = False,
        unstable_offset: int = -1,
    ) -> Effects:
        """Reply with an OffsetFetchResponseGroup, with offset -1 where nothing is committed. Raises KafkaError.

        With `by_id`, topics are identified by id. With `require_stable`, an offset that an open transaction may change
        is reported as an error, with `unstable_offset`.
        """
        group_id = request.group_id
        group = self._groups.get(group_id)
        if group is not None:
            group.check_fetch(request.member_id, request.member_epoch)
        committed = self._offsets.of_group(group_id)
        # (name, id, partitions) of each topic. The name is None for an unknown id.
        requested: list[tuple[str | None, Uuid, Sequence[int]]]
        if request.topics is not None:
            requested = [
                (self._name_of(topic.topic_id) if by_id else topic.name, topic.topic_id, topic.partition_indexes)
                for topic in request.topics
            ]
            # As in Kafka, topics with an error come last.
            requested.sort(key=lambda topic: topic[0] is None)
        else:
            ids = self._context.image.topic_ids
            requested = [
                (topic, ids.get(topic, ZERO_UUID), list(partitions))
                for topic, partitions in committed.items()
                if topic in ids or not by_id
            ]
        topics = [
            OffsetFetchResponseTopics(
                name=name or "",
                topic_id=topic_id,
                partitions=[
                    OffsetFetchResponsePartitions(
                        partition_index=number, committed_offset=-1, error_code=ErrorCode.UNKNOWN_TOPIC_ID
                    )
                    if name is None
                    else self._fetch_one(OffsetRef(group_id, name, number), require_stable, unstable_offset)
                    for number in partitions
                ],
            )
            for name, topic_id, partitions in requested
        ]
        return Effects(replies=[Reply(waiter, OffsetFetchResponseGroup(group_id=group_id, topics=topics))])

    def _fetch_one(self, ref: OffsetRef, require_stable: bool, unstable_offset: int) -> OffsetFetchResponsePartitions:
        if require_stable and self._offsets.has_pending(ref):
            return OffsetFetchResponsePartitions(
                partition_index=ref.partition,
                committed_offset=unstable_offset,
                error_code=ErrorCode.UNSTABLE_OFFSET_COMMIT,
            )
        found = self._offsets.get(ref)
        # The offsets of a deleted topic remain while the partition accepts no writes.
        if found is None or found.topic_id not in (None, self._context.image.topic_ids.get(ref.topic)):
            return OffsetFetchResponsePartitions(partition_index=ref.partition, committed_offset=-1)
        return OffsetFetchResponsePartitions(
            partition_index=ref.partition,
            committed_offset=found.offset,
            committed_leader_epoch=found.leader_epoch,
            metadata=found.metadata,
        )

    def delete_offsets(self, request: OffsetDeleteRequest, waiter: Waiter) -> Effects:
        """Reply with an OffsetDeleteResponse. Raises GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP."""
        group = self._groups.get(request.group_id)
        if group is None:
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"group {request.group_id} does not exist")
        group.check_offset_delete()
        topics = []
        deleted: dict[OffsetRef, None] = {}
        for topic in request.topics:
            subscribed = group.is_subscribed(topic.name)
            results = []
            for partition in topic.partitions:
                code = self._check_partition(topic.name, partition.partition_index)
                if code is ErrorCode.NONE and subscribed:
                    code = ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
                ref = OffsetRef(group.group_id, topic.name, partition.partition_index)
                if code is ErrorCode.NONE and (self._offsets.get(ref) is not None or self._offsets.has_pending(ref)):
                    deleted[ref] = None
                results.append(OffsetDeleteResponsePartition(partition_index=ref.partition, error_code=code))
            topics.append(OffsetDeleteResponseTopic(name=topic.name, partitions=results))
        records = [offset_tombstone(ref) for ref in deleted]
        if size_bytes(records) > self._context.config.batch_bytes_max:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"{len(records)} offsets do not fit in one batch")
        self._drop(deleted)
        return Effects(records=records, replies=[Reply(waiter, OffsetDeleteResponse(topics=topics))])

    def delete_for_group(self, group_id: str) -> Iterator[Effects]:
        return self._remove_offsets(list(self._offsets.refs_of_group(group_id)))

    def delete_for_topics(self, names: Iterable[str]) -> Iterator[Effects]:
        for name in filter(self._offsets.may_have_topic, names):
            yield from self._remove_offsets(list(self._offsets.refs_of_topic(name)))

    def delete_for_deleted_topics(self) -> Iterator[Effects]:
        return self._remove_offsets(self._offsets.refs_of_deleted_topics(self._context.image.topic_ids))

    @property
    def is_expiring(self) -> bool:
        """Whether `expire` has groups left to check or to evict."""
        return bool(self._unchecked or self._empty)

    def expire(self, now: Now) -> Iterator[Effects]:
        """Do one step of deleting expired offsets, and empty groups that have no offsets left.

        Without a retention, the longest idle groups beyond the limits on empty groups are evicted instead. Groups with
        pending transactional offsets are kept.
        """
        if not self.is_expiring:
            self._unchecked.extend(self._groups.ids())
        in_transactions, budget = self._offsets.groups_in_transactions(), Budget()
        while self._unchecked:
            group, count = self._groups.get(self._unchecked.popleft()), 0
            if group is not None:
                count = sum(map(len, self._offsets.of_group(group.group_id).values()))
                yield from self._expire_group(now, group, is_in_transaction=group.group_id in in_transactions)
                if self._context.config.offsets_retention_ms < 0 and (empty := self._as_empty(group.group_id)):
                    heapq.heappush(self._empty, empty)
                    self._empty_offset_count += empty.offset_count
            if budget.spend(EVENT_WORK + count):
                return
        while self._must_evict(now):
            empty = heapq.heappop(self._empty)
            self._empty_offset_count -= empty.offset_count
            # The group may have been used since the check found it.
            if empty.group_id not in in_transactions and self._as_empty(empty.group_id) == empty:
                yield from self._evict(empty.group_id)
            if budget.spend(EVENT_WORK + empty.offset_count):
                return
        self._empty, self._empty_offset_count = [], 0

    def _as_empty(self, group_id: str) -> _EmptyGroup | None:
        """Return None unless the group has offsets and no members."""
        group, topics = self._groups.get(group_id), self._offsets.of_group(group_id)
        if group is None or not topics or not is_replaceable(group):
            return None
        commit_ms = max(each.commit_ms for partitions in topics.values() for each in partitions.values())
        # The topic does not matter in an empty group.
        since_ms = group.retention_start_ms("", commit_ms)
        return None if since_ms is None else _EmptyGroup(since_ms, group_id, sum(map(len, topics.values())))

    def _must_evict(self, now: Now) -> bool:
        config = self._context.config
        is_over = (
            len(self._empty) > config.empty_groups_max or self._empty_offset_count > config.empty_group_offsets_max
        )
        return is_over and now.wall_ms - self._empty[0].idle_since_ms >= _EVICTION_IDLE_MS_MIN

    def _evict(self, group_id: str) -> Iterator[Effects]:
        group = self._groups.get(group_id)
        assert group is not None, "a group with offsets exists"
        yield from self.delete_for_group(group_id)
        self._groups.remove(group_id)
        line = f"group {group_id!r} is deleted with its offsets: it was idle for longest of too many empty groups"
        yield Effects(records=group.tombstones(), log_lines=[line])

    def _expire_group(self, now: Now, group: Group, *, is_in_transaction: bool) -> Iterator[Effects]:
        expired = [
            OffsetRef(group.group_id, topic, partition)
            for topic, partitions in self._offsets.of_group(group.group_id).items()
            for partition, committed in partitions.items()
            if self._is_expired(group, topic, committed, now)
            and not self._offsets.has_pending(OffsetRef(group.group_id, topic, partition))
        ]
        yield from self._remove_offsets(expired)
        if is_replaceable(group) and group.group_id not in self._offsets and not is_in_transaction:
            self._groups.remove(group.group_id)
            yield Effects(records=group.tombstones())

    def _is_expired(self, group: Group, topic: str, committed: CommittedOffset, now: Now) -> bool:
        since = group.retention_start_ms(topic, committed.commit_ms)
        if since is None:
            return False
        if committed.expire_ms != NONE:
            return now.wall_ms >= committed.expire_ms
        return 0 <= self._context.config.offsets_retention_ms <= now.wall_ms - since

    def _remove_offsets(self, refs: Sequence[OffsetRef]) -> Iterator[Effects]:
        for start in range(0, len(refs), _TOMBSTONES_MAX):
            step = refs[start : start + _TOMBSTONES_MAX]
            self._drop(step)
            yield Effects(records=[offset_tombstone(ref) for ref in step])

    def _drop(self, refs: Iterable[OffsetRef]) -> None:
        for ref in refs:
            self._offsets.remove(ref)


def _check_member(
    group: Group, caller: Caller, request: TxnOffsetCommitRequest, commits: Collection[OffsetRef]
) -> None:
    """Validate the committing member. Raises KafkaError.

    Older versions of TxnOffsetCommit have no STALE_MEMBER_EPOCH, so that error becomes ILLEGAL_GENERATION.
    """
    try:
        group.check_commit(
            CommitAttempt(
                caller, request.member_id, request.group_instance_id, request.generation_id, commits, transactional=True
            )
        )
    except KafkaError as error:
        if error.code is ErrorCode.STALE_MEMBER_EPOCH and caller.api_version < _FIRST_TXN_COMMIT_VERSION_BY_ID:
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION, error.message) from None
        raise


def _any_partition_exists(topics: Iterable[OffsetCommitResponseTopic | TxnOffsetCommitResponseTopic]) -> bool:
    """Return whether any partition of the commit exists."""
    return any(partition.error_code not in _UNKNOWN for topic in topics for partition in topic.partitions)


def _committed_offset(
    partition: OffsetCommitRequestPartition | TxnOffsetCommitRequestPartition,
    committed_ms: int,
    expire_ms: int,
    topic_id: Uuid | None,
) -> CommittedOffset:
    return CommittedOffset(
        partition.committed_offset,
        partition.committed_leader_epoch,
        partition.committed_metadata or "",
        committed_ms,
        expire_ms,
        topic_id,
    )
