"""A fake group coordinator. Each group has one member, which is its leader, and in-memory committed offsets."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.wire.messages import groups, offsets
from cluster.wire.schema import Api, Response


@dataclass
class FakeGroup:
    member_id: str = ""
    generation: int = 0
    protocol: str = ""
    metadata: bytes = b""
    assignment: bytes = b""
    #: (offset, metadata) of each partition.
    committed: dict[TopicPartition, tuple[int, str]] = field(default_factory=dict)

    @property
    def state(self) -> str:
        return "Stable" if self.member_id else "Empty"


class FakeGroups:
    """Handles group requests for all brokers. Broker 1 is the coordinator of every group."""

    def __init__(self, endpoint: Callable[[], tuple[str, int]]) -> None:
        self.groups: dict[str, FakeGroup] = {}
        self._endpoint = endpoint
        self.handlers: dict[Api, Callable[[Any, Any], Response]] = {
            groups.FIND_COORDINATOR: self._find,
            groups.JOIN_GROUP: self._join,
            groups.SYNC_GROUP: self._sync,
            groups.HEARTBEAT: self._heartbeat,
            groups.LEAVE_GROUP: self._leave,
            groups.LIST_GROUPS: self._list,
            groups.DESCRIBE_GROUPS: self._describe,
            groups.DELETE_GROUPS: self._delete,
            offsets.OFFSET_COMMIT: self._commit,
            offsets.OFFSET_FETCH: self._fetch,
        }

    def _find(self, broker: object, request: groups.FindCoordinatorRequest) -> Response:
        host, port = self._endpoint()
        return groups.FindCoordinatorResponse(
            coordinators=[
                groups.Coordinator(key=key, node_id=1, host=host, port=port) for key in request.coordinator_keys
            ]
        )

    def _join(self, broker: object, request: groups.JoinGroupRequest) -> Response:
        group = self.groups.setdefault(request.group_id, FakeGroup())
        if not request.member_id:
            return groups.JoinGroupResponse(
                error_code=ErrorCode.MEMBER_ID_REQUIRED, member_id="member-1", protocol_name=None
            )
        group.member_id, group.generation = request.member_id, group.generation + 1
        group.protocol, group.metadata = request.protocols[0].name, bytes(request.protocols[0].metadata)
        return groups.JoinGroupResponse(
            generation_id=group.generation,
            protocol_type=request.protocol_type,
            protocol_name=group.protocol,
            leader=group.member_id,
            member_id=group.member_id,
            members=[groups.JoinGroupResponseMember(member_id=group.member_id, metadata=group.metadata)],
        )

    def _sync(self, broker: object, request: groups.SyncGroupRequest) -> Response:
        group = self.groups[request.group_id]
        for each in request.assignments:
            group.assignment = bytes(each.assignment)
        return groups.SyncGroupResponse(assignment=group.assignment)

    def _heartbeat(self, broker: object, request: groups.HeartbeatRequest) -> Response:
        group = self.groups[request.group_id]
        known = (request.member_id, request.generation_id) == (group.member_id, group.generation)
        return groups.HeartbeatResponse(error_code=0 if known else ErrorCode.UNKNOWN_MEMBER_ID)

    def _leave(self, broker: object, request: groups.LeaveGroupRequest) -> Response:
        self.groups[request.group_id].member_id = ""
        return groups.LeaveGroupResponse()

    def _list(self, broker: Any, request: groups.ListGroupsRequest) -> Response:
        if broker.node_id != 1:
            return groups.ListGroupsResponse()
        return groups.ListGroupsResponse(
            groups=[
                groups.ListedGroup(
                    group_id=name, protocol_type="consumer", group_state=group.state, group_type="classic"
                )
                for name, group in self.groups.items()
                if not request.states_filter or group.state in request.states_filter
            ]
        )

    def _describe(self, broker: object, request: groups.DescribeGroupsRequest) -> Response:
        return groups.DescribeGroupsResponse(groups=[self._described(name) for name in request.groups])

    def _described(self, name: str) -> groups.DescribedGroup:
        group = self.groups.get(name)
        if group is None:
            return groups.DescribedGroup(group_id=name, group_state="Dead", error_code=ErrorCode.GROUP_ID_NOT_FOUND)
        members = [
            groups.DescribedGroupMember(
                member_id=group.member_id,
                client_id="reader",
                client_host="/10.0.0.1",
                member_metadata=group.metadata,
                member_assignment=group.assignment,
            )
        ]
        return groups.DescribedGroup(
            group_id=name,
            group_state=group.state,
            protocol_type="consumer",
            protocol_data=group.protocol,
            members=members if group.member_id else [],
        )

    def _delete(self, broker: object, request: groups.DeleteGroupsRequest) -> Response:
        results = []
        for name in request.groups_names:
            code = ErrorCode.NONE
            if name not in self.groups:
                code = ErrorCode.GROUP_ID_NOT_FOUND
            elif self.groups[name].member_id:
                code = ErrorCode.NON_EMPTY_GROUP
            else:
                del self.groups[name]
            results.append(groups.DeletableGroupResult(group_id=name, error_code=code))
        return groups.DeleteGroupsResponse(results=results)

    def _commit(self, broker: object, request: offsets.OffsetCommitRequest) -> Response:
        group = self.groups.setdefault(request.group_id, FakeGroup())
        code = ErrorCode.NONE
        if request.member_id != group.member_id:
            code = ErrorCode.UNKNOWN_MEMBER_ID
        topics = []
        for topic in request.topics:
            for each in topic.partitions:
                if code is ErrorCode.NONE:
                    partition = TopicPartition(topic.name, each.partition_index)
                    group.committed[partition] = (each.committed_offset, each.committed_metadata or "")
            responses = [
                offsets.OffsetCommitResponsePartition(partition_index=each.partition_index, error_code=code)
                for each in topic.partitions
            ]
            topics.append(offsets.OffsetCommitResponseTopic(name=topic.name, partitions=responses))
        return offsets.OffsetCommitResponse(topics=topics)

    def _fetch(self, broker: object, request: offsets.OffsetFetchRequest) -> Response:
        (requested,) = request.groups
        committed = self.groups[requested.group_id].committed if requested.group_id in self.groups else {}
        wanted = (
            sorted(committed)
            if requested.topics is None
            else [
                TopicPartition(topic.name, number) for topic in requested.topics for number in topic.partition_indexes
            ]
        )
        topics = []
        for partition in wanted:
            offset, metadata = committed.get(partition, (-1, ""))
            response = offsets.OffsetFetchResponsePartitions(
                partition_index=partition.partition, committed_offset=offset, metadata=metadata
            )
            topics.append(offsets.OffsetFetchResponseTopics(name=partition.topic, partitions=[response]))
        return offsets.OffsetFetchResponse(
            groups=[offsets.OffsetFetchResponseGroup(group_id=requested.group_id, topics=topics)]
        )
