"""Deleted records stay in the first segment, where damage is never repaired. No answer may depend on them."""

from contextlib import suppress
from itertools import product

import pytest

from broker.log import names
from broker.log.config import LogConfig
from broker.log.storage.damage import locate_damage
from broker.log.storage.scan import LogCorrupt
from broker.replication import imported_start
from cluster.records.batch import iterate_batches
from cluster.records.record import NewRecord, build_batch
from tests.unit.broker.log.logs import NOW, Broker, apply_retention, plain, read_bytes, remove_catalog

#: The positions in a batch of its magic, and of a byte that only the checksum covers.
MAGIC, RECORD = 16, 63


def written(root, *segments):
    """Return a broker whose log has a batch for each timestamp of each segment."""
    broker = Broker(root, LogConfig())
    for timestamps in segments:
        broker.log.roll()
        for timestamp in timestamps:
            broker.log.append_as_leader(plain(b"value", timestamp=NOW + timestamp), 0, NOW)
    broker.flush()
    return broker


def flip(broker, offset, within):
    file = broker.files(".log")[0]
    content = bytearray(file.read_bytes())
    (position,) = [at for at, header in iterate_batches(content) if header.base_offset == offset]
    content[position + within] ^= 1
    file.write_bytes(content)


@pytest.mark.parametrize("within", [MAGIC, RECORD])
@pytest.mark.parametrize("corrupt_offset", [0, 1, 2])
def test_the_largest_timestamp_is_found_after_a_corrupt_deleted_batch(tmp_path, corrupt_offset, within):
    broker = written(tmp_path, (1, 9, 2, 3, 5, 4))
    log = broker.log
    log.increment_log_start_offset(3)
    flip(broker, corrupt_offset, within)
    with suppress(LogCorrupt):
        log.offset_of_max_timestamp()
    list(locate_damage(log.segments.first, log.epochs))
    assert log.damage() == []
    assert log.offset_of_max_timestamp()[:2] == (4, NOW + 5)


@pytest.mark.long
@pytest.mark.parametrize("has_two_segments", [False, True])
def test_the_largest_timestamp_is_that_of_the_first_such_record_that_is_not_deleted(tmp_path, has_two_segments):
    log = Broker(tmp_path, LogConfig()).log
    for times in product(range(3), repeat=4):
        log.truncate_fully_and_start_at(0)
        for pair in (times[:2], times[2:]):
            log.append_as_leader(build_batch([NewRecord(None, b"v", NOW + time) for time in pair]), 0, NOW)
            if has_two_segments:
                log.roll()
        for start in range(4):
            log.increment_log_start_offset(start)
            largest = max(times[start:])
            assert log.offset_of_max_timestamp()[:2] == (times.index(largest, start), NOW + largest), (times, start)


def test_a_deleted_record_does_not_hide_the_largest_timestamp_of_a_third_segment(tmp_path):
    log = written(tmp_path, (9, 1), (2,), (5,)).log
    log.increment_log_start_offset(1)
    assert log.offset_of_max_timestamp()[:2] == (3, NOW + 5)


@pytest.mark.parametrize("corrupt_offset", [0, 1])
def test_an_import_finds_the_leader_epochs_after_a_corrupt_deleted_batch(tmp_path, corrupt_offset):
    """With a wrong epoch, the intact batches would count as corrupt, and no other replica's copy would fit."""
    broker = Broker(tmp_path, LogConfig())
    for epoch in (0, 0, 0, 1, 1, 2):
        broker.log.append_as_leader(plain(b"value"), epoch, NOW)
    broker.log.increment_log_start_offset(2)
    expected = read_bytes(broker.log)
    broker.stop()
    flip(broker, corrupt_offset, MAGIC)
    remove_catalog(tmp_path)
    (broker.folder / names.LEADER_EPOCH_CHECKPOINT).unlink()
    log = broker.start()
    imported_start.trust(log)
    list(locate_damage(log.segments.first, log.epochs))
    assert log.epochs.entries == [(0, 2), (1, 3), (2, 5)]
    assert read_bytes(log) == expected


@pytest.mark.parametrize("holes", [[1], [1, 3]])
def test_a_segment_of_which_compaction_left_only_holes_does_not_hold_up_retention(tmp_path, holes):
    log = written(tmp_path, range(6), (6,)).log
    log.increment_log_start_offset(5)
    writer = log.stage_segment(0)
    for offset in holes:
        writer.add_hole(offset, offset + 1)
    list(writer.finish(6))
    log.replace_segments([log.segments.first], [writer.segment]).finish()
    log.update_config(LogConfig(retention_ms=1000))
    apply_retention(log, NOW + 2000, log.log_end_offset)
    assert log.log_start_offset == 7
