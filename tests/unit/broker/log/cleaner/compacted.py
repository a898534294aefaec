"""Helpers for compaction tests: keyed batches, a synchronous cleaning, and a consumer's view of the result."""

from dataclasses import replace

from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import OffsetMap
from broker.log.config import CleanupPolicy, LogConfig
from broker.log.partition_log import PartitionLog
from broker.log.storage.steps import Step
from cluster.records.batch import NO_PRODUCER_ID, BatchHeader, iterate_batches
from cluster.records.compression import CompressionType
from cluster.records.record import (
    ControlType,
    NewRecord,
    Record,
    build_batch,
    decode_records,
    parse_end_txn_marker,
)
from cluster.seams import Disk
from tests.unit.broker.log.logs import NOW, SMALL, at, read_bytes

COMPACT = replace(
    SMALL,
    cleanup_policy=frozenset({CleanupPolicy.COMPACT}),
    min_cleanable_dirty_ratio=0.0,
    delete_retention_ms=1000,
)


def keyed(
    *pairs: tuple[bytes, bytes | None],
    timestamp: int = NOW,
    codec: CompressionType = CompressionType.NONE,
    producer_id: int = NO_PRODUCER_ID,
    producer_epoch: int = 0,
    sequence: int = -1,
    transactional: bool = False,
) -> bytearray:
    """Return a batch with one record per key and value."""
    return build_batch(
        [NewRecord(key, value, timestamp) for key, value in pairs],
        compression=codec,
        producer_id=producer_id,
        producer_epoch=producer_epoch if producer_id >= 0 else -1,
        base_sequence=sequence,
        transactional=transactional,
    )


def carry_out(disk: Disk, step: Step) -> None:
    """Perform the syncs that a cleaning step requests."""
    if step is None:
        return
    for job in step.jobs:
        job.finish()
    for file in step.files:
        file.sync()
    for path in step.paths:
        file = disk.open(path)
        file.sync()
        file.close()
    for directory in step.directories:
        disk.fsync_dir(directory)


def clean(
    log: PartitionLog, now_ms: int = NOW, *, high_watermark: int | None = None, keys_max: int = 1000
) -> CompactionPass | None:
    """Run a whole cleaning. Return None if there is nothing to compact."""
    end = log.log_end_offset if high_watermark is None else high_watermark
    log.on_high_watermark(end)
    dirty = dirty_part_of(log, time=at(now_ms), high_watermark=end)
    if dirty is None:
        return None
    cleaning = CompactionPass(log, dirty, OffsetMap(keys_max), at(now_ms))
    for step in cleaning.steps():
        carry_out(log.files.disk, step)
    return cleaning


def headers_of(log: PartitionLog) -> list[BatchHeader]:
    return [header for _, header in iterate_batches(read_bytes(log))]


def visible_records(log: PartitionLog) -> list[Record]:
    """Return the records that a read_committed consumer sees, using the log's list of aborted transactions."""
    return visible_in(read_bytes(log), log.aborted_transactions(log.log_start_offset, log.log_end_offset))


def visible_in(data, aborted_transactions):
    """Return the records of `data` that a read_committed consumer keeps. The transactions must be in order."""
    coming = list(aborted_transactions)
    aborted: set[int] = set()
    seen: list[Record] = []
    for position, header in iterate_batches(data):
        while coming and coming[0].first_offset <= header.last_offset:
            aborted.add(coming.pop(0).producer_id)
        records = decode_records(data, header, position)
        if header.is_control:
            marker = parse_end_txn_marker(records) if records else None
            if marker is not None and marker.control_type is ControlType.ABORT:
                aborted.discard(header.producer_id)
        elif not (header.is_transactional and header.producer_id in aborted):
            seen += records
    return seen


def final_state(log: PartitionLog) -> dict[bytes, bytes]:
    """Return the latest value of each key that was not deleted."""
    state: dict[bytes, bytes | None] = {}
    for record in visible_records(log):
        assert record.key is not None
        state[record.key] = record.value
    return {key: value for key, value in state.items() if value is not None}


def config(**changes: object) -> LogConfig:
    return replace(COMPACT, **changes)  # type: ignore[arg-type]
