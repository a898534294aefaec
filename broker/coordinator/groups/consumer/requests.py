"""Routes the requests and records of the consumer protocol (KIP-848) to the groups of one shard. No I/O."""

from typing import Final

from broker.coordinator.effects import Caller, Effects, Now, Reply, Waiter
from broker.coordinator.groups.classic.group import ClassicGroup
from broker.coordinator.groups.consumer.group import ConsumerGroup
from broker.coordinator.groups.directory import GroupDirectory, is_replaceable
from broker.coordinator.groups.migration import make_consumer_group, upgrade
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import decode_versioned, peek_version
from cluster.wire.messages.consumer_groups import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from cluster.wire.messages.internal_records import (
    CONSUMER_GROUP_KEYS,
    ConsumerGroupMetadataKey,
)


class ConsumerRequests:
    """Creates consumer groups, and converts a classic group when a member of the consumer protocol joins it."""

    record_types: Final = frozenset(CONSUMER_GROUP_KEYS)

    def __init__(self, groups: GroupDirectory) -> None:
        self._groups = groups
        self._context = groups.context

    def replay(self, key: bytes, value: bytes | None) -> None:
        parsed = decode_versioned(CONSUMER_GROUP_KEYS[peek_version(key)], key)
        group = self._groups.get(parsed.group_id)
        if not isinstance(group, ConsumerGroup):
            if value is None:
                return
            group = make_consumer_group(parsed.group_id, self._context)
            self._groups.put(group)
        if value is None and isinstance(parsed, ConsumerGroupMetadataKey):
            self._groups.remove(parsed.group_id)
        else:
            group.replay(parsed, value)

    def heartbeat(self, now: Now, caller: Caller, request: ConsumerGroupHeartbeatRequest, waiter: Waiter) -> Effects:
        """A refusal is a reply, so that the member gets its message."""
        try:
            return self._heartbeat(now, caller, request, waiter)
        except KafkaError as error:
            response = ConsumerGroupHeartbeatResponse(error_code=error.code, error_message=error.message)
            return Effects(replies=[Reply(waiter, response)])

    def _heartbeat(self, now: Now, caller: Caller, request: ConsumerGroupHeartbeatRequest, waiter: Waiter) -> Effects:
        group = self._groups.get(request.group_id)
        if isinstance(group, ConsumerGroup):
            return self._groups.finish_event(group, group.consumer_group_heartbeat(now, caller, request, waiter))
        if isinstance(group, ClassicGroup) and not group.is_empty:
            new_group, records = upgrade(group, self._context, now)
            effects = new_group.consumer_group_heartbeat(now, caller, request, waiter)
            effects.records[:0] = records
            self._groups.put(new_group)
            return self._groups.finish_event(new_group, effects)
        if group is None:
            self._groups.check_limit(request.group_id)
        elif not is_replaceable(group):
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group.group_id} is not a consumer group.")
        new_group = make_consumer_group(request.group_id, self._context)
        return self._groups.replace_if_used(
            group, new_group, new_group.consumer_group_heartbeat(now, caller, request, waiter)
        )

    def describe(self, group_id: str, waiter: Waiter) -> Effects:
        """Reply with a DescribedConsumerGroup. Raises GROUP_ID_NOT_FOUND, also for a group of another type."""
        group = self._groups.get(group_id)
        if not isinstance(group, ConsumerGroup):
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} is not a consumer group.")
        return Effects(replies=[Reply(waiter, group.describe_consumer_group())])
