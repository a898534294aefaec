"""Logs written by earlier releases behave like logs written by this release."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from crc32c import crc32c

from broker.log import names
from broker.log.append.validator import AppendOrigin
from broker.log.catalog.exports import exported_files
from broker.log.cleaner.cleaner import dirty_part_of
from broker.log.cleaner.records import empty_batch
from broker.log.storage.index import TIME_ENTRY
from broker.log.storage.scan import LogCorrupt
from broker.replication.config import ReplicationConfig
from cluster.records import batch
from cluster.records.batch import HEADER_SIZE, parse_header
from cluster.records.record import ControlType, NewRecord, assemble, build_batch
from tests.unit.broker import unprotected
from tests.unit.broker.log.cleaner import compacted
from tests.unit.broker.log.deletions import salvaged
from tests.unit.broker.log.logs import (
    NOW,
    SMALL,
    TOPIC_ID,
    Broker,
    apply_retention,
    at,
    expire_producers,
    idempotent,
    marker,
    plain,
    read_values,
    remove_catalog,
    unavailable,
    write_catalog,
)
from tests.unit.broker.replication.rig import image

HOUR = 3_600_000


def unsaid(data: bytearray, base_offset: int) -> bytearray:
    """Return the batch with max_timestamp -1, as sent by a producer that leaves this field to the broker."""
    return assemble(parse_header(data)._replace(max_timestamp=-1, base_offset=base_offset), data[HEADER_SIZE:])


@pytest.fixture
def broker(tmp_path: Path) -> Broker:
    """Return a log of forty records, one per minute and two per batch. No batch has a max_timestamp."""
    broker = Broker(tmp_path, replace(SMALL, retention_ms=HOUR))
    for offset in range(0, 40, 2):
        records = [NewRecord(None, b"x" * 50, NOW + 60_000 * number) for number in (offset, offset + 1)]
        broker.log.append_as_follower(unsaid(build_batch(records), offset))
    assert len(broker.log.segments) > 3
    return broker


def found_by_time(broker: Broker) -> list[int]:
    found = [broker.log.offset_for_timestamp(NOW + 60_000 * minute - 1) for minute in range(40)]
    return [response.offset if response is not None else -1 for response in found]


def test_every_record_is_found_by_its_time(broker: Broker) -> None:
    assert found_by_time(broker) == list(range(40))
    newest = broker.log.offset_of_max_timestamp()
    assert newest is not None
    assert (newest.offset, newest.timestamp) == (39, NOW + 39 * 60_000)


@pytest.mark.parametrize("entries", [0, 1])
def test_records_are_found_by_time_with_an_incomplete_time_index(broker: Broker, entries: int) -> None:
    """An index with a single entry results if one batch from another producer does have a max_timestamp."""
    broker.stop()
    for path in broker.files(".timeindex"):
        path.write_bytes(path.read_bytes()[: entries * TIME_ENTRY.size])
    broker.start()
    assert found_by_time(broker) == list(range(40))


def test_retention_deletes_batches_without_a_max_timestamp(broker: Broker) -> None:
    assert apply_retention(broker.log, NOW + HOUR, 40) == 0
    assert apply_retention(broker.log, NOW + HOUR + 20 * 60_000, 40) > 0
    assert 10 < broker.log.log_start_offset <= 20


def test_the_producer_of_a_batch_without_a_max_timestamp_does_not_expire_immediately(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.log.append_as_follower(unsaid(idempotent(7, 0, b"x"), 0))
    assert expire_producers(broker.log, NOW, NOW + 1000) == 0
    assert broker.log.append_as_leader(idempotent(7, 0, b"x"), 0, NOW).duplicate


def compacted_earlier(tmp_path: Path) -> Broker:
    """Return a log as an earlier release compacted it, with an empty batch at the end of each segment."""
    broker = Broker(tmp_path, compacted.config())
    for base_offset in (0, 10, 20):
        for offset in (base_offset, base_offset + 9):
            data = compacted.keyed((b"%d" % offset, b"x"))
            batch.stamp(data, offset, 0)
            left = data if offset == base_offset else empty_batch(parse_header(data))
            broker.log.append_as_follower(left)
        broker.log.roll()
    broker.log.append_as_leader(compacted.keyed((b"new", b"x")), 0, NOW)
    broker.log.clean_end_offset = 30
    write_catalog(broker.directory)
    broker.flush()
    return broker


def test_old_empty_batches_are_dropped_even_without_new_records_to_compact(tmp_path: Path) -> None:
    broker = compacted_earlier(tmp_path)
    for stop in (broker.stop, broker.kill):
        stop()
        broker.start()
        assert [header.record_count for header in compacted.headers_of(broker.log)] == [1, 0, 1, 0, 1, 0, 1]
        dirty = dirty_part_of(broker.log, time=at(NOW), high_watermark=31)
        assert dirty is not None
        assert dirty.is_due(compacted.config(min_cleanable_dirty_ratio=1.0))
    state = compacted.final_state(broker.log)
    compacted.clean(broker.log)
    assert [header.record_count for header in compacted.headers_of(broker.log)] == [1, 1, 1, 1]
    assert compacted.final_state(broker.log) == state
    assert broker.log.clean_end_offset == 30
    assert dirty_part_of(broker.log, time=at(NOW), high_watermark=31) is None


def test_an_old_style_swap_file_is_installed_at_startup(tmp_path: Path) -> None:
    """The old file name does not say which segments the file replaces. It replaces those up to its own end offset."""
    broker = compacted_earlier(tmp_path)
    first, second = (path.read_bytes() for path in broker.files(".log")[:2])
    broker.stop(None)
    remove_catalog(tmp_path)
    (broker.folder / "00000000000000000000.log.swap").write_bytes(first + second)
    broker.start()
    assert not broker.files(".swap")
    assert [path.name for path in broker.files(".log")][:2] == [f"{0:020d}.log", f"{20:020d}.log"]
    assert [header.base_offset for header in compacted.headers_of(broker.log)] == [0, 9, 10, 19, 20, 29, 30]


@pytest.mark.parametrize("is_clean", [True, False])
def test_an_earlier_release_without_a_manifest_shows_a_missing_segment_by_its_indexes(tmp_path, is_clean):
    broker = Broker(tmp_path)
    for number in range(20):
        broker.log.append_as_leader(plain(b"%02d" % number * 30), 0, NOW)
    broker.stop(5 if is_clean else None)
    remove_catalog(tmp_path)
    broker.files(".log")[0].unlink()
    assert unavailable(broker.start()) == list(range(int(broker.files(".log")[0].stem)))


def stop_as_release_0_5(broker):
    rows = [[each.base_offset, each.size, each.txn_index.size] for each in broker.log.segments]
    body = b"[1,0]\n" + json.dumps(["orders", 0, TOPIC_ID.hex(), broker.log.log_end_offset, rows]).encode()
    broker.stop()
    remove_catalog(broker.root)
    (broker.root / ".blumfeld-segments").write_bytes(b"%08x\n%s" % (crc32c(body), body))


@pytest.mark.parametrize("content", [b"0\n1\norders 0 90\n", b"0\n1\nord", b""])
def test_a_damaged_start_checkpoint_of_an_earlier_release_neither_deletes_nor_revives_records(tmp_path, content):
    broker = Broker(tmp_path)
    for _ in range(100):
        broker.log.append_as_leader(plain(b"v"), 0, NOW)
    broker.log.increment_log_start_offset(10)
    stop_as_release_0_5(broker)
    (tmp_path / names.LOG_START_CHECKPOINT).write_bytes(content)
    assert (broker.start().entry().claimed_start_offset, len(broker.directory.other_starts)) == (10, 1)


def with_deleted_records(tmp_path, stop):
    """Return a stopped broker whose log has the offsets 10 to 100. After a crash its leader epochs start at 0."""
    broker = Broker(tmp_path)
    for _ in range(100):
        broker.log.append_as_leader(plain(b"v"), 0, NOW)
    broker.stop()
    broker.start().increment_log_start_offset(10)
    broker.log.delete_segments_below_start()
    write_catalog(broker.directory)
    stop(broker)
    return broker


def start_in_role(broker, leader, replicas=(1, 2, 3)):
    """Start twice, as the import must outlast a crash, and return the replica of broker 1."""
    broker.start()
    broker.kill()
    config = ReplicationConfig(min_insync_replicas=1, group_commit=False, replica_lag_time_max_ms=1000)
    partition = unprotected.partition(
        topic="orders", topic_id=TOPIC_ID, partition=0, broker_id=1, log=broker.start(), config=config
    )
    broker.log.files.policy.rescued_bytes_max = 2**20
    partition.on_image(replace(image(leader, 1, isr=replicas), replicas=replicas), 0)
    return partition


@pytest.mark.long
@pytest.mark.parametrize("stop", [Broker.stop, Broker.kill])
@pytest.mark.parametrize("has_epochs", [True, False])
@pytest.mark.parametrize("stored", [5, 10, 90, 900])
def test_an_imported_replica_that_follows_takes_the_start_of_its_leader(tmp_path, stop, has_epochs, stored):
    broker = with_deleted_records(tmp_path, stop)
    remove_catalog(tmp_path)
    (tmp_path / names.LOG_START_CHECKPOINT).write_bytes(b"0\n1\norders 0 %d\n" % stored)
    if not has_epochs:
        (broker.folder / names.LEADER_EPOCH_CHECKPOINT).unlink()
    partition = start_in_role(broker, leader=2)
    partition.append_from_leader(memoryview(b""), 100, 10)
    partition.on_image(image(1, 2), 0)
    assert (broker.log.log_start_offset, len(read_values(broker.log)), unavailable(broker.log)) == (10, 90, [])


@pytest.mark.parametrize(("stop", "stored"), [(Broker.stop, 90), (Broker.kill, 10)])
def test_the_only_replica_keeps_its_start_after_the_loss_of_its_catalog(tmp_path, stop, stored):
    broker = with_deleted_records(tmp_path, stop)
    for name in names.CATALOGS:
        (tmp_path / name).unlink()
    (tmp_path / names.LOG_START_CHECKPOINT).write_bytes(b"0\n1\norders 0 %d\n" % stored)
    assert start_in_role(broker, leader=1, replicas=(1,)).log.log_start_offset == 10


def test_files_that_are_lost_with_the_catalog_neither_raise_the_start_nor_commit_aborted_records(tmp_path):
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(bytes(500)), 0, NOW)
    broker.log.append_as_leader(idempotent(7, 0, b"x", transactional=True), 0, NOW, transaction_verified=True)
    broker.log.append_as_leader(marker(7, ControlType.ABORT), 0, NOW, origin=AppendOrigin.COORDINATOR)
    broker.stop()
    remove_catalog(tmp_path)
    for path in (*broker.folder.glob(f"{0:020}.*"), *broker.files(".txnindex")):
        path.unlink()
    log = broker.start()
    assert (log.log_start_offset, unavailable(log), len(log.aborted_transactions(1, 3))) == (0, [0], 1)


@pytest.mark.parametrize("is_emptied", [False, True])
def test_without_any_record_of_gaps_a_late_gap_is_found_and_an_emptied_file_is_none(tmp_path, is_emptied):
    broker = Broker(tmp_path, compacted.COMPACT)
    for number in range(40):
        key = b"same" if number > 20 and number % 2 else b"%d" % number
        broker.log.append_as_leader(compacted.keyed((key, b"v")), 0, NOW)
    compacted.clean(broker.log)
    before, first_end = compacted.final_state(broker.log), broker.log.segments.first.next_offset
    broker.stop()
    remove_catalog(tmp_path)
    for path in (tmp_path / names.CLEANER_CHECKPOINT, *broker.files(".gapindex")):
        path.unlink()
    if is_emptied:
        broker.files(".log")[0].write_bytes(b"")
        assert unavailable(broker.start()) == list(range(first_end))
    else:
        assert compacted.final_state(broker.start()) == before


@pytest.mark.parametrize("damaged", range(1, 5))
def test_a_lookup_by_time_does_not_pass_a_damaged_batch_of_an_imported_log(tmp_path, damaged):
    broker = Broker(tmp_path, replace(SMALL, index_interval_bytes=1))
    for number in range(6):
        broker.log.append_as_leader(plain(b"v", timestamp=NOW + (number >= damaged)), 0, NOW)
    stop_as_release_0_5(broker)
    (path,) = broker.files(".log")
    content = bytearray(path.read_bytes())
    content[len(content) // 6 * damaged + HEADER_SIZE] ^= 1
    path.write_bytes(content)
    log = broker.start()
    assert unavailable(log) == [damaged]
    with pytest.raises(LogCorrupt):
        log.offset_for_timestamp(NOW + 1)


@pytest.mark.parametrize("is_imported", [False, True])
def test_an_incomplete_write_after_a_gap_around_the_recovery_point_is_no_damage(tmp_path, is_imported):
    broker = Broker(tmp_path, compacted.COMPACT)
    for number in range(5):
        broker.log.append_as_leader(compacted.keyed((b"key", b"v")), 0, NOW)
        if number == 1:
            broker.flush()
            checkpoints = exported_files(broker.directory.catalog.stored)
    broker.log.roll()
    compacted.clean(broker.log)
    broker.log.append_as_leader(compacted.keyed((b"torn", b"v")), 0, NOW)
    broker.kill()
    last = broker.files(".log")[-1]
    last.write_bytes(last.read_bytes()[:23])
    if is_imported:
        for name, content in checkpoints.items():
            (tmp_path / name).write_bytes(content)
        remove_catalog(tmp_path)
    log = broker.start()
    assert (log.damage(), log.log_end_offset, [each.base_offset for each in compacted.headers_of(log)]) == ([], 5, [4])


@pytest.mark.parametrize("stored", [90, 900])
def test_the_records_below_a_corrupt_start_checkpoint_of_the_only_replica_are_rescued(tmp_path, stored):
    broker = with_deleted_records(tmp_path, Broker.kill)
    remove_catalog(tmp_path)
    (tmp_path / names.LOG_START_CHECKPOINT).write_bytes(b"0\n1\norders 0 %d\n" % stored)
    before = read_values(broker.start())
    broker.kill()
    start_in_role(broker, leader=1, replicas=(1,))
    assert broker.log.log_start_offset == stored
    assert len(before) >= 90
    assert salvaged(tmp_path) + read_values(broker.log) == before
