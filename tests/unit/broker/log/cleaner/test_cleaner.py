"""Tests for which records compaction keeps and drops. Sources: KIP-58, KIP-98, KIP-354, KIP-534."""

from pathlib import Path

import pytest

from broker.log.append.validator import AppendOrigin
from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import ENTRY_BYTES, OffsetMap
from broker.log.cleaner.records import empty_batch, iterate_keyed
from broker.log.config import CleanupPolicy
from broker.log.storage.scan import LogCorrupt
from broker.log.storage.steps import CHUNK_BYTES, SyncDue
from cluster.errors import KafkaError
from cluster.records import batch
from cluster.records.batch import HEADER_SIZE, parse_header
from cluster.records.compression import CompressionType
from cluster.records.record import ControlType
from tests.unit.broker.log.cleaner.compacted import (
    carry_out,
    clean,
    config,
    final_state,
    headers_of,
    keyed,
    visible_records,
)
from tests.unit.broker.log.logs import (
    NOW,
    Broker,
    apply_retention,
    at,
    marker,
    plain,
    read_bytes,
    records_of,
    write_catalog,
)


@pytest.fixture
def broker(tmp_path: Path) -> Broker:
    return Broker(tmp_path, config())


def write(broker: Broker, *pairs: tuple[bytes, bytes | None], timestamp: int = NOW) -> None:
    broker.log.append_as_leader(keyed(*pairs, timestamp=timestamp), 0, timestamp)


def end_transaction(broker: Broker, producer_id: int, kind: ControlType) -> None:
    broker.log.append_as_leader(marker(producer_id, kind), 0, NOW, origin=AppendOrigin.COORDINATOR)


def offsets(broker: Broker) -> list[int]:
    return [record.offset for record in records_of(read_bytes(broker.log))]


# --- Keys


def test_a_large_batch_keeps_its_place_among_small_ones(tmp_path: Path) -> None:
    broker = Broker(tmp_path, config(segment_bytes=1 << 20))
    pairs = [(b"a", b"1"), (b"b", b"2"), (b"c", b"x" * CHUNK_BYTES), (b"a", b"3")]
    for pair in pairs:
        write(broker, pair)
    broker.log.roll()
    assert clean(broker.log).bytes_after == broker.log.size_bytes
    assert [(record.key, record.value) for record in records_of(read_bytes(broker.log))] == pairs[1:]


def test_the_latest_value_of_each_key_stays_at_its_offset(broker: Broker) -> None:
    write(broker, (b"a", b"1"), (b"b", b"2"), (b"a", b"3"))
    write(broker, (b"c", b"4"), (b"b", b"5"))
    broker.log.roll()
    write(broker, (b"a", b"6"))
    assert clean(broker.log) is not None
    kept = [(record.offset, record.key, record.value) for record in records_of(read_bytes(broker.log))]
    assert kept == [(2, b"a", b"3"), (3, b"c", b"4"), (4, b"b", b"5"), (5, b"a", b"6")]
    assert [(header.base_offset, header.last_offset) for header in headers_of(broker.log)] == [(0, 2), (3, 4), (5, 5)]
    assert broker.log.clean_end_offset == 5


@pytest.mark.parametrize("codec", CompressionType)
def test_a_batch_keeps_its_codec_and_its_producer(broker: Broker, codec: CompressionType) -> None:
    data = keyed((b"a", b"1"), (b"b", b"2"), (b"a", b"3"), codec=codec, producer_id=9, sequence=4)
    broker.log.append_as_leader(data, 7, NOW)
    broker.log.roll()
    clean(broker.log)
    (header,) = headers_of(broker.log)
    assert (header.producer_id, header.producer_epoch, header.base_sequence, header.last_sequence) == (9, 0, 4, 6)
    assert (header.compression, header.record_count, header.leader_epoch) == (codec, 2, 7)
    assert batch.checksum_matches(read_bytes(broker.log), header)


def test_an_emptied_batch_is_dropped_unless_it_is_its_producers_last(broker: Broker) -> None:
    """Some clients get stuck at a batch without records."""
    for sequence in range(3):
        data = keyed((b"k", b"%d" % sequence), producer_id=9, sequence=sequence)
        broker.log.append_as_leader(data, 0, NOW)
    write(broker, (b"k", b"new"))
    write(broker, (b"k", b"newer"), (b"l", b"1"))
    write(broker, (b"l", b"2"))
    broker.log.roll()
    clean(broker.log)
    shapes = [(header.base_offset, header.record_count) for header in headers_of(broker.log)]
    assert shapes == [(2, 0), (4, 1), (6, 1)]
    write(broker, (b"l", b"3"))
    broker.log.roll()
    clean(broker.log)
    assert [(header.base_offset, header.record_count) for header in headers_of(broker.log)] == [(2, 0), (4, 1), (7, 1)]


def test_a_fully_superseded_segment_leaves_no_batches(broker: Broker) -> None:
    for _ in range(60):
        write(broker, (b"k", b"x" * 40))
    segments = len(broker.log.segments)
    clean(broker.log)
    first, *others = headers_of(broker.log)
    assert first.base_offset > 40
    assert all(header.record_count for header in (first, *others))
    assert broker.log.log_start_offset == 0
    assert broker.log.read(0, 1).base_offset == first.base_offset
    write(broker, (b"l", b"x" * 400))
    broker.log.roll()
    clean(broker.log)
    assert len(broker.log.segments) < segments // 2
    expected = headers_of(broker.log)
    for stop in (broker.stop, broker.kill):
        stop()
        broker.start()
        assert broker.log.log_start_offset == 0
        assert broker.log.log_end_offset == 61
        assert headers_of(broker.log) == expected


def write_keyless(broker: Broker) -> None:
    """Write records without keys, as from before the topic was compacted. The next cleaning drops them."""
    broker.set_config(config(cleanup_policy=frozenset({CleanupPolicy.DELETE})))
    broker.log.append_as_leader(plain(b"1", b"2"), 0, NOW)
    broker.set_config(config())


def shapes(broker: Broker) -> list[tuple[int, int, int]]:
    return [(header.base_offset, header.last_offset, header.record_count) for header in headers_of(broker.log)]


def test_an_empty_last_batch_is_kept_until_another_batch_follows(broker: Broker) -> None:
    write_keyless(broker)
    broker.log.roll()
    clean(broker.log)
    assert shapes(broker) == [(0, 1, 0)]
    assert clean(broker.log) is None
    write(broker, (b"l", b"1"))
    assert clean(broker.log) is not None
    assert shapes(broker) == [(2, 2, 1)]
    assert clean(broker.log) is None


def test_a_new_leader_ends_its_log_with_a_batch(broker: Broker) -> None:
    """Followers advance only by the batches that they read, so a new follower would otherwise never reach the log
    end.
    """
    write(broker, (b"k", b"1"))
    write_keyless(broker)
    broker.log.roll()
    write(broker, (b"m", b"1"))
    clean(broker.log)
    assert shapes(broker) == [(0, 0, 1), (3, 3, 1)]
    write_catalog(broker.directory)
    broker.flush()
    assert broker.log.truncate_to(3) == 3
    broker.log.start_epoch(4)
    assert broker.log.log_end_offset == 3
    assert shapes(broker) == [(0, 0, 1), (2, 2, 0)]
    broker.log.append_as_leader(keyed((b"k", b"2")), 4, NOW)
    for stop in (broker.kill, broker.stop):
        stop()
        broker.start()
        assert shapes(broker) == [(0, 0, 1), (2, 2, 0), (3, 3, 1)]
        assert broker.log.latest_epoch == 4
    broker.log.roll()
    broker.log.append_as_leader(keyed((b"m", b"1")), 4, NOW)
    clean(broker.log)
    assert shapes(broker) == [(3, 3, 1), (4, 4, 1)]


def test_a_retry_of_the_last_batch_is_a_duplicate_after_cleaning_and_restart(broker: Broker) -> None:
    """Cleaning must not change the producer state."""
    data = keyed((b"k", b"1"), producer_id=9, sequence=0)
    again = bytearray(data)
    broker.log.append_as_leader(data, 0, NOW)
    write(broker, (b"k", b"2"))
    broker.log.roll()
    clean(broker.log)
    broker.kill()
    log = broker.start()
    assert log.append_as_leader(again, 0, NOW).duplicate


def test_records_without_a_key_are_dropped(broker: Broker) -> None:
    """Such records were written before the topic was compacted."""
    broker.set_config(config(cleanup_policy=frozenset({CleanupPolicy.DELETE})))
    broker.log.append_as_leader(plain(b"1", b"2"), 0, NOW)
    broker.set_config(config())
    write(broker, (b"a", b"3"))
    broker.log.roll()
    clean(broker.log)
    assert offsets(broker) == [2]


def test_segments_are_merged_up_to_the_segment_size(broker: Broker) -> None:
    for number in range(60):
        write(broker, (b"%d" % (number % 20), b"x" * 20))
    broker.log.roll()
    clean(broker.log)
    emptied = len(broker.log.segments)
    write(broker, (b"20", b"1"))
    broker.log.roll()
    state = final_state(broker.log)
    clean(broker.log)
    sizes = [segment.size for segment in list(broker.log.segments)[:-1]]
    assert emptied > len(sizes) > 2
    assert max(sizes) <= broker.config.segment_bytes
    assert final_state(broker.log) == state


def test_keys_beyond_the_offset_maps_capacity_wait_for_the_next_cleaning(broker: Broker) -> None:
    for number in range(40):
        write(broker, (b"%d" % (number % 20), b"%d" % number))
    broker.log.roll()
    ends = []
    for _ in range(4):
        clean(broker.log, keys_max=5)
        ends.append(broker.log.clean_end_offset)
        assert final_state(broker.log) == {b"%d" % (n % 20): b"%d" % n for n in range(20, 40)}
    assert ends == [5, 10, 15, 20]
    for _ in range(4):
        clean(broker.log, keys_max=5)
    assert clean(broker.log, keys_max=5) is None
    assert offsets(broker) == list(range(20, 40))


def test_the_offset_maps_capacity_follows_its_byte_size() -> None:
    latest = OffsetMap.of_size(3 * ENTRY_BYTES)
    for number in range(3):
        assert not latest.full
        batch = keyed((b"%d" % number, b"v"))
        list(latest.put_batch(parse_header(batch), batch[HEADER_SIZE:], 0))
    assert latest.full


# --- Tombstones


def test_a_tombstone_is_dropped_delete_retention_ms_after_its_first_cleaning(broker: Broker) -> None:
    write(broker, (b"a", b"1"), (b"b", b"2"))
    write(broker, (b"a", None))
    broker.log.roll()
    write(broker, (b"c", b"3"))
    broker.log.roll()
    clean(broker.log, NOW)
    tombstone = headers_of(broker.log)[1]
    assert tombstone.has_delete_horizon
    assert tombstone.base_timestamp == NOW + 1000
    assert [(r.offset, r.value, r.timestamp) for r in records_of(read_bytes(broker.log))][1] == (2, None, NOW)
    for now_ms, expected in ((NOW + 999, [1, 2, 3, 4]), (NOW + 1000, [1, 3, 5])):
        write(broker, (b"d", b"%d" % now_ms))
        broker.log.roll()
        clean(broker.log, now_ms)
        assert offsets(broker) == expected
    assert final_state(broker.log) == {b"b": b"2", b"c": b"3", b"d": b"%d" % (NOW + 1000)}


# --- Where cleaning ends


def test_the_active_segment_and_uncommitted_records_are_not_cleaned(broker: Broker) -> None:
    write(broker, (b"a", b"1"))
    broker.log.roll()
    write(broker, (b"a", b"2"))
    broker.log.roll()
    write(broker, (b"a", b"3"))
    assert clean(broker.log, high_watermark=1) is not None
    assert broker.log.clean_end_offset == 1
    assert offsets(broker) == [0, 1, 2]
    clean(broker.log, high_watermark=3)
    assert offsets(broker) == [1, 2]


def test_nothing_above_an_open_transaction_is_touched(broker: Broker) -> None:
    write(broker, (b"a", b"1"))
    broker.log.roll()
    data = keyed((b"a", b"2"), producer_id=9, sequence=0, transactional=True)
    broker.log.append_as_leader(data, 0, NOW, transaction_verified=True)
    broker.log.roll()
    write(broker, (b"a", b"3"))
    broker.log.roll()
    clean(broker.log)
    assert broker.log.clean_end_offset == 1
    assert offsets(broker) == [0, 1, 2]


def test_the_min_compaction_lag_of_records_without_timestamps_counts_from_their_arrival(broker: Broker) -> None:
    broker.set_config(config(min_compaction_lag_ms=1000))
    broker.log.append_as_leader(keyed((b"a", b"1"), (b"a", b"2"), timestamp=batch.NO_TIMESTAMP), 0, NOW)
    broker.log.roll()
    assert clean(broker.log) is None
    broker.log.note_arrivals()
    assert clean(broker.log) is None
    broker.directory.catalog.running_ms = lambda: 1000
    clean(broker.log)
    assert offsets(broker) == [1]


def test_records_younger_than_the_min_compaction_lag_are_not_cleaned(broker: Broker) -> None:
    """KIP-58."""
    broker.set_config(config(min_compaction_lag_ms=1000))
    write(broker, (b"a", b"1"))
    broker.log.roll()
    write(broker, (b"a", b"2"), timestamp=NOW + 500)
    broker.log.roll()
    assert clean(broker.log, NOW + 999) is None
    clean(broker.log, NOW + 1400)
    assert broker.log.clean_end_offset == 1


def test_a_log_is_due_by_dirty_ratio_or_by_age(broker: Broker) -> None:
    """KIP-354: a record older than max.compaction.lag.ms makes the whole log due."""
    write(broker, (b"a", b"1"), (b"b", b"2"), (b"c", b"3"))
    broker.log.roll()
    clean(broker.log)
    write(broker, (b"d", b"1"))
    broker.log.roll()
    dirty = dirty_part_of(broker.log, time=at(NOW + 600), high_watermark=4)
    assert dirty is not None
    assert 0.3 < dirty.ratio < 0.5
    assert dirty.is_due(config(min_cleanable_dirty_ratio=0.3))
    assert not dirty.is_due(config(min_cleanable_dirty_ratio=0.5))
    late = config(min_cleanable_dirty_ratio=0.5, max_compaction_lag_ms=500)
    broker.set_config(late)
    dirty = dirty_part_of(broker.log, time=at(NOW + 600), high_watermark=4)
    assert dirty is not None
    assert dirty.is_due(late)


def test_a_segment_rolls_in_time_for_the_max_compaction_lag(broker: Broker) -> None:
    broker.set_config(config(max_compaction_lag_ms=500))
    write(broker, (b"a", b"1"))
    write(broker, (b"a", b"2"), timestamp=NOW + 400)
    assert len(broker.log.segments) == 1
    write(broker, (b"a", b"3"), timestamp=NOW + 501)
    assert len(broker.log.segments) == 2


# --- Transactions


def transaction(broker: Broker, kind: ControlType, sequence: int, *pairs: tuple[bytes, bytes | None]) -> None:
    data = keyed(*pairs, producer_id=9, sequence=sequence, transactional=True)
    broker.log.append_as_leader(data, 0, NOW, transaction_verified=True)
    end_transaction(broker, 9, kind)


def test_aborted_records_are_dropped_and_do_not_supersede_older_values(broker: Broker) -> None:
    write(broker, (b"a", b"1"))
    transaction(broker, ControlType.ABORT, 0, (b"a", b"aborted"))
    transaction(broker, ControlType.COMMIT, 1, (b"b", b"2"))
    broker.log.roll()
    clean(broker.log)
    assert final_state(broker.log) == {b"a": b"1", b"b": b"2"}
    assert [record.value for record in visible_records(broker.log)] == [b"1", b"2"]
    assert 1 not in offsets(broker)


def test_a_marker_stays_until_its_batches_are_gone_and_then_for_delete_retention_ms(broker: Broker) -> None:
    """KIP-534."""
    transaction(broker, ControlType.COMMIT, 0, (b"a", b"1"))
    broker.log.roll()
    clean(broker.log)
    assert offsets(broker) == [0, 1]
    broker.log.append_as_leader(keyed((b"a", b"2"), producer_id=9, sequence=1), 0, NOW)
    broker.log.roll()
    clean(broker.log)
    # The marker's batch is gone. The next cleaning sets the delete horizon, and a later cleaning drops the marker.
    assert offsets(broker) == [1, 2]
    for now_ms, kept in ((NOW + 10, [1, 3]), (NOW + 1009, [1, 4]), (NOW + 1010, [5])):
        write(broker, (b"a", b"3"))
        broker.log.roll()
        clean(broker.log, now_ms)
        assert offsets(broker) == kept


def test_an_aborted_transaction_is_listed_while_any_of_its_batches_remains(broker: Broker) -> None:
    transaction(broker, ControlType.ABORT, 0, (b"a", b"1"))
    broker.log.roll()
    write(broker, (b"b", b"1"))
    broker.log.roll()
    clean(broker.log)
    # The last batch of its producer stays, without its records.
    assert [(header.base_offset, header.record_count) for header in headers_of(broker.log)] == [(0, 0), (1, 1), (2, 1)]
    assert [each.first_offset for each in broker.log.aborted_transactions(0, 3)] == [0]
    assert not broker.log.producers.is_in_transaction(9, 0)
    broker.kill()
    log = broker.start()
    assert not log.producers.is_in_transaction(9, 0)


# --- Concurrent operations


def test_a_cleaning_yields_often_and_requests_the_syncs_that_it_needs(broker: Broker) -> None:
    broker.set_config(config(segment_bytes=1 << 20))
    broker.log.append_as_leader(keyed(*((b"%d" % n, b"v") for n in range(5000))), 0, NOW)
    broker.log.roll()
    broker.log.on_high_watermark(5000)
    dirty = dirty_part_of(broker.log, time=at(NOW), high_watermark=5000)
    assert dirty is not None
    cleaning = CompactionPass(broker.log, dirty, OffsetMap(10_000), at(NOW))
    steps = []
    for step in cleaning.steps():
        carry_out(broker.log.files.disk, step)
        steps.append(step)
    assert steps.count(None) >= 2 * 5000 // 256
    syncs = [step for step in steps if isinstance(step, SyncDue) and (step.files or step.directories)]
    assert [(len(step.files), len(step.paths), step.directories) for step in syncs] == [(1, 2, (broker.log.directory,))]
    assert cleaning.completed


@pytest.mark.long
@pytest.mark.parametrize("after", range(12))
def test_a_truncation_stops_a_cleaning_at_any_step_and_nothing_comes_back(broker: Broker, after: int) -> None:
    for number in range(30):
        write(broker, (b"%d" % (number % 3), b"%d" % number))
    broker.flush()
    broker.log.on_high_watermark(30)
    dirty = dirty_part_of(broker.log, time=at(NOW), high_watermark=30)
    assert dirty is not None
    cleaning = CompactionPass(broker.log, dirty, OffsetMap(100), at(NOW))
    for number, step in enumerate(cleaning.steps()):
        if number == after:
            broker.log.truncate_to(7)
        carry_out(broker.log.files.disk, step)
    assert not cleaning.completed
    end = broker.log.log_end_offset
    assert end <= 7
    before = read_bytes(broker.log)
    broker.kill()
    log = broker.start()
    assert log.log_end_offset == end
    assert read_bytes(log) == before
    assert not list(broker.folder.glob("*.swap")) + list(broker.folder.glob("*.cleaned"))


def test_reads_work_between_all_cleaning_steps(broker: Broker) -> None:
    for number in range(30):
        write(broker, (b"%d" % (number % 3), b"%d" % number))
    broker.log.on_high_watermark(30)
    dirty = dirty_part_of(broker.log, time=at(NOW), high_watermark=30)
    assert dirty is not None
    state = final_state(broker.log)
    for step in CompactionPass(broker.log, dirty, OffsetMap(100), at(NOW)).steps():
        assert final_state(broker.log) == state
        carry_out(broker.log.files.disk, step)
        assert final_state(broker.log) == state
    for offset in range(30):
        assert broker.log.read(offset, 1).next_offset > offset


def test_corrupt_data_is_never_copied(broker: Broker) -> None:
    write(broker, (b"a", b"11111111"))
    broker.log.roll()
    path = broker.files(".log")[0]
    data = bytearray(path.read_bytes())
    data[-5] ^= 1
    path.write_bytes(data)
    with pytest.raises(LogCorrupt):
        clean(broker.log)


def test_compaction_and_retention_work_on_one_log(tmp_path: Path) -> None:
    both = config(cleanup_policy=frozenset(CleanupPolicy), retention_ms=1000)
    broker = Broker(tmp_path, both)
    for number in range(30):
        write(broker, (b"%d" % (number % 10), b"%d" % number), timestamp=NOW + 100 * number)
    clean(broker.log)
    assert apply_retention(broker.log, NOW + 3000, 30) > 0
    assert final_state(broker.log)[b"9"] == b"29"
    broker.kill()
    broker.start()
    assert final_state(broker.log)[b"9"] == b"29"


def test_a_cleaned_log_is_intact_after_any_kind_of_stop(broker: Broker) -> None:
    for number in range(30):
        write(broker, (b"%d" % (number % 4), b"%d" % number))
    clean(broker.log)
    write_catalog(broker.directory)
    before = read_bytes(broker.log)
    end = broker.log.clean_end_offset
    broker.kill()
    broker.start()
    assert (read_bytes(broker.log), broker.log.clean_end_offset) == (before, end)
    broker.stop()
    # Topic configs are unknown while logs are loaded, so the directory itself records how far a log was compacted.
    broker.config = config(cleanup_policy=frozenset({CleanupPolicy.DELETE}))
    broker.start()
    assert read_bytes(broker.log) == before
    (checkpoint,) = broker.root.glob("cleaner-offset-checkpoint")
    assert checkpoint.read_text() == f"0\n1\norders 0 {end}\n"


@pytest.mark.parametrize(
    "payload", [b"", b"\x01", b"\x50aaaaaaaaaaaaa", bytes(14), b"\x0e\x00\x00\x00\x40\x00\x00\x00"]
)
def test_malformed_records_are_rejected(payload: bytes) -> None:
    with pytest.raises(KafkaError):
        list(iterate_keyed(payload, 1))


def test_an_expired_marker_is_kept_while_it_is_its_producers_last_batch(broker: Broker) -> None:
    """With transaction version 2 this applies to every marker, because its epoch is higher than the data's epoch."""
    broker.log.append_as_leader(
        keyed((b"a", b"1"), producer_id=9, sequence=0, transactional=True), 0, NOW, transaction_verified=True
    )
    broker.log.append_as_leader(marker(9, ControlType.COMMIT, epoch=1), 0, NOW, origin=AppendOrigin.COORDINATOR)
    for now_ms in (NOW, NOW + 10, NOW + 2000, NOW + 4000):
        write(broker, (b"a", b"2"))
        broker.log.roll()
        clean(broker.log, now_ms)
    header = headers_of(broker.log)[0]
    assert (header.is_control, header.producer_epoch) == (True, 1)
    broker.kill()
    for snapshot in broker.files(".snapshot"):
        snapshot.unlink()
    entry = broker.start().producers.entries[9]
    assert (entry.epoch, entry.coordinator_epoch) == (1, 1)
    broker.log.append_as_leader(marker(9, ControlType.COMMIT, epoch=2), 0, NOW, origin=AppendOrigin.COORDINATOR)
    write(broker, (b"a", b"2"))
    broker.log.roll()
    clean(broker.log, NOW + 4000)
    assert [each.producer_epoch for each in headers_of(broker.log) if each.is_control] == [2]


def test_a_marker_emptied_by_kafkas_compaction_ends_no_transaction(broker: Broker) -> None:
    full = marker(9, ControlType.COMMIT, epoch=1)
    broker.log.append_as_follower(empty_batch(batch.parse_header(full)._replace(leader_epoch=0)))
    broker.kill()
    assert broker.start().log_end_offset == 1


def test_a_segment_that_ends_in_a_gap_is_clean_after_one_pass(broker: Broker) -> None:
    write(broker, (b"a", b"1"))
    broker.log.roll(5)
    write(broker, (b"b", b"2"))
    clean(broker.log)
    assert dirty_part_of(broker.log, time=at(NOW), high_watermark=6) is None


def test_the_largest_delete_retention_keeps_a_tombstone_and_its_timestamp(broker: Broker) -> None:
    broker.set_config(config(delete_retention_ms=2**63 - 1))
    for years in range(2):
        write(broker, (b"%d" % years, None))
        broker.log.roll()
        clean(broker.log, NOW + years * 10**11)
    assert [(each.key, each.timestamp) for each in visible_records(broker.log)] == [(b"0", NOW), (b"1", NOW)]
