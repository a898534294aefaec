"""The state of one partition of `__consumer_offsets`: its groups and their committed offsets.

The shard tracks each group's type and timers, and handles the requests that concern offsets or a whole group.
Membership is handled by the groups. No I/O.

Event methods return `Effects`, or an iterator of them. The runtime writes the records of one `Effects` before it
advances the iterator, and stops at the first failed write. Every event except `replay` comes between `on_loaded` and
`unload`. Source: KIP-211, KIP-229, KIP-496, KIP-848 (changing a group's type); Kafka's record formats.
"""

import heapq
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

from broker.coordinator.effects import Caller, Effects, Now, Record, Reply, Waiter, size_bytes
from broker.coordinator.groups.classic.group import ClassicGroup
from broker.coordinator.groups.consumer.group import ConsumerGroup
from broker.coordinator.groups.group import Group, GroupContext, OffsetsOnlyGroup
from broker.coordinator.groups.migration import make_consumer_group, upgrade
from broker.coordinator.groups.offsets import (
    NONE,
    CommittedOffset,
    OffsetRef,
    OffsetStore,
    commit_record,
    offset_tombstone,
    parse_commit,
)
from broker.coordinator.open_transactions import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, Uuid
from cluster.wire.codec import decode_versioned
from cluster.wire.messages.consumer_groups import ConsumerGroupHeartbeatRequest
from cluster.wire.messages.groups import (
    DeletableGroupResult,
    DescribedGroup,
    HeartbeatRequest,
    JoinGroupRequest,
    LeaveGroupRequest,
    ListedGroup,
    SyncGroupRequest,
)
from cluster.wire.messages.internal_records import (
    ConsumerGroupMetadataKey,
    GroupKey,
    GroupMetadataKey,
    GroupMetadataValue,
    OffsetCommitKey,
    decode_group_key,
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
_UNKNOWN: Final = frozenset((ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID))
_STRING_BYTES_MAX: Final = 2**15 - 1
#: The state of a group that does not exist.
DEAD: Final = "Dead"

#: All group types.
AnyGroup = OffsetsOnlyGroup | ClassicGroup | ConsumerGroup


class GroupShard:
    """The groups and offsets of one partition. It starts empty and is filled by `replay`."""

    def __init__(self, context: GroupContext) -> None:
        self._context = context
        #: Includes every group that has offsets.
        self._groups: dict[str, AnyGroup] = {}
        self._offsets = OffsetStore()
        #: A heap of (time, group id). Entries that do not match `_due` are stale.
        self._timers: list[tuple[int, str]] = []
        self._due: dict[str, int] = {}
        #: When to check for expired offsets next. None until the shard is loaded.
        self._next_expiry_check_ms: int | None = None

    @property
    def group_count(self) -> int:
        return len(self._groups)

    @property
    def offset_count(self) -> int:
        return self._offsets.count

    def __str__(self) -> str:
        return f"{self.group_count} groups and {self.offset_count} offsets"

    # Loading.

    def replay(self, key: bytes, value: bytes | None, transaction: Producer | None = None) -> None:
        """See `coordinator.shard.Shard`. Only offset records can be part of a transaction."""
        match decode_group_key(key):
            case None:
                pass
            case OffsetCommitKey() as parsed:
                ref = OffsetRef(parsed.group, parsed.topic, parsed.partition)
                committed = None if value is None else parse_commit(value)
                if transaction is not None:
                    self._offsets.put_pending(transaction, ref, committed)
                    if committed is not None and parsed.group not in self._groups:
                        self._groups[parsed.group] = OffsetsOnlyGroup(parsed.group)
                elif committed is None:
                    self._drop((ref,))
                else:
                    self._offsets.put(ref, committed)
                    self._ensure_group(parsed.group)
            case _ if transaction is not None:
                pass
            case GroupMetadataKey() as parsed:
                self._replay_classic(parsed.group, value)
            case consumer_key:
                self._replay_consumer(consumer_key, value)

    def end_transaction(self, producer: Producer, *, committed: bool) -> None:
        """See `coordinator.shard.Shard`."""
        for group_id in self._offsets.end_transaction(producer, committed=committed):
            self._ensure_group(group_id)

    def _ensure_group(self, group_id: str) -> None:
        """Create an offsets-only group for a group id that has offsets and no group yet."""
        if group_id in self._offsets and group_id not in self._groups:
            self._groups[group_id] = OffsetsOnlyGroup(group_id)

    def _replay_classic(self, group_id: str, value: bytes | None) -> None:
        if value is not None:
            group = self._groups[group_id] = ClassicGroup(group_id, self._context)
            group.replay(decode_versioned(GroupMetadataValue, value))
            return
        existing = self._groups.get(group_id)
        if existing is not None and not isinstance(existing, ConsumerGroup):
            self._replay_group_tombstone(group_id)

    def _replay_consumer(self, key: GroupKey, value: bytes | None) -> None:
        assert not isinstance(key, OffsetCommitKey | GroupMetadataKey), "the caller handles these keys"
        group = self._groups.get(key.group_id)
        if not isinstance(group, ConsumerGroup):
            if value is None:
                return
            group = self._groups[key.group_id] = make_consumer_group(key.group_id, self._context)
        if value is None and isinstance(key, ConsumerGroupMetadataKey):
            self._replay_group_tombstone(key.group_id)
        else:
            group.replay(key, value)

    def _replay_group_tombstone(self, group_id: str) -> None:
        if group_id in self._offsets:
            self._groups[group_id] = OffsetsOnlyGroup(group_id)
        else:
            del self._groups[group_id]

    def on_loaded(self, now: Now) -> Iterator[Effects]:
        """Start the timers, after the whole log has been replayed."""
        self._next_expiry_check_ms = now.monotonic_ms + self._context.config.offsets_retention_check_interval_ms
        for group in tuple(self._groups.values()):
            yield self._finish_event(group, group.on_loaded(now))
        # Delete the offsets of topics that were deleted while this partition had no coordinator.
        yield from self._delete_topic_offsets(
            [topic for topic in self._offsets.topics() if topic not in self._context.image.topic_ids]
        )

    def unload(self, code: ErrorCode) -> None:
        """Fail all waiting requests. The shard is not used afterwards."""
        for group in self._groups.values():
            group.unload(code)

    # Time and metadata.

    @property
    def next_deadline_ms(self) -> int | None:
        """The monotonic time at which `on_time` is due. None until the shard is loaded."""
        if self._timers and self._next_expiry_check_ms is not None:
            return min(self._timers[0][0], self._next_expiry_check_ms)
        return self._next_expiry_check_ms

    def on_time(self, now: Now) -> Iterator[Effects]:
        due: list[str] = []
        while self._timers and self._timers[0][0] <= now.monotonic_ms:
            deadline_ms, group_id = heapq.heappop(self._timers)
            if self._due.get(group_id) == deadline_ms:
                del self._due[group_id]
                due.append(group_id)
        for group_id in due:
            group = self._groups.get(group_id)
            if group is None:
                continue
            deadline = group.next_deadline_ms
            if deadline is not None and deadline <= now.monotonic_ms:
                yield self._finish_event(group, group.on_time(now))
            else:
                self._schedule_timer(group)
        if self._next_expiry_check_ms is not None and self._next_expiry_check_ms <= now.monotonic_ms:
            self._next_expiry_check_ms = now.monotonic_ms + self._context.config.offsets_retention_check_interval_ms
            yield from self._expire_offsets(now)

    def on_image(self, now: Now, deleted_topics: Collection[str]) -> Iterator[Effects]:
        """Handle a change of topics in the context's image. `deleted_topics` names the deleted topics."""
        yield from self._delete_topic_offsets(deleted_topics)
        for group in tuple(self._groups.values()):
            yield self._finish_event(group, group.on_image(now))

    def _schedule_timer(self, group: Group) -> None:
        deadline = group.next_deadline_ms
        if deadline is None:
            return
        existing = self._due.get(group.group_id)
        if existing is None or deadline < existing:
            self._due[group.group_id] = deadline
            heapq.heappush(self._timers, (deadline, group.group_id))
            if len(self._timers) > 2 * len(self._due) + 64:
                self._timers = [(deadline_ms, group_id) for group_id, deadline_ms in self._due.items()]
                heapq.heapify(self._timers)

    def _finish_event(self, group: AnyGroup, effects: Effects) -> Effects:
        """After an event, replace `group` if its type changed, and update its timer."""
        successor = group.successor
        if successor is not None:
            self._groups[group.group_id] = group = successor
        self._schedule_timer(group)
        return effects

    # Members.

    def join_group(self, now: Now, caller: Caller, request: JoinGroupRequest, waiter: Waiter) -> Effects:
        group = self._groups.get(request.group_id)
        if isinstance(group, ClassicGroup) or (isinstance(group, ConsumerGroup) and not group.is_empty):
            return self._finish_event(group, group.join_group(now, caller, request, waiter))
        if group is None:
            self._check_group_limit(request.group_id)
        new_group = ClassicGroup(request.group_id, self._context)
        return self._replace_if_used(group, new_group, new_group.join_group(now, caller, request, waiter))

    def sync_group(self, now: Now, caller: Caller, request: SyncGroupRequest, waiter: Waiter) -> Effects:
        group = self._group_for_member(request.group_id)
        return self._finish_event(group, group.sync_group(now, caller, request, waiter))

    def heartbeat(self, now: Now, caller: Caller, request: HeartbeatRequest, waiter: Waiter) -> Effects:
        group = self._group_for_member(request.group_id)
        return self._finish_event(group, group.heartbeat(now, caller, request, waiter))

    def leave_group(self, now: Now, caller: Caller, request: LeaveGroupRequest, waiter: Waiter) -> Effects:
        group = self._group_for_member(request.group_id)
        return self._finish_event(group, group.leave_group(now, caller, request, waiter))

    def consumer_group_heartbeat(
        self, now: Now, caller: Caller, request: ConsumerGroupHeartbeatRequest, waiter: Waiter
    ) -> Effects:
        group = self._groups.get(request.group_id)
        if isinstance(group, ConsumerGroup):
            return self._finish_event(group, group.consumer_group_heartbeat(now, caller, request, waiter))
        if isinstance(group, ClassicGroup) and not group.is_empty:
            new_group, records = upgrade(group, self._context, now)
            effects = new_group.consumer_group_heartbeat(now, caller, request, waiter)
            effects.records[:0] = records
            self._groups[request.group_id] = new_group
            return self._finish_event(new_group, effects)
        if group is None:
            self._check_group_limit(request.group_id)
        new_group = make_consumer_group(request.group_id, self._context)
        return self._replace_if_used(group, new_group, new_group.consumer_group_heartbeat(now, caller, request, waiter))

    def _group_for_member(self, group_id: str) -> ClassicGroup | ConsumerGroup:
        """Return the group that a member's request names."""
        group = self._groups.get(group_id)
        if group is None or isinstance(group, OffsetsOnlyGroup):
            # An empty classic group gives the right error responses.
            return ClassicGroup(group_id, self._context)
        return group

    def _replace_if_used(
        self, old: AnyGroup | None, new_group: ClassicGroup | ConsumerGroup, effects: Effects
    ) -> Effects:
        """Store the new group `new_group` in place of `old`, which is empty or None.

        Nothing is stored if the request that created `new_group` left it empty and wrote no records.
        """
        if new_group.is_empty and not effects.records:
            return effects
        if old is not None and not isinstance(old, OffsetsOnlyGroup):
            effects.records[:0] = old.tombstones()
        self._groups[new_group.group_id] = new_group
        return self._finish_event(new_group, effects)

    def _check_group_limit(self, group_id: str) -> None:
        groups_max = self._context.config.groups_max
        if len(self._groups) >= groups_max:
            raise KafkaError(
                ErrorCode.POLICY_VIOLATION, f"cannot create group {group_id}: the limit is {groups_max} groups"
            )

    # Listing, describing and deleting groups.

    def list_groups(self, waiter: Waiter, states: Collection[str], kinds: Collection[str]) -> Effects:
        """Reply with a list of ListedGroup. `states` and `kinds` are lower case, and select all if empty."""
        listed = [
            ListedGroup(
                group_id=group.group_id,
                protocol_type=group.protocol_type,
                group_state=group.state,
                group_type=group.kind,
            )
            for group in self._groups.values()
            if (not states or group.state.lower() in states) and (not kinds or group.kind in kinds)
        ]
        return Effects(replies=[Reply(waiter, listed)])

    def describe_group(self, group_id: str, waiter: Waiter) -> Effects:
        """Reply with a DescribedGroup. If no classic group has this id, the reply has an error and the state Dead."""
        group = self._groups.get(group_id)
        try:
            if group is None:
                raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} not found.")
            described = group.describe()
        except KafkaError as error:
            described = DescribedGroup(
                group_id=group_id, error_code=error.code, error_message=error.message, group_state=DEAD
            )
        return Effects(replies=[Reply(waiter, described)])

    def describe_consumer_group(self, group_id: str, waiter: Waiter) -> Effects:
        """Reply with a DescribedConsumerGroup. Raises GROUP_ID_NOT_FOUND, also for a group of another type."""
        group = self._groups.get(group_id)
        if not isinstance(group, ConsumerGroup):
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} is not a consumer group.")
        return Effects(replies=[Reply(waiter, group.describe_consumer_group())])

    def delete_group(self, group_id: str, waiter: Waiter) -> Iterator[Effects]:
        """Reply with a DeletableGroupResult. Raises GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP."""
        group = self._groups.get(group_id)
        if group is None:
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"group {group_id} does not exist")
        group.check_delete()
        yield from self._remove_offsets(list(self._offsets.refs_of_group(group_id)))
        self._groups.pop(group_id, None)
        yield Effects(records=group.tombstones(), replies=[Reply(waiter, DeletableGroupResult(group_id=group_id))])

    # Offsets.

    def commit_offsets(self, now: Now, caller: Caller, request: OffsetCommitRequest, waiter: Waiter) -> Effects:
        commits: dict[OffsetRef, CommittedOffset] = {}
        topics = []
        by_id = caller.api_version >= _FIRST_COMMIT_VERSION_BY_ID
        expire_ms = NONE if request.retention_time_ms < 0 else now.wall_ms + request.retention_time_ms
        for topic in request.topics:
            name = self._name_of(topic.topic_id) if by_id else topic.name
            results = []
            for partition in topic.partitions:
                code = ErrorCode.UNKNOWN_TOPIC_ID
                if name is not None:
                    committed_ms = now.wall_ms if partition.commit_timestamp < 0 else partition.commit_timestamp
                    committed = _committed_offset(partition, committed_ms, expire_ms)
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
            group.check_commit(caller, request.member_id, request.group_instance_id, generation, commits)
            records = self._records_of(commits)
            for ref, committed in commits.items():
                self._offsets.put(ref, committed)
            if commits or group.group_id in self._groups:
                self._groups[group.group_id] = group
            group.on_commit(now, request.member_id)
            self._schedule_timer(group)
        return Effects(records=records, replies=[Reply(waiter, OffsetCommitResponse(topics=topics))])

    def commit_in_transaction(
        self, now: Now, caller: Caller, request: TxnOffsetCommitRequest, waiter: Waiter
    ) -> Effects:
        """Write pending offsets for a producer whose transaction is open in this partition."""
        producer = Producer(request.producer_id, request.producer_epoch)
        commits: dict[OffsetRef, CommittedOffset] = {}
        topics = [
            TxnOffsetCommitResponseTopic(
                name=topic.name,
                partitions=[
                    TxnOffsetCommitResponsePartition(
                        partition_index=partition.partition_index,
                        error_code=self._add_commit(
                            commits,
                            OffsetRef(request.group_id, topic.name, partition.partition_index),
                            _committed_offset(partition, now.wall_ms, NONE),
                        ),
                    )
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ]
        records: list[Record] = []
        if _any_partition_exists(topics):
            group = self._committing_group(request.group_id, request.generation_id, ErrorCode.ILLEGAL_GENERATION)
            # Older producers do not identify the member that they commit for (KIP-447).
            if request.generation_id >= 0 or request.member_id or request.group_instance_id is not None:
                _check_member(group, caller, request, commits)
            records = self._records_of(commits)
            for ref, committed in commits.items():
                self._offsets.put_pending(producer, ref, committed)
            if commits:
                self._groups[group.group_id] = group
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

    def _committing_group(self, group_id: str, generation: int, not_found: ErrorCode) -> AnyGroup:
        """Return the group to commit to, which may be new. Raises `not_found` for a member of an unknown group."""
        group = self._groups.get(group_id)
        if group is None:
            if generation >= 0:
                raise KafkaError(not_found, f"group {group_id} does not exist")
            self._check_group_limit(group_id)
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
        self, request: OffsetFetchRequestGroup, waiter: Waiter, *, by_id: bool = False, require_stable: bool = False
    ) -> Effects:
        """Reply with an OffsetFetchResponseGroup, with offset -1 where nothing is committed. Raises KafkaError.

        With `by_id`, topics are identified by id. With `require_stable`, an offset that an open transaction may change
        is reported as an error.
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
                    else self._fetch_one(OffsetRef(group_id, name, number), require_stable=require_stable)
                    for number in partitions
                ],
            )
            for name, topic_id, partitions in requested
        ]
        return Effects(replies=[Reply(waiter, OffsetFetchResponseGroup(group_id=group_id, topics=topics))])

    def _fetch_one(self, ref: OffsetRef, *, require_stable: bool) -> OffsetFetchResponsePartitions:
        if require_stable and self._offsets.has_pending(ref):
            return OffsetFetchResponsePartitions(
                partition_index=ref.partition, committed_offset=-1, error_code=ErrorCode.UNSTABLE_OFFSET_COMMIT
            )
        found = self._offsets.get(ref)
        if found is None:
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

    def _delete_topic_offsets(self, names: Iterable[str]) -> Iterator[Effects]:
        for name in names:
            yield from self._remove_offsets(list(self._offsets.refs_of_topic(name)))

    def _expire_offsets(self, now: Now) -> Iterator[Effects]:
        """Delete expired offsets, and empty groups that have no offsets left.

        Groups with pending transactional offsets are kept.
        """
        in_transactions = self._offsets.groups_in_transactions()
        for group in tuple(self._groups.values()):
            expired = [
                OffsetRef(group.group_id, topic, partition)
                for topic, partitions in self._offsets.of_group(group.group_id).items()
                for partition, committed in partitions.items()
                if self._is_expired(group, topic, committed, now)
                and not self._offsets.has_pending(OffsetRef(group.group_id, topic, partition))
            ]
            yield from self._remove_offsets(expired)
            has_offsets = group.group_id in self._offsets or group.group_id in in_transactions
            if group.is_empty and not has_offsets and group.group_id in self._groups:
                del self._groups[group.group_id]
                yield Effects(records=group.tombstones())

    def _is_expired(self, group: Group, topic: str, committed: CommittedOffset, now: Now) -> bool:
        since = group.retention_start_ms(topic, committed.commit_ms)
        if since is None:
            return False
        if committed.expire_ms != NONE:
            return now.wall_ms >= committed.expire_ms
        return now.wall_ms - since >= self._context.config.offsets_retention_ms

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

    TxnOffsetCommit has no STALE_MEMBER_EPOCH, so that error becomes ILLEGAL_GENERATION.
    """
    try:
        group.check_commit(
            caller, request.member_id, request.group_instance_id, request.generation_id, commits, transactional=True
        )
    except KafkaError as error:
        if error.code is ErrorCode.STALE_MEMBER_EPOCH:
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION, error.message) from None
        raise


def _any_partition_exists(topics: Iterable[OffsetCommitResponseTopic | TxnOffsetCommitResponseTopic]) -> bool:
    """Return whether any partition of the commit exists."""
    return any(partition.error_code not in _UNKNOWN for topic in topics for partition in topic.partitions)


def _committed_offset(
    partition: OffsetCommitRequestPartition | TxnOffsetCommitRequestPartition, committed_ms: int, expire_ms: int
) -> CommittedOffset:
    return CommittedOffset(
        partition.committed_offset,
        partition.committed_leader_epoch,
        partition.committed_metadata or "",
        committed_ms,
        expire_ms,
    )
