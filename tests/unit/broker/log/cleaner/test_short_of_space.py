"""Compaction on a disk that is short of space: it ends within a segment, and leaves the segments that do not fit."""

import random

import pytest

from broker.log.append.validator import AppendOrigin
from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import OffsetMap
from cluster.records.record import ControlType
from tests.unit.broker.log.cleaner.compacted import carry_out, config, final_state, keyed, visible_records
from tests.unit.broker.log.logs import NOW, Broker, at, marker


def write_randomly(log, rng):
    """Write values and tombstones of few keys, some in transactions of two producers."""
    sequences, is_open = {1: 0, 2: 0}, set()
    for number in range(80):
        pair, producer = (b"%d" % rng.randrange(12), rng.choice((None, b"%d" % number))), rng.choice((0, 1, 2))
        if not producer:
            log.append_as_leader(keyed(pair), 0, NOW)
        elif producer in is_open and rng.random() < 0.5:
            is_open.remove(producer)
            outcome = rng.choice((ControlType.COMMIT, ControlType.ABORT))
            log.append_as_leader(marker(producer, outcome), 0, NOW, origin=AppendOrigin.COORDINATOR)
        else:
            batch = keyed(pair, producer_id=producer, sequence=sequences[producer], transactional=True)
            log.append_as_leader(batch, 0, NOW, transaction_verified=True)
            sequences[producer] += 1
            is_open.add(producer)
    log.roll()


def compact(log, now_ms, space_bytes):
    if dirty := dirty_part_of(log, time=at(now_ms), high_watermark=log.high_watermark, within_segments=True):
        cleaning = CompactionPass(log, dirty, OffsetMap(100), at(now_ms), space_bytes=space_bytes)
        for step in cleaning.steps():
            carry_out(log.files.disk, step)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(30))
def test_no_pass_changes_the_latest_values_or_the_records_that_are_not_stable(tmp_path, seed):
    rng = random.Random(seed)
    log = Broker(tmp_path, config(segment_bytes=rng.choice((800, 3000, 10**6)))).log
    write_randomly(log, rng)
    state, size = final_state(log), log.size_bytes
    for turn, high_watermark in enumerate(sorted(rng.sample(range(log.log_end_offset + 1), 5))):
        log.on_high_watermark(high_watermark)
        stable_offset = log.last_stable_offset(high_watermark)
        tail = [each for each in visible_records(log) if each.offset >= stable_offset]
        compact(log, NOW + 2000 * turn, rng.choice((200, 500, 10**6)))
        assert final_state(log) == state
        assert [each for each in visible_records(log) if each.offset >= stable_offset] == tail
        assert log.clean_end_offset <= stable_offset
    log.on_high_watermark(log.log_end_offset)
    compact(log, NOW + 20_000, 10**6)
    assert (final_state(log), log.size_bytes < size) == (state, True)


def test_a_tombstone_stays_while_a_segment_that_does_not_fit_has_its_value(tmp_path):
    log = Broker(tmp_path, config(segment_bytes=10**6)).log
    log.append_as_leader(keyed((b"large", bytes(1000)), (b"deleted", b"value")), 0, NOW)
    log.roll()
    log.append_as_leader(keyed((b"deleted", None)), 0, NOW)
    log.append_as_leader(keyed((b"last", b"value")), 0, NOW)
    log.roll()
    log.on_high_watermark(log.log_end_offset)
    for now_ms in (NOW, NOW + 5000):
        compact(log, now_ms, 500)
    assert (b"deleted" in final_state(log), log.clean_end_offset) == (False, 0)


def test_a_segment_that_does_not_fit_and_has_no_garbage_counts_as_compacted(tmp_path):
    log = Broker(tmp_path, config(segment_bytes=10**6)).log
    for pair in ((b"large", bytes(1000)), (b"deleted", None), (b"last", b"value")):
        log.append_as_leader(keyed(pair), 0, NOW)
        log.roll()
    log.on_high_watermark(log.log_end_offset)
    compact(log, NOW, 500)
    assert log.clean_end_offset == log.log_end_offset


@pytest.mark.long
def test_small_segments_that_grow_by_their_delete_horizon_are_not_merged_beyond_the_space(tmp_path):
    """A split would not help, because each of the segments is small."""
    log = Broker(tmp_path, config(segment_bytes=10**6, delete_retention_ms=10**8)).log
    for number in range(10, 50):
        log.append_as_leader(keyed(*[(b"%d %d" % (number, each), None) for each in range(10)]), 0, NOW)
        log.roll()
    log.on_high_watermark(log.log_end_offset)
    for now_ms in (NOW, NOW, NOW, NOW + 2 * 10**8):
        log.set_clean_end(0)
        dirty = dirty_part_of(log, time=at(now_ms), high_watermark=log.high_watermark)
        for step in CompactionPass(log, dirty, OffsetMap(1000), at(now_ms), space_bytes=2000).steps():
            carry_out(log.files.disk, step)
    assert visible_records(log) == []


def test_the_tombstone_before_an_open_transaction_stays_so_that_readers_reach_the_last_stable_offset(tmp_path):
    log = Broker(tmp_path, config(segment_bytes=10**6)).log
    log.append_as_leader(keyed((b"deleted", None)), 0, NOW)
    log.roll()
    batch = keyed((b"open", b"value"), producer_id=1, sequence=0, transactional=True)
    log.append_as_leader(batch, 0, NOW, transaction_verified=True)
    log.on_high_watermark(log.log_end_offset)
    for now_ms in (NOW, NOW + 5000):
        log.set_clean_end(0)
        compact(log, now_ms, 10**6)
    assert log.read(0, 1000, log.last_stable_offset(log.high_watermark)).next_offset == 1


def test_the_delete_horizon_of_a_tombstone_begins_only_once_its_value_is_gone(tmp_path):
    """A consumer that has just read the value must still find the tombstone."""
    log = Broker(tmp_path, config(segment_bytes=10**6)).log
    log.append_as_leader(keyed((b"large", bytes(1000)), (b"deleted", b"value")), 0, NOW)
    log.roll()
    log.append_as_leader(keyed((b"deleted", None)), 0, NOW)
    log.append_as_leader(keyed((b"last", b"value")), 0, NOW)
    log.roll()
    log.on_high_watermark(log.log_end_offset)
    compact(log, NOW, 500)
    compact(log, NOW + 5000, 10**6)
    assert [each.value for each in visible_records(log) if each.key == b"deleted"] == [None]


def begin(log, producer_id, *pairs):
    batch = keyed(*pairs, producer_id=producer_id, sequence=0, transactional=True)
    log.append_as_leader(batch, 0, NOW, transaction_verified=True)


def assert_one_pass_is_enough(log):
    """Otherwise the log is written anew every second, and no log with fewer dirty bytes gets its turn."""
    compact(log, NOW, 10**6)
    assert dirty_part_of(log, time=at(NOW), high_watermark=log.high_watermark, within_segments=True) is None


def test_a_pass_ends_at_the_last_stable_offset_also_after_a_gap(tmp_path):
    log = Broker(tmp_path, config(segment_bytes=10**6)).log
    begin(log, 1, (b"a", b"aborted"))
    log.append_as_leader(keyed((b"a", b"aborted"), producer_id=1, sequence=1, transactional=True), 0, NOW)
    begin(log, 2, (b"b", b"open"))
    log.append_as_leader(keyed((b"a", b"aborted"), producer_id=1, sequence=2, transactional=True), 0, NOW)
    log.append_as_leader(marker(1, ControlType.ABORT), 0, NOW, origin=AppendOrigin.COORDINATOR)
    log.roll()
    log.on_high_watermark(log.log_end_offset)
    compact(log, NOW, 10**6)
    # As after a repair, or in a log that was fetched from a compacted one.
    log.set_clean_end(0)
    assert_one_pass_is_enough(log)


@pytest.mark.parametrize("batches_before", [0, 1])
def test_a_log_that_starts_inside_a_batch_of_an_open_transaction_has_no_stable_part(tmp_path, batches_before):
    log = Broker(tmp_path, config(segment_bytes=10**6)).log
    for _ in range(batches_before):
        log.append_as_leader(keyed((b"a", b"deleted")), 0, NOW)
    begin(log, 1, (b"b", b"deleted"), (b"c", b"open"))
    log.roll()
    log.on_high_watermark(log.log_end_offset)
    log.increment_log_start_offset(batches_before + 1)
    assert_one_pass_is_enough(log)


def test_the_empty_batch_before_an_open_transaction_causes_no_further_pass(tmp_path):
    log = Broker(tmp_path, config(segment_bytes=10**6)).log
    log.append_as_leader(keyed((b"deleted", None)), 0, NOW)
    log.roll()
    log.on_high_watermark(log.log_end_offset)
    for now_ms in (NOW, NOW + 5000):
        log.set_clean_end(0)
        compact(log, now_ms, 10**6)
    assert log.segments.first.last_batch.record_count == 0
    begin(log, 1, (b"a", b"open"))
    log.on_high_watermark(log.log_end_offset)
    assert_one_pass_is_enough(log)


@pytest.mark.parametrize(("garbage", "space_bytes"), [("old values", 8000), ("aborted", 14_500)])
def test_the_indexes_of_small_batches_count_towards_the_space_of_a_pass(tmp_path, garbage, space_bytes):
    log = Broker(tmp_path, config(segment_bytes=10**6)).log
    for number in range(100):
        if garbage == "aborted":
            begin(log, number + 1, (b"a", b"aborted"))
            log.append_as_leader(marker(number + 1, ControlType.ABORT), 0, NOW, origin=AppendOrigin.COORDINATOR)
        else:
            log.append_as_leader(keyed((b"%d" % number, b"live")), 0, NOW)
            log.append_as_leader(keyed((b"old", b"value")), 0, NOW)
    log.roll()
    log.on_high_watermark(log.log_end_offset)

    def used_bytes():
        log.files.settle(log.directory)
        return sum(each.stat().st_size for each in tmp_path.rglob("*") if each.is_file())

    before = used_bytes()
    dirty = dirty_part_of(log, time=at(NOW), high_watermark=log.high_watermark)
    cleaning = CompactionPass(log, dirty, OffsetMap(1000), at(NOW), space_bytes=space_bytes)
    for step in cleaning.steps():
        carry_out(log.files.disk, step)
        assert used_bytes() - before <= space_bytes
    assert list(cleaning.too_large) == [log.segments.first]
