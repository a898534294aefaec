"""The schemas of AlterReplicaLogDirs and DescribeLogDirs.

Source: KIP-113, KIP-827 (disk sizes).
"""

from __future__ import annotations

from cluster.wire.messages.groups import PRIVATE_TAG
from cluster.wire.schema import Api, Array, Request, Response, Struct, field, int16, int32, int64

#: v2 flexible.
ALTER_REPLICA_LOG_DIRS = Api(34, "AlterReplicaLogDirs", versions="1-2", flexible="2+")


class AlterReplicaLogDirsRequest(Request["AlterReplicaLogDirsResponse"], api=ALTER_REPLICA_LOG_DIRS):
    dirs: Array[AlterReplicaLogDir] = field("0+")


class AlterReplicaLogDir(Struct):
    path: str = field("0+")
    topics: Array[AlterReplicaLogDirTopic] = field("0+")


class AlterReplicaLogDirTopic(Struct):
    name: str = field("0+")
    partitions: Array[int32] = field("0+")


class AlterReplicaLogDirsResponse(Response, api=ALTER_REPLICA_LOG_DIRS):
    throttle_time_ms: int32 = field("0+")
    results: Array[AlterReplicaLogDirTopicResult] = field("0+")


class AlterReplicaLogDirTopicResult(Struct):
    topic_name: str = field("0+")
    partitions: Array[AlterReplicaLogDirPartitionResult] = field("0+")


class AlterReplicaLogDirPartitionResult(Struct):
    partition_index: int32 = field("0+")
    error_code: int16 = field("0+")


#: v2 flexible, v3 a top-level error (KIP-784), v4 sizes of the disk (KIP-827), v5 is_cordoned (KIP-1066).
DESCRIBE_LOG_DIRS = Api(35, "DescribeLogDirs", versions="1-5", flexible="2+")


class DescribeLogDirsRequest(Request["DescribeLogDirsResponse"], api=DESCRIBE_LOG_DIRS):
    topics: Array[DescribableLogDirTopic] | None = field("0+", nullable="0+")
    include_strays: bool = field("2+", tag=PRIVATE_TAG)
    include_segments: bool = field("2+", tag=PRIVATE_TAG + 1)


class DescribableLogDirTopic(Struct):
    topic: str = field("0+")
    partitions: Array[int32] = field("0+")


class DescribeLogDirsResponse(Response, api=DESCRIBE_LOG_DIRS):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("3+")
    results: Array[DescribeLogDirsResult] = field("0+")


class DescribeLogDirsResult(Struct):
    error_code: int16 = field("0+")
    log_dir: str = field("0+")
    topics: Array[DescribeLogDirsTopic] = field("0+")
    total_bytes: int64 = field("4+", default=-1)
    usable_bytes: int64 = field("4+", default=-1)
    is_cordoned: bool = field("5+")
    #: Log directories of partitions that are not in the metadata.
    strays: Array[str] = field("2+", tag=PRIVATE_TAG)
    #: Sent, like `strays`, to clients that set `include_strays`.
    damage: Array[DescribeLogDirsDamage] = field("2+", tag=PRIVATE_TAG + 1)
    #: Sent to the same clients, and only if the controllers compare logs in an unclean election.
    leaderless: Array[DescribeLogDirsLeaderless] = field("2+", tag=PRIVATE_TAG + 2)
    #: Sent to the same clients: an operation on the disk has run for blumfeld.disk.timeout.ms, and still runs.
    is_hung: bool = field("2+", tag=PRIVATE_TAG + 3)
    #: Sent to the same clients: blumfeld.remote.storage.url or nothing, and why this broker cannot use that store.
    store_url: str = field("2+", tag=PRIVATE_TAG + 4)
    store_problem: str = field("2+", tag=PRIVATE_TAG + 5)
    #: Sent to the same clients: those of the requested partitions that are tiered, and that this broker leads.
    tiered: Array[DescribeLogDirsTiered] = field("2+", tag=PRIVATE_TAG + 6)
    #: Sent to the same clients: why the metadata, the groups' offsets or the schemas in the store are outdated.
    export_problem: str = field("2+", tag=PRIVATE_TAG + 7)
    #: Sent to the same clients: the broker's time, and the fields of its most urgent `CertificateExpiry`, if any.
    wall_ms: int64 = field("2+", tag=PRIVATE_TAG + 8, default=-1)
    certificate_expiry_ms: int64 = field("2+", tag=PRIVATE_TAG + 9)
    certificate: str = field("2+", tag=PRIVATE_TAG + 10)
    #: Why the broker has no log for some of its replicas, or empty.
    offline_problem: str = field("2+", tag=PRIVATE_TAG + 11)
    #: From when `certificate` causes warnings.
    certificate_warning_ms: int64 = field("2+", tag=PRIVATE_TAG + 12)
    #: Sent to the same clients: settings that differ between brokers, and overdue retention or compaction.
    notices: Array[DescribeLogDirsNotice] = field("2+", tag=PRIVATE_TAG + 13)
    #: Sent to the same clients: the size of the segments that are set aside.
    set_aside_bytes: int64 = field("2+", tag=PRIVATE_TAG + 14, default=-1)
    #: Sent to the same clients: the offsets of the requested partitions that an operator has given up.
    given_up: Array[DescribeLogDirsDamage] = field("2+", tag=PRIVATE_TAG + 15)


class DescribeLogDirsNotice(Struct):
    text: str = field("2+")
    cure: str = field("2+")
    is_problem: bool = field("2+", tag=0)


class DescribeLogDirsTiered(Struct):
    topic: str = field("2+")
    partition_index: int32 = field("2+")
    log_start_offset: int64 = field("2+")
    #: The fields of `TierStatus`.
    local_start_offset: int64 = field("2+")
    remote_end_offset: int64 = field("2+")
    remote_bytes: int64 = field("2+")
    pending_bytes: int64 = field("2+")
    due_bytes: int64 = field("2+")
    problems: Array[str] = field("2+")


class DescribeLogDirsLeaderless(Struct):
    topic: str = field("2+")
    partition_index: int32 = field("2+")
    #: The fields of `LogEnd`.
    last_epoch: int32 = field("2+")
    end_offset: int64 = field("2+")
    #: The offset at which the records in the object store end, or 0.
    remote_end_offset: int64 = field("2+", tag=PRIVATE_TAG)


class DescribeLogDirsDamage(Struct):
    topic: str = field("2+")
    partition_index: int32 = field("2+")
    first_offset: int64 = field("2+")
    last_offset: int64 = field("2+")
    #: Whether the records have no intact replica.
    is_lost: bool = field("2+")


class DescribeLogDirsTopic(Struct):
    name: str = field("0+")
    partitions: Array[DescribeLogDirsPartition] = field("0+")


class DescribeLogDirsPartition(Struct):
    partition_index: int32 = field("0+")
    partition_size: int64 = field("0+")
    offset_lag: int64 = field("0+")
    is_future_key: bool = field("0+")
    #: Sent to clients that set `include_segments`, which then know what a retention.bytes would remove.
    segments: Array[DescribeLogDirsSegment] = field("2+", tag=PRIVATE_TAG)


class DescribeLogDirsSegment(Struct):
    next_offset: int64 = field("2+")
    size: int64 = field("2+")
