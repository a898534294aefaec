"""The schemas of Streams groups: their APIs, and their records in `__consumer_offsets`. Source: KIP-1071."""

from __future__ import annotations

from enum import IntEnum
from typing import Final, get_args

from cluster.wire.messages.groups import PRIVATE_TAG, RebalanceHistoryEntry
from cluster.wire.schema import Api, Array, Data, Request, Response, Struct, field, int8, int16, int32, int64, uint16

#: v1 of both: descriptions of topologies (KIP-1331).
STREAMS_GROUP_HEARTBEAT = Api(88, "StreamsGroupHeartbeat", versions="0-1", flexible="0+")
STREAMS_GROUP_DESCRIBE = Api(89, "StreamsGroupDescribe", versions="0-1", flexible="0+")
TOPOLOGY_DESCRIPTION_UPDATE = Api(93, "StreamsGroupTopologyDescriptionUpdate", versions="0", flexible="0+")


class StatusCode(IntEnum):
    """The conditions that a successful heartbeat can report."""

    STALE_TOPOLOGY = 0
    MISSING_SOURCE_TOPICS = 1
    INCORRECTLY_PARTITIONED_TOPICS = 2
    MISSING_INTERNAL_TOPICS = 3
    SHUTDOWN_APPLICATION = 4
    ASSIGNMENT_DELAYED = 5


class KeyValue(Struct):
    key: str = field("0+")
    value: str = field("0+")


class TopicInfo(Struct):
    name: str = field("0+")
    # 0 lets the coordinator derive the count.
    partitions: int32 = field("0+")
    # 0 selects the cluster's default.
    replication_factor: int16 = field("0+")
    topic_configs: Array[KeyValue] = field("0+")


class UserEndpoint(Struct):
    host: str = field("0+")
    port: uint16 = field("0+")


class TaskOffset(Struct):
    subtopology_id: str = field("0+")
    partition: int32 = field("0+")
    offset: int64 = field("0+")


class TaskIds(Struct):
    subtopology_id: str = field("0+")
    partitions: Array[int32] = field("0+")


class CopartitionGroup(Struct):
    # Indexes into the subtopology's lists of the same names.
    source_topics: Array[int16] = field("0+")
    source_topic_regex: Array[int16] = field("0+")
    repartition_source_topics: Array[int16] = field("0+")


class Subtopology(Struct):
    subtopology_id: str = field("0+")
    source_topics: Array[str] = field("0+")
    source_topic_regex: Array[str] = field("0+")
    state_changelog_topics: Array[TopicInfo] = field("0+")
    repartition_sink_topics: Array[str] = field("0+")
    repartition_source_topics: Array[TopicInfo] = field("0+")
    copartition_groups: Array[CopartitionGroup] = field("0+")


class Topology(Struct):
    epoch: int32 = field("0+")
    subtopologies: Array[Subtopology] = field("0+")


class StreamsGroupHeartbeatRequest(Request["StreamsGroupHeartbeatResponse"], api=STREAMS_GROUP_HEARTBEAT):
    group_id: str = field("0+")
    member_id: str = field("0+")
    member_epoch: int32 = field("0+")
    endpoint_information_epoch: int32 = field("0+")
    instance_id: str | None = field("0+", nullable="0+")
    rack_id: str | None = field("0+", nullable="0+")
    rebalance_timeout_ms: int32 = field("0+", default=-1)
    topology: Topology | None = field("0+", nullable="0+")
    active_tasks: Array[TaskIds] | None = field("0+", nullable="0+")
    standby_tasks: Array[TaskIds] | None = field("0+", nullable="0+")
    warmup_tasks: Array[TaskIds] | None = field("0+", nullable="0+")
    process_id: str | None = field("0+", nullable="0+")
    user_endpoint: UserEndpoint | None = field("0+", nullable="0+")
    client_tags: Array[KeyValue] | None = field("0+", nullable="0+")
    task_offsets: Array[TaskOffset] | None = field("0+", nullable="0+")
    task_end_offsets: Array[TaskOffset] | None = field("0+", nullable="0+")
    shutdown_application: bool = field("0+")


class Status(Struct):
    status_code: int8 = field("0+")
    status_detail: str = field("0+")


class EndpointTopic(Struct):
    topic: str = field("0+")
    partitions: Array[int32] = field("0+")


class EndpointToPartitions(Struct):
    user_endpoint: UserEndpoint = field("0+")
    active_partitions: Array[EndpointTopic] = field("0+")
    standby_partitions: Array[EndpointTopic] = field("0+")


class StreamsGroupHeartbeatResponse(Response, api=STREAMS_GROUP_HEARTBEAT):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    member_id: str = field("0+")
    member_epoch: int32 = field("0+")
    heartbeat_interval_ms: int32 = field("0+")
    acceptable_recovery_lag_legacy: int32 = field("0")
    task_offset_interval_ms: int32 = field("0+")
    acceptable_recovery_lag: int64 = field("1+", default=-1)
    status: Array[Status] | None = field("0+", nullable="0+", default=())
    active_tasks: Array[TaskIds] | None = field("0+", nullable="0+")
    standby_tasks: Array[TaskIds] | None = field("0+", nullable="0+")
    warmup_tasks: Array[TaskIds] | None = field("0+", nullable="0+")
    topology_description_required: bool = field("1+")
    endpoint_information_epoch: int32 = field("0+")
    partitions_by_user_endpoint: Array[EndpointToPartitions] | None = field("0+", nullable="0+")


class StreamsGroupDescribeRequest(Request["StreamsGroupDescribeResponse"], api=STREAMS_GROUP_DESCRIBE):
    group_ids: Array[str] = field("0+")
    include_authorized_operations: bool = field("0+")
    include_topology_description: bool = field("1+")
    include_history: bool = field("0+", tag=PRIVATE_TAG)


class DescribedSubtopology(Struct):
    subtopology_id: str = field("0+")
    source_topics: Array[str] = field("0+")
    repartition_sink_topics: Array[str] = field("0+")
    state_changelog_topics: Array[TopicInfo] = field("0+")
    repartition_source_topics: Array[TopicInfo] = field("0+")


class DescribedTopology(Struct):
    epoch: int32 = field("0+")
    subtopologies: Array[DescribedSubtopology] | None = field("0+", nullable="0+")


class DescribedTasks(Struct):
    active_tasks: Array[TaskIds] = field("0+")
    standby_tasks: Array[TaskIds] = field("0+")
    warmup_tasks: Array[TaskIds] = field("0+")


class DescribedStreamsMember(Struct):
    member_id: str = field("0+")
    member_epoch: int32 = field("0+")
    instance_id: str | None = field("0+", nullable="0+")
    rack_id: str | None = field("0+", nullable="0+")
    client_id: str = field("0+")
    client_host: str = field("0+")
    topology_epoch: int32 = field("0+")
    process_id: str = field("0+")
    user_endpoint: UserEndpoint | None = field("0+", nullable="0+")
    client_tags: Array[KeyValue] = field("0+")
    task_offsets: Array[TaskOffset] = field("0+")
    task_end_offsets: Array[TaskOffset] = field("0+")
    assignment: DescribedTasks = field("0+")
    target_assignment: DescribedTasks = field("0+")
    is_classic: bool = field("0+")


class TopologyDescriptionNode(Struct):
    name: str = field("0+")
    node_type: int8 = field("0+")
    source_topics: Array[str] = field("0+")
    sink_topic: str | None = field("0+", nullable="0+")
    stores: Array[str] = field("0+")
    successors: Array[str] = field("0+")


class TopologyDescriptionSubtopology(Struct):
    subtopology_id: str = field("0+")
    nodes: Array[TopologyDescriptionNode] = field("0+")


class TopologyDescriptionGlobalStore(Struct):
    source: TopologyDescriptionNode = field("0+")
    processor: TopologyDescriptionNode = field("0+")


class TopologyDescription(Struct):
    subtopologies: Array[TopologyDescriptionSubtopology] = field("0+")
    global_stores: Array[TopologyDescriptionGlobalStore] = field("0+")


class DescribedStreamsGroup(Struct):
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    group_id: str = field("0+")
    group_state: str = field("0+")
    group_epoch: int32 = field("0+")
    assignment_epoch: int32 = field("0+")
    topology: DescribedTopology | None = field("0+", nullable="0+")
    members: Array[DescribedStreamsMember] = field("0+")
    authorized_operations: int32 = field("0+", default=-(2**31))
    topology_description: TopologyDescription | None = field("1+", nullable="1+")
    # 0 not requested, 1 not stored, 2 error, 3 available.
    topology_description_status: int8 = field("1+")
    assignor_name: str | None = field("1+", nullable="1+")
    history: Array[RebalanceHistoryEntry] = field("0+", tag=PRIVATE_TAG)


class StreamsGroupDescribeResponse(Response, api=STREAMS_GROUP_DESCRIBE):
    throttle_time_ms: int32 = field("0+")
    groups: Array[DescribedStreamsGroup] = field("0+")


class StreamsGroupTopologyDescriptionUpdateRequest(
    Request["StreamsGroupTopologyDescriptionUpdateResponse"], api=TOPOLOGY_DESCRIPTION_UPDATE
):
    group_id: str = field("0+")
    member_id: str = field("0+")
    topology_epoch: int32 = field("0+")
    topology_description: TopologyDescription = field("0+")


class StreamsGroupTopologyDescriptionUpdateResponse(Response, api=TOPOLOGY_DESCRIPTION_UPDATE):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")


# Records. The version of a key is the type of its record.


class StreamsGroupMetadataKey(Data, versions="17"):
    group_id: str = field("17")


class StreamsGroupMetadataValue(Data, versions="0", flexible="0+"):
    epoch: int32 = field("0+")
    metadata_hash: int64 = field("0+")
    # -1 while topics of the topology are missing or wrongly partitioned.
    validated_topology_epoch: int32 = field("0+", tag=0, default=-1)
    last_assignment_configs: Array[KeyValue] | None = field("0+", nullable="0+", tag=1)
    #: See `ConsumerGroupMetadataValue`.
    epoch_timestamp: int64 = field("0+", tag=PRIVATE_TAG)


class StreamsGroupMemberMetadataKey(Data, versions="19"):
    group_id: str = field("19")
    member_id: str = field("19")


class StreamsGroupMemberMetadataValue(Data, versions="0", flexible="0+"):
    instance_id: str | None = field("0+", nullable="0+")
    rack_id: str | None = field("0+", nullable="0+")
    client_id: str = field("0+")
    client_host: str = field("0+")
    rebalance_timeout_ms: int32 = field("0+", default=-1)
    topology_epoch: int32 = field("0+")
    process_id: str = field("0+")
    user_endpoint: UserEndpoint | None = field("0+", nullable="0+")
    client_tags: Array[KeyValue] = field("0+")


class StreamsGroupTargetAssignmentMetadataKey(Data, versions="20"):
    group_id: str = field("20")


class StreamsGroupTargetAssignmentMetadataValue(Data, versions="0", flexible="0+"):
    assignment_epoch: int32 = field("0+")
    assignment_timestamp: int64 = field("0+", tag=0)


class StreamsGroupTargetAssignmentMemberKey(Data, versions="21"):
    group_id: str = field("21")
    member_id: str = field("21")


class StreamsGroupTargetAssignmentMemberValue(Data, versions="0", flexible="0+"):
    active_tasks: Array[TaskIds] = field("0+")
    standby_tasks: Array[TaskIds] = field("0+")
    warmup_tasks: Array[TaskIds] = field("0+")


class StreamsGroupCurrentMemberAssignmentKey(Data, versions="22"):
    group_id: str = field("22")
    member_id: str = field("22")


class AssignedTaskIds(Struct):
    subtopology_id: str = field("0+")
    partitions: Array[int32] = field("0+")
    # The member epoch at which each active task was assigned.
    assignment_epochs: Array[int32] | None = field("0+", nullable="0+", tag=0)


class StreamsGroupCurrentMemberAssignmentValue(Data, versions="0", flexible="0+"):
    member_epoch: int32 = field("0+")
    previous_member_epoch: int32 = field("0+")
    state: int8 = field("0+")
    active_tasks: Array[AssignedTaskIds] = field("0+")
    standby_tasks: Array[AssignedTaskIds] = field("0+")
    warmup_tasks: Array[AssignedTaskIds] = field("0+")
    active_tasks_pending_revocation: Array[AssignedTaskIds] = field("0+")
    standby_tasks_pending_revocation: Array[AssignedTaskIds] = field("0+")
    warmup_tasks_pending_revocation: Array[AssignedTaskIds] = field("0+")


class StreamsGroupTopologyKey(Data, versions="23"):
    group_id: str = field("23")


class StreamsGroupTopologyValue(Data, versions="0", flexible="0+"):
    epoch: int32 = field("0+")
    subtopologies: Array[Subtopology] = field("0+")


StreamsGroupKey = (
    StreamsGroupMetadataKey
    | StreamsGroupMemberMetadataKey
    | StreamsGroupTargetAssignmentMetadataKey
    | StreamsGroupTargetAssignmentMemberKey
    | StreamsGroupCurrentMemberAssignmentKey
    | StreamsGroupTopologyKey
)
#: Record type -> the class of its key.
STREAMS_GROUP_KEYS: Final[dict[int, type[StreamsGroupKey]]] = {
    key.versions[0]: key for key in get_args(StreamsGroupKey)
}
