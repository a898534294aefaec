"""Validates batches before a leader appends them, with Kafka's checks, order and errors.

This covers the header, size, checksum and timestamps, and that every client can decode the records. Header fields that
describe the records are compared with them, and corrected where Kafka does so. `checks` has the checks that need
the log. No I/O, but headers may be modified in the buffer. Source: KIP-32, KIP-280, KIP-467, KIP-937.
"""

from enum import Enum
from typing import Final, NamedTuple, NoReturn

from broker.log.config import LONG_MAX, LogConfig
from cluster.errors import ErrorCode, KafkaError
from cluster.records import batch
from cluster.records.batch import Batches, BatchHeader, TimestampType
from cluster.records.compression import CompressionType, compress, decompress_portable
from cluster.records.record import DECOMPRESSED_SIZE_MAX, assemble, check_record_sizes, iterate_shapes
from cluster.records.survey import survey_records
from cluster.seams import Buffer

#: The maximum number of record errors in one response.
RECORD_ERRORS_MAX: Final = 64
#: The codecs, indexed by their ids.
_CODECS: Final = tuple(CompressionType)
_CODEC_MAX: Final = len(_CODECS) - 1
#: The batch attributes that the producer sets.
_PRODUCER_ATTRIBUTES: Final = batch.COMPRESSION_MASK | batch.TRANSACTIONAL_BIT | batch.CONTROL_BIT


class AppendOrigin(Enum):
    """The source of an append. Only a coordinator of this broker may write control batches."""

    CLIENT = "client"
    #: The batches of several non-transactional Produce requests from one producer, appended together.
    BURST = "burst"
    COORDINATOR = "coordinator"


class RecordError(NamedTuple):
    """The error of one record. `batch_index` is its position in the batch, as KIP-467 calls it."""

    batch_index: int
    message: str


class RecordsRejected(KafkaError):
    """The whole batch is rejected because some of its records are invalid (KIP-467)."""

    def __init__(self, code: ErrorCode, message: str, record_errors: tuple[RecordError, ...]) -> None:
        super().__init__(code, message)
        self.record_errors = record_errors


class CheckedBatches(NamedTuple):
    """Validated batches, in the original buffer, or in a new one if they had to be recompressed."""

    buffer: bytearray | memoryview
    batches: Batches
    #: The append time for the response, or -1 if the topic uses CreateTime.
    log_append_time: int


def check_batches(
    buffer: bytearray | memoryview, config: LogConfig, now_ms: int, origin: AppendOrigin
) -> CheckedBatches:
    """Check everything that can be checked without the log. `buffer` must be writable; `now_ms` is wall time.

    A client's request has exactly one batch. Raises KafkaError, or RecordsRejected for records that have no key on a
    compacted topic or a timestamp out of range.
    """
    size = len(buffer)
    batches, intact_size = batch.intact_batches(buffer, 1 if origin is AppendOrigin.CLIENT else size)
    if intact_size != size or not size:
        _reject_malformed(buffer, intact_size, config, origin)
    is_from_client = origin is not AppendOrigin.COORDINATOR
    append_time = now_ms if config.message_timestamp_type is TimestampType.LOG_APPEND_TIME else batch.NO_TIMESTAMP
    checked: Batches = []
    payloads: list[Buffer] = []
    # One limit for all batches, so that a burst takes no more memory than a single batch may.
    remaining_bytes = DECOMPRESSED_SIZE_MAX
    for position, header in batches:
        _check_offset_and_size(header, config, is_from_client)
        # Differs from Kafka: a coordinator's batch gets a segment of its own, as a refusal would stop the whole shard.
        if size > config.segment_bytes and is_from_client:
            reason = f"{size} bytes exceed segment.bytes={config.segment_bytes}"
            raise KafkaError(ErrorCode.RECORD_LIST_TOO_LARGE, reason)
        _check_header(header, config, is_from_client)
        attributes = header.attributes
        payload: Buffer = batch.records_of(buffer, header, position)
        if attributes & batch.COMPRESSION_MASK:
            payload = _decompress(header, payload, remaining_bytes)
            remaining_bytes -= len(payload)
            if len(payload) > config.max_decompressed_message_bytes:
                check_record_sizes(payload, header.record_count, config.max_decompressed_message_bytes)
        payloads.append(payload)
        latest = (
            header.max_timestamp if attributes & batch.CONTROL_BIT else _check_records(payload, header, config, now_ms)
        )
        if append_time != batch.NO_TIMESTAMP:
            header = _correct_header(buffer, position, header, config, append_time)
        elif latest != header.max_timestamp or attributes & ~_PRODUCER_ATTRIBUTES:
            header = _correct_header(buffer, position, header, config, latest)
        checked.append((position, header))
    if config.compression_type is not None and _needs_recompression(checked, config.compression_type):
        buffer, checked = _recompress(buffer, checked, payloads, config)
    return CheckedBatches(buffer, checked, append_time)


def _reject_malformed(buffer: Buffer, intact_size: int, config: LogConfig, origin: AppendOrigin) -> NoReturn:
    """Raise the error that Kafka finds first in bytes that are not just intact batches."""
    if not len(buffer):
        raise KafkaError(ErrorCode.INVALID_RECORD, "there is no record batch")
    if origin is AppendOrigin.CLIENT and (rest := len(buffer) - batch.parse_header(buffer).size):
        raise KafkaError(ErrorCode.INVALID_RECORD, f"{rest} bytes follow the only allowed batch")
    _check_offset_and_size(batch.parse_header(buffer, intact_size), config, origin is not AppendOrigin.COORDINATOR)
    raise KafkaError(ErrorCode.CORRUPT_MESSAGE, f"the checksum of the batch at byte {intact_size} does not match")


def _check_offset_and_size(header: BatchHeader, config: LogConfig, is_from_client: bool) -> None:
    if header.base_offset != 0 and is_from_client:
        raise KafkaError(ErrorCode.INVALID_RECORD, f"the base offset is {header.base_offset}, must be 0")
    # Differs from Kafka, where a lowered limit can refuse a marker, and so keep a transaction from ending.
    if header.size > config.max_message_bytes and (is_from_client or not header.is_control):
        raise KafkaError(
            ErrorCode.MESSAGE_TOO_LARGE,
            f"the batch has {header.size} bytes; at most {config.max_message_bytes} are allowed",
        )


def _check_header(header: BatchHeader, config: LogConfig, is_from_client: bool) -> None:
    if header.record_count <= 0 or header.last_offset_delta + 1 != header.record_count:
        raise KafkaError(
            ErrorCode.INVALID_RECORD,
            f"{header.record_count} records with a last offset delta of {header.last_offset_delta}",
        )
    attributes = header.attributes
    if attributes & batch.COMPRESSION_MASK > _CODEC_MAX:
        raise KafkaError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, f"unknown codec {header.compression}")
    if not is_from_client:
        return
    if attributes & batch.CONTROL_BIT:
        raise KafkaError(ErrorCode.INVALID_RECORD, "clients must not write control batches")
    if header.producer_id >= 0 and header.base_sequence < 0:
        raise KafkaError(
            ErrorCode.INVALID_RECORD,
            f"base sequence {header.base_sequence} with producer id {header.producer_id}",
        )
    if attributes & batch.LOG_APPEND_TIME_BIT and config.message_timestamp_type is TimestampType.LOG_APPEND_TIME:
        reason = "a producer must not set the timestamp type to LogAppendTime"
        errors = tuple(RecordError(index, reason) for index in range(min(header.record_count, RECORD_ERRORS_MAX)))
        raise RecordsRejected(ErrorCode.INVALID_TIMESTAMP, reason, errors)


def _decompress(header: BatchHeader, payload: Buffer, size_bytes_max: int) -> Buffer:
    """Return the decompressed records. Raises KafkaError if some client could not decompress them."""
    try:
        return decompress_portable(_CODECS[header.attributes & batch.COMPRESSION_MASK], payload, size_bytes_max)
    except KafkaError as error:
        if error.code is not ErrorCode.CORRUPT_MESSAGE:
            raise
        # Differs from Kafka, which responds UNKNOWN_SERVER_ERROR. CORRUPT_MESSAGE would cause useless retries.
        raise KafkaError(ErrorCode.INVALID_RECORD, error.message) from error


def _check_records(payload: Buffer, header: BatchHeader, config: LogConfig, now_ms: int) -> int:
    """Validate the records and return their largest timestamp. Raises KafkaError."""
    # Differs from Kafka, which checks offset deltas only in compressed batches and so can store repeated ones.
    delta_min, delta_max, all_keyed = survey_records(payload, header.record_count)
    earliest = header.base_timestamp + delta_min
    latest = header.base_timestamp + delta_max
    if earliest < -LONG_MAX or latest > LONG_MAX:
        raise KafkaError(ErrorCode.INVALID_TIMESTAMP, f"timestamps from {earliest} to {latest} do not fit 64 bits")
    if (not all_keyed and config.compacted) or (
        not _is_in_time_range(earliest, latest, config, now_ms)
        and config.message_timestamp_type is TimestampType.CREATE_TIME
    ):
        _reject_records(payload, header, config, now_ms)
    return latest


def _is_in_time_range(earliest: int, latest: int, config: LogConfig, now_ms: int) -> bool:
    return (
        now_ms - earliest <= config.message_timestamp_before_max_ms
        and latest - now_ms <= config.message_timestamp_after_max_ms
    )


def _reject_records(payload: Buffer, header: BatchHeader, config: LogConfig, now_ms: int) -> None:
    """Raise RecordsRejected for the invalid records, if there are any."""
    keyless: list[RecordError] = []
    out_of_range: list[RecordError] = []
    create_time = config.message_timestamp_type is TimestampType.CREATE_TIME
    for index, shape in enumerate(iterate_shapes(payload, header.record_count)):
        if config.compacted and not shape.has_key and len(keyless) < RECORD_ERRORS_MAX:
            keyless.append(RecordError(index, "Compacted topic cannot accept message without key"))
        timestamp = header.base_timestamp + shape.timestamp_delta
        if (
            create_time
            and timestamp != batch.NO_TIMESTAMP
            and not _is_in_time_range(timestamp, timestamp, config, now_ms)
            and len(out_of_range) < RECORD_ERRORS_MAX
        ):
            out_of_range.append(RecordError(index, f"Timestamp {timestamp} is out of range at {now_ms}"))
    if keyless:
        raise RecordsRejected(ErrorCode.INVALID_RECORD, "records of a compacted topic need a key", tuple(keyless))
    if out_of_range:
        raise RecordsRejected(ErrorCode.INVALID_TIMESTAMP, "timestamps are out of range", tuple(out_of_range))


def _correct_header(
    buffer: bytearray | memoryview, position: int, header: BatchHeader, config: LogConfig, max_timestamp: int
) -> BatchHeader:
    """Write the attributes and the timestamp that the log must store to the buffer, and return the new header."""
    header = header._replace(attributes=header.attributes & _PRODUCER_ATTRIBUTES)
    batch.set_timestamp(buffer, header, config.message_timestamp_type, max_timestamp, position)
    return batch.parse_header(buffer, position)


def _needs_recompression(batches: Batches, target: CompressionType) -> bool:
    return any(header.compression != target and not header.is_control for _, header in batches)


def _recompress(
    buffer: bytearray | memoryview,
    batches: Batches,
    payloads: list[Buffer],
    config: LogConfig,
) -> tuple[bytearray, Batches]:
    """Return the batches in a new buffer, all except control batches compressed with the topic's codec."""
    target = config.compression_type
    assert target is not None
    out = bytearray()
    for (position, header), payload in zip(batches, payloads, strict=True):
        if target == header.compression or header.is_control:
            out += memoryview(buffer)[position : position + header.size]
        else:
            attributes = header.attributes & ~batch.COMPRESSION_MASK | target
            out += assemble(header._replace(attributes=attributes), compress(target, payload, config.compression_level))
    recompressed = list(batch.iterate_batches(out))
    for _, header in recompressed:
        if header.size > config.max_message_bytes:
            raise KafkaError(
                ErrorCode.MESSAGE_TOO_LARGE,
                f"the batch has {header.size} bytes after compression; at most {config.max_message_bytes} are allowed",
            )
    return out, recompressed
