"""The schemas with which members of share groups acquire and acknowledge records.

Source: KIP-932, KIP-1206 (acquire modes), KIP-1222 (renewal).
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

from cluster.ids import Uuid
from cluster.wire.messages.groups import PRIVATE_TAG
from cluster.wire.schema import Api, Array, Records, Request, Response, Struct, field, int8, int16, int32, int64

#: The session epochs that open and close a share session.
OPEN_EPOCH: Final = 0
CLOSE_EPOCH: Final = -1
#: The most characters of `AcknowledgementBatch.reason` that are kept.
REASON_CHARS_MAX: Final = 500


class AcknowledgeType(IntEnum):
    #: The offset has no record.
    GAP = 0
    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4


class AcquireMode(IntEnum):
    #: The broker may exceed `max_records` to end at a batch boundary.
    BATCH_OPTIMIZED = 0
    RECORD_LIMIT = 1


def next_session_epoch(epoch: int) -> int:
    """Return the epoch of a session's next request. It wraps around to 1."""
    return epoch % (2**31 - 1) + 1


#: v2 share_acquire_mode (KIP-1206), is_renew_ack (KIP-1222).
SHARE_FETCH = Api(78, "ShareFetch", versions="1-2", flexible="0+")


class ShareFetchRequest(Request["ShareFetchResponse"], api=SHARE_FETCH):
    group_id: str | None = field("0+", nullable="0+")
    member_id: str | None = field("0+", nullable="0+")
    share_session_epoch: int32 = field("0+")
    max_wait_ms: int32 = field("0+")
    min_bytes: int32 = field("0+")
    max_bytes: int32 = field("0+", default=0x7FFFFFFF)
    max_records: int32 = field("1+")
    batch_size: int32 = field("1+")
    share_acquire_mode: int8 = field("2+")
    is_renew_ack: bool = field("2+")
    topics: Array[ShareTopic] = field("0+")
    forgotten_topics_data: Array[ForgottenShareTopic] = field("0+")


class ShareTopic(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[ShareTopicPartition] = field("0+")


class ShareTopicPartition(Struct):
    partition_index: int32 = field("0+")
    acknowledgement_batches: Array[AcknowledgementBatch] = field("0+")


class AcknowledgementBatch(Struct):
    first_offset: int64 = field("0+")
    last_offset: int64 = field("0+")
    #: One type for all offsets, or one for each offset.
    acknowledge_types: Array[int8] = field("0+")
    #: Blumfeld-specific: why the records are released or rejected, for their dead letters.
    reason: str = field("0+", tag=PRIVATE_TAG)
    #: Blumfeld-specific: the released record has failed by itself, and not as a part of a batch.
    is_own_failure: bool = field("0+", tag=PRIVATE_TAG + 1)


class ForgottenShareTopic(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[int32] = field("0+")


class ShareFetchResponse(Response, api=SHARE_FETCH):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    acquisition_lock_timeout_ms: int32 = field("1+")
    responses: Array[FetchedShareTopic] = field("0+")
    node_endpoints: Array[ShareNodeEndpoint] = field("0+")
    #: Blumfeld-specific: a record with this delivery count or more should be the only one that its member holds. Any
    #: value but 0 also says that the broker honours `ShareAcknowledgeRequest.is_unseen`.
    at_risk_count: int16 = field("0+", tag=PRIVATE_TAG)
    #: Blumfeld-specific: the session's partitions whose next records no member can acquire now, or None if unknown.
    held_back: Array[HeldBackPartition] | None = field("0+", nullable="0+", default=None, tag=PRIVATE_TAG + 1)
    #: Blumfeld-specific: the group's limit. Brokers of 0.14 send 0, and their limit is at most `at_risk_count` + 1.
    delivery_count_limit: int16 = field("0+", tag=PRIVATE_TAG + 2)


class HeldBackPartition(Struct):
    topic_id: Uuid = field("0+")
    partition_index: int32 = field("0+")
    #: The offset at which deliveries have stopped, or -1 if the cause is the share coordinator.
    offset: int64 = field("0+", default=-1)
    #: The cause and its fix, for people.
    reason: str = field("0+")


class FetchedShareTopic(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[FetchedSharePartition] = field("0+")


class FetchedSharePartition(Struct):
    partition_index: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    acknowledge_error_code: int16 = field("0+")
    acknowledge_error_message: str | None = field("0+", nullable="0+")
    current_leader: ShareLeader = field("0+")
    records: Records = field("0+")
    #: The offsets in `records` that this member has acquired.
    acquired_records: Array[AcquiredRecords] = field("0+")


class ShareLeader(Struct):
    leader_id: int32 = field("0+", default=-1)
    leader_epoch: int32 = field("0+", default=-1)


class AcquiredRecords(Struct):
    first_offset: int64 = field("0+")
    last_offset: int64 = field("0+")
    delivery_count: int16 = field("0+")
    #: Blumfeld-specific: the last delivery has ended with `AcknowledgementBatch.is_own_failure`.
    had_own_failure: bool = field("0+", tag=PRIVATE_TAG)


class ShareNodeEndpoint(Struct):
    node_id: int32 = field("0+")
    host: str = field("0+")
    port: int32 = field("0+")
    rack: str | None = field("0+", nullable="0+")


#: v2 is_renew_ack, acquisition_lock_timeout_ms (KIP-1222).
SHARE_ACKNOWLEDGE = Api(79, "ShareAcknowledge", versions="1-2", flexible="0+")


class ShareAcknowledgeRequest(Request["ShareAcknowledgeResponse"], api=SHARE_ACKNOWLEDGE):
    group_id: str | None = field("0+", nullable="0+")
    member_id: str | None = field("0+", nullable="0+")
    share_session_epoch: int32 = field("0+")
    is_renew_ack: bool = field("2+")
    topics: Array[ShareTopic] = field("0+")
    #: Blumfeld-specific: the application never got the released records, so their delivery is not counted.
    is_unseen: bool = field("0+", tag=PRIVATE_TAG)


class ShareAcknowledgeResponse(Response, api=SHARE_ACKNOWLEDGE):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    acquisition_lock_timeout_ms: int32 = field("2+")
    responses: Array[AcknowledgedTopic] = field("0+")
    node_endpoints: Array[ShareNodeEndpoint] = field("0+")


class AcknowledgedTopic(Struct):
    topic_id: Uuid = field("0+")
    partitions: Array[AcknowledgedPartition] = field("0+")


class AcknowledgedPartition(Struct):
    partition_index: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    current_leader: ShareLeader = field("0+")
