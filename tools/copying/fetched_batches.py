"""Checks the batches of a fetch before a backup or a mirror copies them. No I/O."""

from collections.abc import Iterator
from typing import Final

from client.errors import failure
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.batch import LOG_OVERHEAD, MAGIC, BatchHeader, checksum_matches, iterate_batches
from cluster.records.record import trim_batch
from cluster.seams import Buffer
from cluster.wire.messages.fetch import PartitionData
from tools.copying.errors import BackupError

#: The position of the format's number in a batch of any format.
_MAGIC_AT: Final = 16


def has_diverged(data: PartitionData) -> bool:
    """Return whether the log lacks the batch whose leader epoch the fetch has named."""
    return data.diverging_epoch is not None and data.diverging_epoch.end_offset >= 0


def whole_batches(key: TopicPartition, data: PartitionData) -> Buffer:
    """Drop the partial batch with which Kafka may end a response. Raises BackupError for old record formats."""
    records, end = data.records or b"", 0
    assert isinstance(records, bytes | bytearray | memoryview), "decoded records are one buffer"
    while end + _MAGIC_AT < len(records):
        if records[end + _MAGIC_AT] < MAGIC:
            raise BackupError(
                f"{key.topic}/{key.partition} has records of format {records[end + _MAGIC_AT]}, from "
                "before Kafka 0.11 -> delete those records, or wait until retention deletes them"
            )
        size = LOG_OVERHEAD + int.from_bytes(records[end + 8 : end + LOG_OVERHEAD], "big")
        if end + size > len(records):
            break
        end += size
    return memoryview(records)[:end]


def checked_batches(
    key: TopicPartition, records: Buffer, offset: int, end_offset: int, *, may_begin_earlier: bool
) -> Iterator[tuple[BatchHeader, bool]]:
    """Yield each batch below `end_offset` of a fetch at `offset`, and whether records are missing before or in it.

    With `may_begin_earlier`, `offset` may lie within the first batch. Raises KafkaError for a damaged batch.
    """
    for position, header in iterate_batches(records):
        if header.base_offset >= end_offset:
            return
        is_in_order = header.base_offset >= offset or (may_begin_earlier and position == 0)
        if not (checksum_matches(records, header, position) and is_in_order and header.last_offset >= offset):
            detail = f"the batch at offset {header.base_offset} is corrupt"
            raise failure(ErrorCode.CORRUPT_MESSAGE, f"{key.topic}/{key.partition}", detail)
        yield header, header.base_offset > offset or header.record_count <= header.last_offset_delta
        offset = header.next_offset


def from_offset(data: bytes, position: int, header: BatchHeader, start_offset: int) -> Buffer:
    """Return the batches from `position` on, without the records below `start_offset`.

    Every replica's first segment then begins at the log start offset, which no crash can move back.
    """
    if header.base_offset >= start_offset:
        return memoryview(data)[position:]
    return trim_batch(data, header, position, start_offset) + data[position + header.size :]
