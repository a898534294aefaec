"""The schemas of the group coordinator's APIs for share groups. Source: KIP-932, KIP-1226 (lag)."""

from __future__ import annotations

from cluster.ids import Uuid
from cluster.wire.messages.consumer_groups import Assignment, DescribedAssignment
from cluster.wire.messages.groups import PRIVATE_TAG
from cluster.wire.schema import Api, Array, Request, Response, Struct, field, int16, int32, int64

SHARE_GROUP_HEARTBEAT = Api(76, "ShareGroupHeartbeat", versions="1", flexible="0+")


class ShareGroupHeartbeatRequest(Request["ShareGroupHeartbeatResponse"], api=SHARE_GROUP_HEARTBEAT):
    group_id: str = field("0+")
    member_id: str = field("0+")
    member_epoch: int32 = field("0+")
    rack_id: str | None = field("0+", nullable="0+")
    subscribed_topic_names: Array[str] | None = field("0+", nullable="0+")


class ShareGroupHeartbeatResponse(Response, api=SHARE_GROUP_HEARTBEAT):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    member_id: str | None = field("0+", nullable="0+")
    member_epoch: int32 = field("0+")
    heartbeat_interval_ms: int32 = field("0+")
    assignment: Assignment | None = field("0+", nullable="0+")
    #: Blumfeld-specific: whether a partition of the member's topics cannot be assigned until it has state.
    has_uninitialized: bool = field("0+", tag=PRIVATE_TAG)


SHARE_GROUP_DESCRIBE = Api(77, "ShareGroupDescribe", versions="1", flexible="0+")


class ShareGroupDescribeRequest(Request["ShareGroupDescribeResponse"], api=SHARE_GROUP_DESCRIBE):
    group_ids: Array[str] = field("0+")
    include_authorized_operations: bool = field("0+")


class ShareGroupDescribeResponse(Response, api=SHARE_GROUP_DESCRIBE):
    throttle_time_ms: int32 = field("0+")
    groups: Array[DescribedShareGroup] = field("0+")


class DescribedShareGroup(Struct):
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    group_id: str = field("0+")
    group_state: str = field("0+")
    group_epoch: int32 = field("0+")
    assignment_epoch: int32 = field("0+")
    assignor_name: str = field("0+")
    members: Array[DescribedShareMember] = field("0+")
    authorized_operations: int32 = field("0+", default=-(1 << 31))


class DescribedShareMember(Struct):
    member_id: str = field("0+")
    rack_id: str | None = field("0+", nullable="0+")
    member_epoch: int32 = field("0+")
    client_id: str = field("0+")
    client_host: str = field("0+")
    subscribed_topic_names: Array[str] = field("0+")
    assignment: DescribedAssignment = field("0+")


#: v1 lag (KIP-1226).
DESCRIBE_SHARE_GROUP_OFFSETS = Api(90, "DescribeShareGroupOffsets", versions="0-1", flexible="0+")


class DescribeShareGroupOffsetsRequest(Request["DescribeShareGroupOffsetsResponse"], api=DESCRIBE_SHARE_GROUP_OFFSETS):
    groups: Array[ShareOffsetsQuery] = field("0+")
    #: Whether the response should include `counts`.
    include_counts: bool = field("0+", tag=PRIVATE_TAG)


class ShareOffsetsQuery(Struct):
    group_id: str = field("0+")
    topics: Array[ShareOffsetsQueryTopic] | None = field("0+", nullable="0+")


class ShareOffsetsQueryTopic(Struct):
    topic_name: str = field("0+")
    partitions: Array[int32] = field("0+")


class DescribeShareGroupOffsetsResponse(Response, api=DESCRIBE_SHARE_GROUP_OFFSETS):
    throttle_time_ms: int32 = field("0+")
    groups: Array[ShareOffsetsGroup] = field("0+")


class ShareOffsetsGroup(Struct):
    group_id: str = field("0+")
    topics: Array[ShareOffsetsTopic] = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")


class ShareOffsetsTopic(Struct):
    topic_name: str = field("0+")
    topic_id: Uuid = field("0+")
    partitions: Array[ShareOffsetsPartition] = field("0+")


class ShareOffsetsPartition(Struct):
    partition_index: int32 = field("0+")
    start_offset: int64 = field("0+")
    leader_epoch: int32 = field("0+")
    lag: int64 = field("1+", default=-1)
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    counts: ShareCounts | None = field("0+", tag=PRIVATE_TAG)


class ShareCounts(Struct):
    #: The records that members have acquired and not yet acknowledged.
    held: int64 = field("0+")
    #: The records that were rejected or reached the delivery limit, since the start offset was last set.
    given_up: int64 = field("0+")
    #: The records whose retry delay has not ended.
    delayed: int64 = field("0+", tag=0)
    #: The unfinished offsets that retention has removed, since the start offset was last set.
    expired: int64 = field("0+", tag=1)


ALTER_SHARE_GROUP_OFFSETS = Api(91, "AlterShareGroupOffsets", versions="0", flexible="0+")


class AlterShareGroupOffsetsRequest(Request["AlterShareGroupOffsetsResponse"], api=ALTER_SHARE_GROUP_OFFSETS):
    group_id: str = field("0+")
    topics: Array[AlterShareOffsetsTopic] = field("0+")


class AlterShareOffsetsTopic(Struct):
    topic_name: str = field("0+")
    partitions: Array[AlterShareOffsetsPartition] = field("0+")


class AlterShareOffsetsPartition(Struct):
    partition_index: int32 = field("0+")
    start_offset: int64 = field("0+")


class AlterShareGroupOffsetsResponse(Response, api=ALTER_SHARE_GROUP_OFFSETS):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    responses: Array[AlteredShareTopic] = field("0+")


class AlteredShareTopic(Struct):
    topic_name: str = field("0+")
    topic_id: Uuid = field("0+")
    partitions: Array[AlteredSharePartition] = field("0+")


class AlteredSharePartition(Struct):
    partition_index: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")


DELETE_SHARE_GROUP_OFFSETS = Api(92, "DeleteShareGroupOffsets", versions="0", flexible="0+")


class DeleteShareGroupOffsetsRequest(Request["DeleteShareGroupOffsetsResponse"], api=DELETE_SHARE_GROUP_OFFSETS):
    group_id: str = field("0+")
    topics: Array[DeleteShareOffsetsTopic] = field("0+")


class DeleteShareOffsetsTopic(Struct):
    topic_name: str = field("0+")


class DeleteShareGroupOffsetsResponse(Response, api=DELETE_SHARE_GROUP_OFFSETS):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    responses: Array[DeletedShareTopic] = field("0+")


class DeletedShareTopic(Struct):
    topic_name: str = field("0+")
    topic_id: Uuid = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
