"""Checks the batches of a backup before a leader appends them at their original offsets.

The topic's settings do not apply: the batches were accepted once, and compaction may have changed them since.
"""

from contextlib import suppress
from itertools import islice
from typing import Final

from broker.log.partition_log import PartitionLog
from cluster.errors import ErrorCode, KafkaError
from cluster.records import batch
from cluster.records.batch import BatchHeader
from cluster.records.compression import CompressionType
from cluster.records.record import iterate_shapes, read_end_txn_marker, records_payload
from cluster.records.survey import survey_records

#: Higher offsets would leave later appends too little room.
_OFFSET_MAX: Final = 2**62
#: Limits the memory for the headers of one request. The chunks of a restore have fewer batches.
_BATCHES_MAX: Final = 2**16


def check_log_start(offset: int) -> None:
    if not 0 <= offset <= _OFFSET_MAX:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"{offset} cannot be a log start offset")


def check_restored(
    batches: bytearray, previous_end_offset: int, log_start_offset: int
) -> list[tuple[int, BatchHeader]]:
    """Return the position and header of each batch. Raises KafkaError unless all are intact and in order."""
    checked = list(islice(batch.iterate_batches(batches), _BATCHES_MAX + 1))
    if len(checked) > _BATCHES_MAX:
        raise KafkaError(ErrorCode.RECORD_LIST_TOO_LARGE, f"a request may restore at most {_BATCHES_MAX} batches")
    if not checked or previous_end_offset < 0 or log_start_offset < 0:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "a restore needs a batch, and offsets that are not negative")
    end_offset = previous_end_offset
    for position, header in checked:
        if not batch.checksum_matches(batches, header, position):
            raise KafkaError(ErrorCode.CORRUPT_MESSAGE, f"the batch at offset {header.base_offset} is corrupt")
        if not (
            end_offset <= header.base_offset < header.next_offset <= _OFFSET_MAX
            and 0 <= header.record_count <= header.last_offset_delta + 1
            and header.compression < len(CompressionType)
        ):
            raise KafkaError(
                ErrorCode.INVALID_RECORD, f"the batch at offset {header.base_offset} is malformed or out of order"
            )
        if header.record_count:
            _check_records(batches, header, position)
        end_offset = header.next_offset
    return checked


def _check_records(batches: bytearray, header: BatchHeader, position: int) -> None:
    """Raise KafkaError unless consumers, compaction and recovery can decode the records."""
    if header.is_control:
        if header.record_count > 1:
            raise KafkaError(ErrorCode.INVALID_RECORD, "a control batch must have exactly one control record")
        read_end_txn_marker(batches, header, position)
    payload = records_payload(batches, header, position)
    if header.record_count == header.last_offset_delta + 1:
        # This check is fast, but refuses overlong varints, which old logs and backups may hold.
        with suppress(KafkaError):
            survey_records(payload, header.record_count)
            return
    previous = -1
    for shape in iterate_shapes(payload, header.record_count):
        if not previous < shape.offset_delta <= header.last_offset_delta:
            raise KafkaError(ErrorCode.INVALID_RECORD, f"the records from offset {header.base_offset} are out of order")
        previous = shape.offset_delta


def count_stored(log: PartitionLog, checked: list[tuple[int, BatchHeader]], previous_end_offset: int) -> int:
    """Return how many of the batches the log already has, from an attempt whose response was lost.

    Raises KafkaError if the log holds anything else after `previous_end_offset`, or ends before it.
    """
    count, end_offset = 0, previous_end_offset
    for _, header in checked:
        if header.base_offset >= log.log_end_offset or not _is_stored(log, header):
            break
        count, end_offset = count + 1, header.next_offset
    if count < len(checked) and end_offset != log.log_end_offset:
        raise KafkaError(
            ErrorCode.OFFSET_OUT_OF_RANGE,
            f"the log ends at offset {log.log_end_offset}, but the restore has reached offset {end_offset}: "
            "another client wrote to it, or it lost records",
        )
    return count


def _is_stored(log: PartitionLog, header: BatchHeader) -> bool:
    if header.next_offset <= log.log_start_offset:
        return True
    data = log.read(max(header.base_offset, log.log_start_offset), 1).data
    if not data:
        return False
    stored = batch.parse_header(data)
    return (stored.base_offset, stored.crc) == (header.base_offset, header.crc)
