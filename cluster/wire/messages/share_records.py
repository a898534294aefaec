"""The schemas of the records of share groups, in `__consumer_offsets` and `__share_group_state`.

They are encoded like those in `internal_records`. Source: KIP-932.
"""

from __future__ import annotations

from cluster.ids import Uuid
from cluster.wire.messages.groups import PRIVATE_TAG
from cluster.wire.messages.internal_records import AssignedTopicPartitions
from cluster.wire.messages.share_state import StateBatch
from cluster.wire.schema import Array, Data, Struct, field, int8, int32, int64

# `__consumer_offsets`.


class ShareGroupMemberMetadataKey(Data, versions="10"):
    group_id: str = field("10")
    member_id: str = field("10")


class ShareGroupMemberMetadataValue(Data, versions="0", flexible="0+"):
    rack_id: str | None = field("0+", nullable="0+")
    client_id: str = field("0+")
    client_host: str = field("0+")
    subscribed_topic_names: Array[str] = field("0+")


class ShareGroupMetadataKey(Data, versions="11"):
    group_id: str = field("11")


class ShareGroupMetadataValue(Data, versions="0", flexible="0+"):
    epoch: int32 = field("0+")
    metadata_hash: int64 = field("0+")


class ShareGroupCurrentMemberAssignmentKey(Data, versions="14"):
    group_id: str = field("14")
    member_id: str = field("14")


class ShareGroupCurrentMemberAssignmentValue(Data, versions="0", flexible="0+"):
    member_epoch: int32 = field("0+")
    previous_member_epoch: int32 = field("0+")
    state: int8 = field("0+")
    assigned_partitions: Array[AssignedTopicPartitions] = field("0+")


class ShareGroupStatePartitionMetadataKey(Data, versions="15"):
    group_id: str = field("15")


class ShareGroupStatePartitionMetadataValue(Data, versions="0", flexible="0+"):
    initializing_topics: Array[TopicPartitionsInfo] = field("0+")
    initialized_topics: Array[TopicPartitionsInfo] = field("0+")
    deleting_topics: Array[TopicInfo] = field("0+")
    #: Blumfeld-specific: the initializing partitions that start at offset 0.
    added_topics: Array[TopicPartitionsInfo] = field("0+", tag=PRIVATE_TAG)


class TopicPartitionsInfo(Struct):
    topic_id: Uuid = field("0+")
    topic_name: str = field("0+")
    partitions: Array[int32] = field("0+")


class TopicInfo(Struct):
    topic_id: Uuid = field("0+")
    topic_name: str = field("0+")


# `__share_group_state`.


class ShareSnapshotKey(Data, versions="0"):
    group_id: str = field("0")
    topic_id: Uuid = field("0")
    partition: int32 = field("0")


class ShareSnapshotValue(Data, versions="0", flexible="0+"):
    snapshot_epoch: int32 = field("0+")
    state_epoch: int32 = field("0+")
    leader_epoch: int32 = field("0+")
    start_offset: int64 = field("0+")
    delivery_complete_count: int32 = field("0+", tag=0, default=-1)
    create_timestamp: int64 = field("0+")
    write_timestamp: int64 = field("0+")
    state_batches: Array[StateBatch] = field("0+")
    given_up_count: int64 = field("0+", tag=PRIVATE_TAG)
    #: See `ReadStateResult`.
    written_epoch: int32 = field("0+", tag=PRIVATE_TAG + 1, default=-1)
    subscribed_offset: int64 = field("0+", tag=PRIVATE_TAG + 2, default=-1)
    expired_count: int64 = field("0+", tag=PRIVATE_TAG + 3)
    #: The wall time at which `expired_count` last rose.
    expired_timestamp: int64 = field("0+", tag=PRIVATE_TAG + 4)


class ShareChangesKey(Data, versions="100"):
    """Blumfeld-specific. The value is a `ShareSnapshotValue` with only the batches that have changed.

    It applies to the snapshot with the same epoch and time of creation. A broker that does not know this key skips it.
    """

    group_id: str = field("100")
    topic_id: Uuid = field("100")
    partition: int32 = field("100")
    #: Counts from 0 after each snapshot, so compaction removes the changes of earlier ones.
    number: int32 = field("100")
