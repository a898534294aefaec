"""The schemas of Blumfeld's own APIs for backup and restore. Their keys lie far above those of Apache Kafka."""

from __future__ import annotations

from cluster.ids import Uuid
from cluster.wire.schema import Api, Records, Request, Response, field, int16, int32, int64

EXPORT_METADATA = Api(21000, "ExportMetadata", versions="0", flexible="0+")


class ExportMetadataRequest(Request["ExportMetadataResponse"], api=EXPORT_METADATA):
    """The request has no fields."""


class ExportMetadataResponse(Response, api=EXPORT_METADATA):
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    # Tells apart clusters that were given the same cluster id.
    fingerprint: str = field("0+")
    # A MetadataSnapshot of `controller.proto`.
    snapshot: bytes = field("0+")


HOLD_COMMITS = Api(21001, "HoldCommits", versions="0", flexible="0+")
#: The longest that commits are held, also by overlapping holds. Kafka Streams gives a transaction 10 seconds.
HOLD_MS_MAX = 4000


class HoldCommitsRequest(Request["HoldCommitsResponse"], api=HOLD_COMMITS):
    hold_id: Uuid = field("0+")
    # 0 ends the hold.
    duration_ms: int32 = field("0+")


class HoldCommitsResponse(Response, api=HOLD_COMMITS):
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
    # How far the broker has applied the metadata log, once the hold has begun.
    metadata_offset: int64 = field("0+", default=-1)


RESTORE_METADATA = Api(21002, "RestoreMetadata", versions="0", flexible="0+")


class RestoreMetadataRequest(Request["RestoreMetadataResponse"], api=RESTORE_METADATA):
    timeout_ms: int32 = field("0+")
    # The first producer id that the cluster may hand out, or -1 to leave it unchanged.
    next_producer_id: int64 = field("0+", default=-1)
    # An AlterScramCredentials of `controller.proto`, or empty.
    credentials: bytes = field("0+")


class RestoreMetadataResponse(Response, api=RESTORE_METADATA):
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")


RESTORE_BATCHES = Api(21003, "RestoreBatches", versions="0", flexible="0+")


class RestoreBatchesRequest(Request["RestoreBatchesResponse"], api=RESTORE_BATCHES):
    timeout_ms: int32 = field("0+")
    topic_id: Uuid = field("0+")
    partition: int32 = field("0+")
    # The log start offset of the original log.
    log_start_offset: int64 = field("0+")
    # The offset after the last batch of the previous request, or 0 in the first request.
    previous_end_offset: int64 = field("0+")
    records: Records = field("0+", default=b"")
    # Whether the topic must be a mirrored one. Without records, such a request only moves the log start offset.
    is_mirror: bool = field("0+", tag=0)


class RestoreBatchesResponse(Response, api=RESTORE_BATCHES):
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")


RESTORE_REMOTE_LOG = Api(21004, "RestoreRemoteLog", versions="0", flexible="0+")


class RestoreRemoteLogRequest(Request["RestoreRemoteLogResponse"], api=RESTORE_REMOTE_LOG):
    timeout_ms: int32 = field("0+")
    topic_id: Uuid = field("0+")
    partition: int32 = field("0+")
    # The name of another cluster's manifest in the object store, without its suffix.
    manifest: str = field("0+")
    # Only check that this broker can read the manifest. No partition is needed then.
    validate_only: bool = field("0+")
    # Leave out the segments that end after this offset, unless it is -1.
    end_offset: int64 = field("0+", tag=0, default=-1)


class RestoreRemoteLogResponse(Response, api=RESTORE_REMOTE_LOG):
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
