"""Streams groups (KIP-1071): StreamsGroupHeartbeat (88) and StreamsGroupDescribe (89), both in v0-1.

Like Kafka without a plug-in, the broker neither asks for nor stores descriptions of topologies (KIP-1331), and refuses
StreamsGroupTopologyDescriptionUpdate (93).

Patterns, warm-up tasks and topology updates are rejected, and task offsets are ignored. The broker
creates missing internal topics with the rights and quotas of the member whose heartbeat found them missing.

An invalid request is rejected before its group is looked up, with Kafka's messages.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

from broker.api.groups.group_description import describe_each, with_requested_fields
from broker.api.groups.protocols import GroupProtocols
from broker.api.pending_response import PendingResponse, caller_of
from broker.coordinator.effects import Waiter
from broker.coordinator.groups.coordinator import GroupCoordinator
from broker.coordinator.groups.group import STREAMS
from broker.coordinator.groups.streams.group import WAITING_INTERVAL_MS, HeartbeatResult
from broker.coordinator.groups.streams.topology import check_topology
from broker.requests.registry import ApiTable, serves
from broker.requests.responses import HandlerResult, RequestContext, await_response
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.streams_groups import (
    STREAMS_GROUP_DESCRIBE,
    STREAMS_GROUP_HEARTBEAT,
    TOPOLOGY_DESCRIPTION_UPDATE,
    DescribedStreamsGroup,
    Status,
    StatusCode,
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
    StreamsGroupTopologyDescriptionUpdateRequest,
    StreamsGroupTopologyDescriptionUpdateResponse,
    TopicInfo,
)
from cluster.wire.messages.topics import CREATE_TOPICS, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest

#: Member epochs with a special meaning.
_JOIN: Final = 0
_LEAVE_TEMPORARILY: Final = -2
#: The maximum encoded size of an id that becomes part of a record key.
_ID_BYTES_MAX: Final = 8192
#: From version 1 on, members report their task offsets at this interval.
_TASK_OFFSET_INTERVAL_MS: Final = 60_000
_DESCRIPTION_NOT_STORED: Final = 1
_CREATE_TOPICS_VERSION: Final = 7
_CREATE_TIMEOUT_MS: Final = 1000
#: A status names at most this many topics that could not be created.
_FAILURES_NAMED_MAX: Final = 3


class StreamsGroupsApi:
    """`table` returns this broker's APIs, with their access checks."""

    def __init__(self, *, groups: GroupCoordinator, protocols: GroupProtocols, table: Callable[[], ApiTable]) -> None:
        self._groups = groups
        self._protocols = protocols
        self._table = table

    @serves(STREAMS_GROUP_HEARTBEAT, "0-1")
    async def heartbeat(
        self, request: StreamsGroupHeartbeatRequest, context: RequestContext
    ) -> StreamsGroupHeartbeatResponse:
        if not self._protocols.is_enabled(STREAMS):
            return StreamsGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)
        try:
            check_heartbeat(request)
        except KafkaError as error:
            return StreamsGroupHeartbeatResponse(error_code=error.code, error_message=error.message)
        caller = caller_of(context)
        waiter: PendingResponse[Any] = PendingResponse(_heartbeat_error)
        self._groups.submit(
            request.group_id, lambda shard, now: shard.streams.heartbeat(now, caller, request, waiter), waiter
        )
        result: HeartbeatResult = await waiter.wait()
        response = result.response
        if context.api_version > 0 and not response.error_code:
            response.task_offset_interval_ms = _TASK_OFFSET_INTERVAL_MS
        if not result.missing_topics:
            return response
        if failures := await self._create_topics(result.missing_topics, context):
            response.status = [_with_failures(status, failures) for status in response.status or ()]
        else:
            response.heartbeat_interval_ms = min(response.heartbeat_interval_ms, WAITING_INTERVAL_MS)
        return response

    async def _create_topics(self, topics: Sequence[TopicInfo], context: RequestContext) -> list[str]:
        """Create topics as if the client had sent CreateTopics. Return a description of each failure."""
        request = CreateTopicsRequest(topics=[_creatable(topic) for topic in topics], timeout_ms=_CREATE_TIMEOUT_MS)
        handle = self._table()[CREATE_TOPICS.key].handle
        # The client has not sent this request, so the request must not close the client's connection.
        context = context._replace(api_version=_CREATE_TOPICS_VERSION, close_callbacks=None)
        response = await await_response(handle(request, context))
        return [
            f"{topic.name} ({(topic.error_message or ErrorCode(topic.error_code).name)[:500]})"
            for topic in response.topics
            if topic.error_code not in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS)
        ]

    @serves(STREAMS_GROUP_DESCRIBE, "0-1")
    def describe(
        self, request: StreamsGroupDescribeRequest, context: RequestContext
    ) -> HandlerResult[StreamsGroupDescribeResponse]:
        def assemble(groups: Sequence[DescribedStreamsGroup]) -> StreamsGroupDescribeResponse:
            for group in groups:
                if request.include_topology_description and not group.error_code:
                    group.topology_description_status = _DESCRIPTION_NOT_STORED
            return StreamsGroupDescribeResponse(groups=with_requested_fields(groups, request))

        return describe_each(request.group_ids, self._describe, _describe_error, assemble)

    def _describe(self, group_id: str, waiter: Waiter) -> None:
        if not self._protocols.is_enabled(STREAMS):
            waiter.fail(ErrorCode.UNSUPPORTED_VERSION)
        elif not group_id:
            waiter.fail(ErrorCode.INVALID_GROUP_ID)
        else:
            self._groups.query(group_id, lambda shard: shard.streams.describe(group_id, waiter), waiter)

    @serves(TOPOLOGY_DESCRIPTION_UPDATE, "0")
    def update_description(
        self, request: StreamsGroupTopologyDescriptionUpdateRequest, context: RequestContext
    ) -> StreamsGroupTopologyDescriptionUpdateResponse:
        return StreamsGroupTopologyDescriptionUpdateResponse(
            error_code=ErrorCode.UNSUPPORTED_VERSION,
            error_message="descriptions of topologies are not stored; the group works without one",
        )


def check_heartbeat(request: StreamsGroupHeartbeatRequest) -> None:
    """Validate the fields of a request. Raises INVALID_REQUEST and STREAMS_INVALID_TOPOLOGY."""
    ids = {
        "MemberId": request.member_id,
        "GroupId": request.group_id,
        "InstanceId": request.instance_id,
        "RackId": request.rack_id,
    }
    for name, value in ids.items():
        _require(value is None or bool(value.strip()), f"{name} can't be empty.")
        _require(len((value or "").encode()) <= _ID_BYTES_MAX, f"Ids must not be longer than {_ID_BYTES_MAX} bytes.")
    epoch = request.member_epoch
    tasks = {"Active": request.active_tasks, "Standby": request.standby_tasks, "Warmup": request.warmup_tasks}
    if epoch == _JOIN:
        _require(request.rebalance_timeout_ms != -1, "RebalanceTimeoutMs must be provided in first request.")
        for kind, listed in tasks.items():
            _require(listed is not None and not listed, f"{kind}Tasks must be empty when (re-)joining.")
        _require(request.topology is not None, "Topology must be non-null when (re-)joining.")
    _require(epoch != _LEAVE_TEMPORARILY or request.instance_id is not None, "InstanceId can't be null.")
    _require(epoch >= _LEAVE_TEMPORARILY, f"MemberEpoch is {epoch}, but must be greater than or equal to -2.")
    _require(len({each is None for each in tasks.values()}) == 1, "If one task-type is non-null, all must be non-null.")
    _require(epoch == _JOIN or request.topology is None, "Topology can only be provided when (re-)joining.")
    _require(not request.warmup_tasks, "WarmupTasks are not supported yet.")
    if request.topology is not None:
        has_patterns = any(each.source_topic_regex for each in request.topology.subtopologies)
        _require(not has_patterns, "Regular expressions for source topics are not supported yet.")
        check_topology(request.topology.subtopologies)


def _require(condition: bool, error_message: str) -> None:
    if not condition:
        raise KafkaError(ErrorCode.INVALID_REQUEST, error_message)


def _creatable(topic: TopicInfo) -> CreatableTopic:
    return CreatableTopic(
        name=topic.name,
        num_partitions=topic.partitions,
        replication_factor=topic.replication_factor or -1,
        configs=[CreatableTopicConfig(name=each.key, value=each.value) for each in topic.topic_configs],
    )


def _with_failures(status: Status, failures: Sequence[str]) -> Status:
    """Add the reasons why topics could not be created to the status that reports them as missing."""
    if status.status_code != StatusCode.MISSING_INTERNAL_TOPICS:
        return status
    more = len(failures) - _FAILURES_NAMED_MAX
    named = ", ".join(failures[:_FAILURES_NAMED_MAX]) + (f" and {more} more" if more > 0 else "")
    return Status(status_code=status.status_code, status_detail=f"{status.status_detail}; Creation failed: {named}.")


def _heartbeat_error(code: ErrorCode) -> HeartbeatResult:
    return HeartbeatResult(StreamsGroupHeartbeatResponse(error_code=code))


def _describe_error(group_id: str, code: ErrorCode) -> DescribedStreamsGroup:
    message = f"Group {group_id} not found." if code is ErrorCode.GROUP_ID_NOT_FOUND else None
    return DescribedStreamsGroup(group_id=group_id, error_code=code, error_message=message)
