"""Routes the requests and records of Streams groups to the groups of one shard. No I/O."""

from collections.abc import Iterator
from typing import Final

from broker.coordinator.effects import Caller, Effects, Now, Record, Reply, Waiter, size_bytes
from broker.coordinator.groups.directory import GroupDirectory
from broker.coordinator.groups.group import CLASSIC
from broker.coordinator.groups.member_epochs import JOIN_EPOCH
from broker.coordinator.groups.streams.group import HeartbeatResult, StreamsGroup
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import decode_versioned, peek_version
from cluster.wire.messages.streams_groups import (
    STREAMS_GROUP_KEYS,
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
    StreamsGroupMetadataKey,
)


class StreamsRequests:
    """Creates Streams groups. One may replace an empty classic group, whose offsets it takes over."""

    record_types: Final = frozenset(STREAMS_GROUP_KEYS)

    def __init__(self, groups: GroupDirectory) -> None:
        self._groups = groups
        self._context = groups.context

    def replay(self, key: bytes, value: bytes | None) -> None:
        parsed = decode_versioned(STREAMS_GROUP_KEYS[peek_version(key)], key)
        group = self._groups.get(parsed.group_id)
        if not isinstance(group, StreamsGroup):
            if value is None:
                return
            group = StreamsGroup(parsed.group_id, self._context)
            self._groups.put(group)
        if value is None and isinstance(parsed, StreamsGroupMetadataKey):
            self._groups.remove(parsed.group_id)
        else:
            group.stored.replay(parsed, value)

    def heartbeat(
        self, now: Now, caller: Caller, request: StreamsGroupHeartbeatRequest, waiter: Waiter
    ) -> Iterator[Effects]:
        """Reply with a HeartbeatResult."""
        old, effects = self._groups.get(request.group_id), Effects()
        try:
            group = old if isinstance(old, StreamsGroup) else self._new_group(request)
            result = group.heartbeat(now, effects, caller, request)
        except KafkaError as error:
            assert not effects.records, "a rejected request must not write records"
            result = HeartbeatResult(StreamsGroupHeartbeatResponse(error_code=error.code, error_message=error.message))
        else:
            if group is old:
                self._groups.finish_event(group, effects)
            else:
                self._groups.replace_if_used(old, group, effects)
        # The new targets of a large group may not fit in one batch.
        *earlier, effects.records = _batches(effects.records, self._context.config.batch_bytes_max)
        yield from (Effects(records=records) for records in earlier)
        effects.replies.append(Reply(waiter, result))
        yield effects

    def describe(self, group_id: str, waiter: Waiter) -> Effects:
        """Reply with a DescribedStreamsGroup. Raises GROUP_ID_NOT_FOUND, also for a group of another type."""
        group = self._groups.get(group_id)
        if not isinstance(group, StreamsGroup):
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} is not a streams group.")
        return Effects(replies=[Reply(waiter, group.describe_streams_group())])

    def _new_group(self, request: StreamsGroupHeartbeatRequest) -> StreamsGroup:
        """Return a group for a request whose id belongs to no Streams group. Raises KafkaError."""
        group_id, joins = request.group_id, request.member_epoch == JOIN_EPOCH
        old = self._groups.get(group_id)
        if old is None and not joins:
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Streams group {group_id} not found.")
        if old is None:
            self._groups.check_limit(group_id)
        elif not (joins and old.kind == CLASSIC and old.is_empty):
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} is not a streams group.")
        return StreamsGroup(group_id, self._context)


def _batches(records: list[Record], bytes_max: int) -> list[list[Record]]:
    """Split `records` into at least one batch, in order."""
    batches: list[list[Record]] = [[]]
    batch_bytes = 0
    for record in records:
        record_bytes = size_bytes([record])
        if batches[-1] and batch_bytes + record_bytes > bytes_max:
            batches.append([])
            batch_bytes = 0
        batches[-1].append(record)
        batch_bytes += record_bytes
    return batches
