"""The schemas of the requests that brokers send to the share coordinator, and to the leaders of share partitions.

`given_up_count` is a Blumfeld-specific field; see `share_groups.ShareCounts`. Source: KIP-932, KIP-1226 (lag).
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

from cluster.ids import Uuid
from cluster.wire.messages.groups import PRIVATE_TAG
from cluster.wire.schema import Api, Array, Request, Response, Struct, field, int8, int16, int32, int64

#: The start offset of a share partition that no leader has served yet.
NO_START_OFFSET: Final = -1


class DeliveryState(IntEnum):
    AVAILABLE = 0
    #: Never stored, so a new leader delivers these records again.
    ACQUIRED = 1
    ACKNOWLEDGED = 2
    #: Given up, and not yet written to the dead-letter topic (KIP-1191).
    ARCHIVING = 3
    ARCHIVED = 4


class StateBatch(Struct):
    first_offset: int64 = field("0+")
    last_offset: int64 = field("0+")
    delivery_state: int8 = field("0+")
    delivery_count: int16 = field("0+")
    #: Blumfeld-specific: the wall time before which available records are not delivered, or 0.
    retry_timestamp: int64 = field("0+", tag=PRIVATE_TAG)


INITIALIZE_SHARE_GROUP_STATE = Api(83, "InitializeShareGroupState", versions="0", flexible="0+")


class InitializeShareGroupStateRequest(Request["InitializeShareGroupStateResponse"], api=INITIALIZE_SHARE_GROUP_STATE):
    group_id: str = field("0+")
    topics: Array[InitializeStateTopic] = field("0+")


class InitializeShareGroupStateResponse(Response, api=INITIALIZE_SHARE_GROUP_STATE):
    results: Array[StateTopicResult] = field("0+")


class InitializeStateTopic(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[InitializeStatePartition] = field("0+")


class InitializeStatePartition(Struct):
    partition: int32 = field("0+")
    state_epoch: int32 = field("0+")
    start_offset: int64 = field("0+")
    #: Blumfeld-specific: those of a `LeaderResult` just before this request, or -1.
    leader_epoch: int32 = field("0+", tag=PRIVATE_TAG, default=-1)
    high_watermark: int64 = field("0+", tag=PRIVATE_TAG + 1, default=-1)


class StateTopicResult(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[StateResult] = field("0+")


class StateResult(Struct):
    partition: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")


READ_SHARE_GROUP_STATE = Api(84, "ReadShareGroupState", versions="0", flexible="0+")


class ReadShareGroupStateRequest(Request["ReadShareGroupStateResponse"], api=READ_SHARE_GROUP_STATE):
    group_id: str = field("0+")
    topics: Array[ReadStateTopic] = field("0+")


class ReadShareGroupStateResponse(Response, api=READ_SHARE_GROUP_STATE):
    results: Array[ReadStateTopicResult] = field("0+")


class ReadStateTopic(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[ReadStatePartition] = field("0+")


class ReadStatePartition(Struct):
    partition: int32 = field("0+")
    leader_epoch: int32 = field("0+")


class ReadStateTopicResult(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[ReadStateResult] = field("0+")


class ReadStateResult(Struct):
    partition: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    state_epoch: int32 = field("0+")
    start_offset: int64 = field("0+")
    state_batches: Array[StateBatch] = field("0+")
    given_up_count: int64 = field("0+", tag=PRIVATE_TAG)
    #: Blumfeld-specific: when the state was initialized. A group that is created again repeats the state epochs.
    create_timestamp: int64 = field("0+", tag=PRIVATE_TAG + 1)
    #: Blumfeld-specific: the leader epoch of the last write, and so of the log that the state describes.
    written_epoch: int32 = field("0+", tag=PRIVATE_TAG + 2, default=-1)
    #: Blumfeld-specific: if the first start offset may have been lost, the high watermark when the group subscribed.
    subscribed_offset: int64 = field("0+", tag=PRIVATE_TAG + 3, default=-1)
    #: Blumfeld-specific: the unfinished offsets that retention has removed.
    expired_count: int64 = field("0+", tag=PRIVATE_TAG + 4)


#: v1 delivery_complete_count (KIP-1226).
WRITE_SHARE_GROUP_STATE = Api(85, "WriteShareGroupState", versions="0-1", flexible="0+")


class WriteShareGroupStateRequest(Request["WriteShareGroupStateResponse"], api=WRITE_SHARE_GROUP_STATE):
    group_id: str = field("0+")
    topics: Array[WriteStateTopic] = field("0+")


class WriteShareGroupStateResponse(Response, api=WRITE_SHARE_GROUP_STATE):
    results: Array[StateTopicResult] = field("0+")


class WriteStateTopic(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[WriteStatePartition] = field("0+")


class WriteStatePartition(Struct):
    partition: int32 = field("0+")
    state_epoch: int32 = field("0+")
    leader_epoch: int32 = field("0+")
    start_offset: int64 = field("0+")
    #: The number of acknowledged and archived offsets from `start_offset` on.
    delivery_complete_count: int32 = field("1+", default=-1)
    state_batches: Array[StateBatch] = field("0+")
    given_up_count: int64 = field("0+", tag=PRIVATE_TAG)
    #: Blumfeld-specific: that of the `ReadStateResult` which the writer has loaded, or 0 for no check.
    create_timestamp: int64 = field("0+", tag=PRIVATE_TAG + 1)
    #: Blumfeld-specific: this state replaces that of earlier leader epochs, which includes records that are lost.
    is_truncated: bool = field("0+", tag=PRIVATE_TAG + 2)
    #: Blumfeld-specific: see `ReadStateResult`.
    expired_count: int64 = field("0+", tag=PRIVATE_TAG + 3)


DELETE_SHARE_GROUP_STATE = Api(86, "DeleteShareGroupState", versions="0", flexible="0+")


class DeleteShareGroupStateRequest(Request["DeleteShareGroupStateResponse"], api=DELETE_SHARE_GROUP_STATE):
    group_id: str = field("0+")
    topics: Array[StateTopic] = field("0+")


class DeleteShareGroupStateResponse(Response, api=DELETE_SHARE_GROUP_STATE):
    results: Array[StateTopicResult] = field("0+")


class StateTopic(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[StatePartition] = field("0+")


class StatePartition(Struct):
    partition: int32 = field("0+")
    #: Only in DescribeSharePartitions: see `ReadStateResult`.
    written_epoch: int32 = field("0+", tag=PRIVATE_TAG, default=-1)
    #: Only in DescribeSharePartitions: the leader is to write outstanding dead letters, and skip deleted records.
    must_load: bool = field("0+", tag=PRIVATE_TAG + 1)


#: v1 delivery_complete_count (KIP-1226).
READ_SHARE_GROUP_STATE_SUMMARY = Api(87, "ReadShareGroupStateSummary", versions="0-1", flexible="0+")


class ReadShareGroupStateSummaryRequest(
    Request["ReadShareGroupStateSummaryResponse"], api=READ_SHARE_GROUP_STATE_SUMMARY
):
    group_id: str = field("0+")
    topics: Array[ReadStateTopic] = field("0+")


class ReadShareGroupStateSummaryResponse(Response, api=READ_SHARE_GROUP_STATE_SUMMARY):
    results: Array[SummaryTopicResult] = field("0+")


class SummaryTopicResult(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[SummaryResult] = field("0+")


class SummaryResult(Struct):
    partition: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    state_epoch: int32 = field("0+")
    leader_epoch: int32 = field("0+")
    start_offset: int64 = field("0+")
    delivery_complete_count: int32 = field("1+", default=-1)
    given_up_count: int64 = field("0+", tag=PRIVATE_TAG)
    #: Blumfeld-specific: the records whose retry delay has not ended.
    delayed_count: int64 = field("0+", tag=PRIVATE_TAG + 1)
    #: Blumfeld-specific: see `ReadStateResult`.
    written_epoch: int32 = field("0+", tag=PRIVATE_TAG + 2, default=-1)
    expired_count: int64 = field("0+", tag=PRIVATE_TAG + 3)


#: Blumfeld-specific, and served only between brokers: what the leaders know about a group's partitions.
DESCRIBE_SHARE_PARTITIONS = Api(10000, "DescribeSharePartitions", versions="0", flexible="0+")


class DescribeSharePartitionsRequest(Request["DescribeSharePartitionsResponse"], api=DESCRIBE_SHARE_PARTITIONS):
    group_id: str = field("0+")
    topics: Array[StateTopic] = field("0+")


class DescribeSharePartitionsResponse(Response, api=DESCRIBE_SHARE_PARTITIONS):
    results: Array[LeaderTopicResult] = field("0+")


class LeaderTopicResult(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[LeaderResult] = field("0+")


class LeaderResult(Struct):
    partition: int32 = field("0+")
    error_code: int16 = field("0+")
    log_start_offset: int64 = field("0+")
    high_watermark: int64 = field("0+")
    held_count: int64 = field("0+")
    leader_epoch: int32 = field("0+", tag=0, default=-1)
    #: The offsets of epochs after the requested `written_epoch`. The stored state is about none of their records.
    newer_count: int64 = field("0+", tag=1)
