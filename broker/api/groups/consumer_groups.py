"""Consumer groups with server-side assignment: ConsumerGroupHeartbeat (68), ConsumerGroupDescribe (69).

- ConsumerGroupHeartbeat v0-1 (KIP-848): v1 adds subscribed_topic_regex, and members generate their own ids (KIP-1082);
  in v0 the broker assigns the id. Members send a field only when it has changed, and the broker sends the assignment
  only when it has changed.
- ConsumerGroupDescribe v0-1: v1 adds member_type (KIP-1099). A classic group is reported as not found. A
  Blumfeld-specific tagged field requests the rebalance history.

An invalid request is rejected before its group is looked up, as in Kafka and with Kafka's messages.
"""

from collections.abc import Sequence
from typing import Final

from broker.api.groups.group_description import describe_each, with_requested_fields
from broker.api.groups.protocols import GroupProtocols
from broker.api.pending_response import PendingResponse, caller_of
from broker.coordinator.effects import Waiter
from broker.coordinator.groups.coordinator import GroupCoordinator
from broker.coordinator.groups.group import CONSUMER
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.consumer_groups import (
    CONSUMER_GROUP_DESCRIBE,
    CONSUMER_GROUP_HEARTBEAT,
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    DescribedConsumerGroup,
)

#: From this version of ConsumerGroupHeartbeat on, members generate their own ids.
_FIRST_VERSION_WITH_CLIENT_IDS: Final = 1
#: Member epochs with a special meaning.
_JOIN: Final = 0
_LEAVE: Final = -1
_LEAVE_TEMPORARILY: Final = -2
#: The maximum encoded size of a name that becomes part of a record key.
_NAME_BYTES_MAX: Final = 8192


class ConsumerGroupsApi:
    def __init__(self, *, groups: GroupCoordinator, protocols: GroupProtocols, assignors: Sequence[str]) -> None:
        self._protocols = protocols
        self._groups = groups
        self._assignors = assignors

    @serves(CONSUMER_GROUP_HEARTBEAT, "0-1")
    def heartbeat(
        self, request: ConsumerGroupHeartbeatRequest, context: RequestContext
    ) -> HandlerResult[ConsumerGroupHeartbeatResponse]:
        if not self._protocols.is_enabled(CONSUMER):
            return ConsumerGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)
        try:
            check_heartbeat(request, context.api_version, self._assignors)
        except KafkaError as error:
            return ConsumerGroupHeartbeatResponse(error_code=error.code, error_message=error.message)
        caller = caller_of(context)
        waiter = PendingResponse(_heartbeat_error)
        self._groups.submit(
            request.group_id,
            lambda shard, now: shard.consumer.heartbeat(now, caller, request, waiter),
            waiter,
        )
        return waiter.result

    @serves(CONSUMER_GROUP_DESCRIBE, "0-1")
    def describe(
        self, request: ConsumerGroupDescribeRequest, context: RequestContext
    ) -> HandlerResult[ConsumerGroupDescribeResponse]:
        def assemble(groups: Sequence[DescribedConsumerGroup]) -> ConsumerGroupDescribeResponse:
            return ConsumerGroupDescribeResponse(groups=with_requested_fields(groups, request))

        return describe_each(request.group_ids, self._describe, _describe_error, assemble)

    def _describe(self, group_id: str, waiter: Waiter) -> None:
        if not self._protocols.is_enabled(CONSUMER):
            waiter.fail(ErrorCode.UNSUPPORTED_VERSION)
        elif group_id:
            self._groups.query(group_id, lambda shard: shard.consumer.describe(group_id, waiter), waiter)
        else:
            waiter.fail(ErrorCode.INVALID_GROUP_ID)


def check_heartbeat(request: ConsumerGroupHeartbeatRequest, version: int, assignors: Sequence[str]) -> None:
    """Validate the fields of a request. Raises INVALID_REQUEST and UNSUPPORTED_ASSIGNOR."""
    epoch = request.member_epoch
    _require(bool(request.group_id.strip()), "GroupId can't be empty.")
    _require(request.instance_id is None or bool(request.instance_id.strip()), "InstanceId can't be empty.")
    _require(request.rack_id is None or bool(request.rack_id.strip()), "RackId can't be empty.")
    _require(
        bool(request.member_id.strip()) or (version < _FIRST_VERSION_WITH_CLIENT_IDS and epoch == _JOIN),
        "MemberId can't be empty.",
    )
    for name in (request.group_id, request.member_id, request.instance_id, request.rack_id):
        _require(
            name is None or len(name) <= _NAME_BYTES_MAX // 4 or len(name.encode()) <= _NAME_BYTES_MAX,
            f"Ids must not be longer than {_NAME_BYTES_MAX} bytes.",
        )
    if epoch == _JOIN:
        _require(request.rebalance_timeout_ms != -1, "RebalanceTimeoutMs must be provided in first request.")
        _require(
            request.topic_partitions is not None and not request.topic_partitions,
            "TopicPartitions must be empty when (re-)joining.",
        )
        _require(
            request.subscribed_topic_names is not None or request.subscribed_topic_regex is not None,
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        )
    elif epoch == _LEAVE_TEMPORARILY:
        _require(request.instance_id is not None, "InstanceId can't be null.")
    else:
        _require(epoch > _JOIN or epoch == _LEAVE, "MemberEpoch is invalid.")
    if request.server_assignor is not None and request.server_assignor not in assignors:
        raise KafkaError(
            ErrorCode.UNSUPPORTED_ASSIGNOR,
            f"ServerAssignor {request.server_assignor} is not supported. Supported assignors: {', '.join(assignors)}.",
        )


def _require(condition: bool, error_message: str) -> None:
    if not condition:
        raise KafkaError(ErrorCode.INVALID_REQUEST, error_message)


def _heartbeat_error(code: ErrorCode) -> ConsumerGroupHeartbeatResponse:
    return ConsumerGroupHeartbeatResponse(error_code=code)


def _describe_error(group_id: str, code: ErrorCode) -> DescribedConsumerGroup:
    message = f"Group {group_id} not found." if code is ErrorCode.GROUP_ID_NOT_FOUND else None
    return DescribedConsumerGroup(group_id=group_id, error_code=code, error_message=message)
