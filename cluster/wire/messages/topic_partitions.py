"""The schema of DescribeTopicPartitions: topics page by page, with their eligible leader replicas.

Source: KIP-966.
"""

from __future__ import annotations

from cluster.ids import Uuid
from cluster.wire.schema import Api, Array, Request, Response, Struct, field, int16, int32

DESCRIBE_TOPIC_PARTITIONS = Api(75, "DescribeTopicPartitions", versions="0", flexible="0+")


class DescribeTopicPartitionsRequest(Request["DescribeTopicPartitionsResponse"], api=DESCRIBE_TOPIC_PARTITIONS):
    topics: Array[TopicRequest] = field("0+")
    response_partition_limit: int32 = field("0+", default=2000)
    cursor: Cursor | None = field("0+", nullable="0+")


class TopicRequest(Struct):
    name: str = field("0+")


class Cursor(Struct):
    """The first partition of the next page."""

    topic_name: str = field("0+")
    partition_index: int32 = field("0+")


class DescribeTopicPartitionsResponse(Response, api=DESCRIBE_TOPIC_PARTITIONS):
    throttle_time_ms: int32 = field("0+")
    topics: Array[DescribeTopicPartitionsResponseTopic] = field("0+")
    next_cursor: Cursor | None = field("0+", nullable="0+")


class DescribeTopicPartitionsResponseTopic(Struct):
    error_code: int16 = field("0+")
    name: str | None = field("0+", nullable="0+", default="")
    topic_id: Uuid = field("0+")
    is_internal: bool = field("0+")
    partitions: Array[DescribeTopicPartitionsResponsePartition] = field("0+")
    topic_authorized_operations: int32 = field("0+", default=-(1 << 31))


class DescribeTopicPartitionsResponsePartition(Struct):
    error_code: int16 = field("0+")
    partition_index: int32 = field("0+")
    leader_id: int32 = field("0+")
    leader_epoch: int32 = field("0+", default=-1)
    replica_nodes: Array[int32] = field("0+")
    isr_nodes: Array[int32] = field("0+")
    eligible_leader_replicas: Array[int32] | None = field("0+", nullable="0+")
    last_known_elr: Array[int32] | None = field("0+", nullable="0+")
    offline_replicas: Array[int32] = field("0+")
