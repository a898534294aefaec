"""Records leave a log only for a reason whose condition holds, and those without another copy are rescued."""

import asyncio
from dataclasses import replace

import pytest

from broker.clocks import AgreedTime
from broker.log.catalog.entry import Purge, Span
from broker.log.deletion import delete, reasons
from broker.log.deletion.rescue import DIRECTORY
from broker.log.epochs import EpochEnd
from broker.maintenance.deleted_records import DeletedRecords
from broker.maintenance.segment_keeper import SegmentKeeper
from cluster.bucket.manifest import RemoteSegment
from cluster.config.properties import BrokerProperties
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.deletions import salvaged
from tests.unit.broker.log.logs import NOW, ONLY_REPLICA, SMALL, Broker, load_all, open_directory, plain, read_values

VALUES = [b"%02d" % number for number in range(30)]
LATER = AgreedTime(NOW + 2000, NOW + 2000)
REPLICATED = replace(ONLY_REPLICA, replicas=(1, 2))
UPLOADED = [RemoteSegment(first, first + 8, 1, 1, NOW, NOW, f"{first}/") for first in (0, 8)]


def written(root):
    """Return a broker whose log has `VALUES` in segments of eight. The first 20 are committed and synced."""
    broker = Broker(root, replace(SMALL, retention_ms=1000))
    for offset, value in enumerate(VALUES):
        if offset == 20:
            broker.log.on_high_watermark(20)
            broker.flush()
        broker.log.append_as_leader(plain(value), 3, NOW)
    return broker


def watch(files, **settings):
    properties = {f"blumfeld.deleted.records.{name}": str(each) for name, each in settings.items()}
    properties, policy, clock = BrokerProperties.of(properties), files.policy, LoopClock()
    policy.rescued_bytes_max = properties.integer("blumfeld.deleted.records.bytes")
    policy.rescued_ms = properties.integer("blumfeld.deleted.records.ms")
    policy.wall_ms, policy.on_deletion = clock.wall_ms, DeletedRecords(clock).on_deletion
    files.rescue.has_new_files = True
    return SegmentKeeper(files, clock)


def diverge(log, offset):
    delete.from_offset(log, offset, reasons.Diverged(EpochEnd(3, offset)))


@pytest.mark.long
@pytest.mark.parametrize(
    ("reason", "offset"),
    [
        (reasons.Requested(), 20),
        (reasons.Expired(LATER, ONLY_REPLICA, 1), 20),
        (reasons.Expired(LATER._replace(earliest_ms=NOW), ONLY_REPLICA, 1), 0),
        (reasons.Expired(LATER, REPLICATED, 1), 20),
        (reasons.Expired(LATER, REPLICATED, 2), 0),
        (reasons.DeletedByLeader(3), 30),
        (reasons.DeletedByLeader(2), 0),
        (reasons.ConfirmedByFollower(25), 0),
        (reasons.DeletedByReplica(25), 0),
        (reasons.Evicted(UPLOADED, UPLOADED), 16),
        (reasons.Evicted(UPLOADED, UPLOADED[:1]), 8),
        (reasons.Evicted(UPLOADED, UPLOADED[1:]), 0),
        (reasons.ImportedStart(), 0),
    ],
)
def test_the_log_start_moves_only_as_far_as_its_reason_allows(tmp_path, reason, offset):
    log, reports = written(tmp_path).log, []
    log.files.policy.on_deletion = lambda deletion, _: reports.append(deletion)
    with pytest.raises(AssertionError):
        delete.before(log, offset + 1, reason)
    delete.before(log, offset, reason)
    assert (read_values(log), log.high_watermark) == (VALUES[offset:], max(offset, 20))
    report = f"orders-0: offsets 0 to {offset - 1} are deleted from this replica, because {reason.text}"
    assert reports == ([report] if offset else [])


@pytest.mark.parametrize(
    ("operation", "offset", "reason"),
    [
        (delete.from_offset, 24, reasons.Diverged(EpochEnd(3, 25))),
        (delete.from_offset, 29, reasons.CorruptEpoch(3)),
        (delete.from_offset, 19, reasons.CorruptEpoch(2)),
        (delete.all_records, 0, reasons.Diverged(EpochEnd(3, 25))),
        (delete.all_records, 0, reasons.NotComparable(is_tiered=False)),
        (delete.all_records, 0, reasons.MissedPurge(Purge(30, 1))),
        (delete.all_records, 29, reasons.BelowSourceStart()),
        (delete.all_records, 30, reasons.Empty()),
    ],
)
def test_a_truncation_whose_condition_fails_changes_nothing(tmp_path, operation, offset, reason):
    log = written(tmp_path).log
    with pytest.raises(AssertionError):
        operation(log, offset, reason)
    assert read_values(log) == VALUES


@pytest.mark.parametrize(
    ("reason", "base_offset"),
    [(reasons.Compacted(8), 0), (reasons.Repaired([Span(3, 0, 8)]), 0), (reasons.AlreadyDeleted(), 1)],
)
def test_a_replacement_whose_condition_fails_changes_nothing(tmp_path, reason, base_offset):
    log = written(tmp_path).log
    writer = log.stage_segment(base_offset)
    list(writer.finish(8))
    with pytest.raises(AssertionError, match="must not replace"):
        delete.by_replacement(log, [log.segments.first], [writer.segment], reason)
    assert read_values(log) == VALUES


@pytest.mark.parametrize("offset", [0, 8, 13, 29])
@pytest.mark.parametrize("is_compacted", [False, True])
def test_diverged_records_are_rescued_and_can_be_read(tmp_path, caplog, offset, is_compacted):
    async def scene():
        log = written(tmp_path).log
        watch(log.files)
        if is_compacted:
            log.set_clean_end(30)
            delete.all_records(log, 0, reasons.Diverged(EpochEnd(3, offset)))
        else:
            diverge(log, offset)

    run(scene)
    assert salvaged(tmp_path) == VALUES[offset:]
    assert f"from offset {offset} on are rescued for `blumfeld salvage read` in {tmp_path}" in caplog.text


def test_a_start_rescues_the_intact_batches_after_a_corrupt_unsynced_one(tmp_path):
    async def scene():
        broker = written(tmp_path)
        broker.kill()
        file = broker.files(".log")[2]
        file.write_bytes(file.read_bytes().replace(b"\x0421", b"\x04xx"))
        broker.directory = open_directory(tmp_path)
        watch(broker.directory.files)
        load_all(broker.directory, SMALL)
        assert read_values(broker.log) == VALUES[:21]

    run(scene)
    assert salvaged(tmp_path) == VALUES[22:]


@pytest.mark.parametrize(
    ("free_bytes", "kept", "message"),
    [(2**50, 10, "1400 bytes are not: blumfeld.deleted.records.bytes"), (0, 0, "the disk is nearly full")],
)
def test_a_copy_that_does_not_fit_is_named_and_prevents_no_truncation(tmp_path, caplog, free_bytes, kept, message):
    async def scene():
        log = written(tmp_path).log
        watch(log.files, bytes=700)
        log.files.disk.free_bytes = lambda: free_bytes
        diverge(log, 0)
        assert log.log_end_offset == 0

    run(scene)
    assert salvaged(tmp_path) == VALUES[:kept]
    assert message in caplog.text


@pytest.mark.parametrize("is_short_of_space", [False, True])
def test_copies_are_kept_for_a_bounded_size_and_time(tmp_path, is_short_of_space):
    async def scene():
        log = written(tmp_path).log
        task = asyncio.ensure_future(watch(log.files, bytes=300, ms=10_000).run(lambda: False))
        for offset in (28, 26, 24):
            diverge(log, offset)
        (tmp_path / DIRECTORY / "notes").write_text("mine")
        await asyncio.sleep(6)
        assert salvaged(tmp_path) == VALUES[24:28]
        task.cancel()
        task = asyncio.ensure_future(watch(log.files, ms=10_000).run(lambda: is_short_of_space))
        await asyncio.sleep(2)
        assert bool(salvaged(tmp_path)) != is_short_of_space
        await asyncio.sleep(4)
        assert [each.name for each in (tmp_path / DIRECTORY).iterdir()] == ["notes"]
        task.cancel()

    run(scene)


@pytest.mark.parametrize(("offset", "is_normal"), [(25, True), (20, True), (19, False)])
def test_a_divergence_is_called_normal_only_above_the_high_watermark(tmp_path, offset, is_normal):
    log, reports = written(tmp_path).log, []
    log.files.policy.on_deletion = lambda deletion, _: reports.append(deletion)
    delete.from_offset(log, offset, reasons.Diverged(EpochEnd(3, offset)))
    assert ["This is normal" in each for each in reports] == [is_normal]
