"""After any stop, a log recovers to a prefix that includes all synced offsets. Damaged ones are unavailable."""

import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from broker.log.append.validator import AppendOrigin
from broker.log.config import LogConfig
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.producers.state import WINDOW
from broker.log.storage.scan import LogCorrupt
from cluster.records.batch import iterate_batches
from cluster.records.record import ControlType, Record
from tests.sim.simulator.disk import SECTOR, Inode, Medium, SimDisk
from tests.unit.broker.log.logs import (
    CLUSTER,
    DIRECTORY_ID,
    NOW,
    PARTITION,
    SMALL,
    TOPIC_ID,
    Broker,
    assert_derived_state_matches_a_rebuild,
    damaged_logs,
    idempotent,
    load_all,
    marker,
    plain,
    read_bytes,
    read_values,
    records_of,
    unavailable,
    write_catalog,
)
from tests.unit.broker.unprotected import open_log_dir

TINY = LogConfig(segment_bytes=300, index_interval_bytes=100)


def three_segments(root: Path) -> Broker:
    """Return a log of three segments with ten batches in two epochs, some from an idempotent producer."""
    broker = Broker(root, TINY)
    for number in range(10):
        data = plain(b"v%d" % number, timestamp=NOW + number)
        if number % 3 == 0:
            data = idempotent(7, number // 3, b"v%d" % number, timestamp=NOW + number)
        broker.log.append_as_leader(data, 1 if number < 4 else 2, NOW)
    assert len(broker.log.segments) >= 3
    return broker


class Damaged:
    """Copies of a stopped broker's directory, each damaged in its own way and started again."""

    def __init__(self, broker: Broker, scratch: Path) -> None:
        self.broker = broker
        self.scratch = scratch

    def start(self, damage: Callable[[Path], None]) -> Broker:
        """Start a damaged copy, which the caller must kill."""
        target = self.scratch / "copy"
        if target.exists():
            shutil.rmtree(target)
        shutil.copytree(self.broker.root, target)
        damage(target / str(PARTITION))
        copy = object.__new__(Broker)
        copy.root, copy.config = target, self.broker.config
        copy.start()
        return copy


def is_prefix(records: list[Record], all_records: list[Record]) -> bool:
    return records == all_records[: len(records)]


@pytest.mark.long
def test_a_log_torn_above_the_recovery_point_recovers_the_longest_valid_prefix(tmp_path: Path) -> None:
    broker = three_segments(tmp_path / "log")
    whole = read_bytes(broker.log)
    records = records_of(whole)
    ends = [position + header.size for position, header in iterate_batches(whole)]
    broker.kill()
    damaged = Damaged(broker, tmp_path)
    sizes = [path.stat().st_size for path in broker.files(".log")]
    names = [path.name for path in broker.files(".log")]
    for cut in range(sum(sizes)):

        def cut_at(folder: Path, cut: int = cut) -> None:
            before = 0
            for name, size in zip(names, sizes, strict=True):
                if cut <= before:
                    (folder / name).unlink()
                elif cut < before + size:
                    with (folder / name).open("r+b") as file:
                        file.truncate(cut - before)
                before += size

        copy = damaged.start(cut_at)
        survivors = sum(end <= cut for end in ends)
        assert records_of(read_bytes(copy.log)) == records[:survivors], cut
        if cut % 7 == 0:
            assert_derived_state_matches_a_rebuild(copy)
        assert copy.log.append_as_leader(plain(b"next"), 3, NOW).base_offset == survivors
        copy.kill()


@pytest.mark.long
def test_a_log_that_lost_a_byte_below_the_recovery_point_keeps_its_end(tmp_path: Path) -> None:
    broker = three_segments(tmp_path / "log")
    broker.flush()
    broker.kill()
    damaged = Damaged(broker, tmp_path)
    last = broker.files(".log")[-1].name
    for cut in range(broker.files(".log")[-1].stat().st_size):

        def cut_at(folder: Path, cut: int = cut) -> None:
            with (folder / last).open("r+b") as file:
                file.truncate(cut)

        copy = damaged.start(cut_at)
        assert (copy.log.log_end_offset, unavailable(copy.log)[-1]) == (10, 9)
        copy.kill()


def flip(name: str, position: int, mask: int) -> Callable[[Path], None]:
    def damage(directory: Path) -> None:
        with (directory / name).open("r+b") as file:
            file.seek(position)
            byte = file.read(1)[0]
            file.seek(position)
            file.write(bytes((byte ^ mask,)))

    return damage


@pytest.mark.long
@pytest.mark.parametrize("stop", ["clean", "killed"])
def test_every_flipped_byte_below_the_recovery_point_is_refused_when_read(tmp_path: Path, stop: str) -> None:
    """In every segment, corrupt data is never served and never truncated."""
    broker = three_segments(tmp_path / "log")
    if stop == "clean":
        broker.stop()
    else:
        broker.flush()
        broker.kill()
    damaged = Damaged(broker, tmp_path)
    for path in broker.files(".log"):
        for position in range(path.stat().st_size):
            assert served_or_none(damaged, flip(path.name, position, 1 << position % 8)) is None, (path.name, position)


def served_or_none(damaged: Damaged, damage: Callable[[Path], None]) -> bytes | None:
    """Return all data that the damaged log serves, or None if a read fails."""
    copy = damaged.start(damage)
    try:
        return read_bytes(copy.log)
    except LogCorrupt:
        return None
    finally:
        copy.kill()


@pytest.mark.long
def test_a_flipped_byte_above_the_recovery_point_leaves_a_good_prefix(tmp_path: Path) -> None:
    """Only the leader epoch may be wrong: no checksum covers it, and it is not yet stored anywhere else."""
    broker = three_segments(tmp_path / "log")
    records = records_of(read_bytes(broker.log))
    broker.kill()
    damaged = Damaged(broker, tmp_path)
    for path in broker.files(".log"):
        for position in range(path.stat().st_size):
            copy = damaged.start(flip(path.name, position, 0x10))
            assert is_prefix(records_of(read_bytes(copy.log)), records), (path.name, position)
            copy.kill()


@pytest.mark.long
@pytest.mark.parametrize("suffix", [".index", ".timeindex", ".snapshot"])
def test_a_flipped_byte_in_a_derived_file_does_not_affect_reads(tmp_path: Path, suffix: str) -> None:
    broker = three_segments(tmp_path / "log")
    values = read_values(broker.log)
    broker.stop()
    damaged = Damaged(broker, tmp_path)
    for path in broker.files(suffix)[-2:]:
        for position in range(path.stat().st_size):
            copy = damaged.start(flip(path.name, position, 0xFF))
            assert_serves(copy.log, values)
            assert copy.log.producers.entries[7].last_sequence == 3
            copy.kill()


def assert_serves(log: PartitionLog, values: list[bytes | None]) -> None:
    for offset in range(len(values)):
        piece = log.read(offset, 10)
        assert records_of(piece.data)[0].value == values[offset]
        found = log.offset_for_timestamp(NOW + offset)
        assert found is not None
        assert found.offset == offset


@pytest.mark.long
@pytest.mark.parametrize("suffix", ["index", ".timeindex", ".snapshot", "leader-epoch-checkpoint"])
@pytest.mark.parametrize("damage", ["missing", "empty", "noise"])
def test_derived_files_may_be_missing_empty_or_garbage(tmp_path: Path, suffix: str, damage: str) -> None:
    broker = three_segments(tmp_path / "log")
    values = read_values(broker.log)
    epochs = broker.log.epochs.entries
    broker.stop()
    for path in broker.files(suffix):
        if damage == "missing":
            path.unlink()
        else:
            path.write_bytes(b"" if damage == "empty" else b"\x7fnoise" * 11)
    log = broker.start()
    assert_serves(log, values)
    assert log.epochs.entries == epochs
    assert log.producers.entries[7].last_sequence == 3
    assert log.append_as_leader(idempotent(7, 3, b"v9"), 2, NOW).duplicate


@pytest.mark.parametrize("clean", [True, False])
def test_retried_batches_are_detected_as_duplicates_after_a_restart(tmp_path: Path, clean: bool) -> None:
    """This includes batches before the segment at which recovery starts."""
    broker = Broker(tmp_path)
    for sequence in range(WINDOW + 1):
        broker.log.append_as_leader(idempotent(7, sequence, b"v"), 1, NOW)
    broker.log.roll()
    broker.flush()
    if clean:
        broker.stop()
    else:
        broker.kill()
    log = broker.start()
    again = [log.append_as_leader(idempotent(7, sequence, b"v"), 2, NOW) for sequence in range(1, WINDOW + 1)]
    assert [(info.base_offset, info.duplicate) for info in again] == [(offset, True) for offset in range(1, WINDOW + 1)]


@pytest.mark.parametrize("name", ["recovery-point-offset-checkpoint", "log-start-offset-checkpoint"])
def test_an_unreadable_checkpoint_changes_nothing(tmp_path: Path, name: str) -> None:
    broker = three_segments(tmp_path / "log")
    values = read_values(broker.log)
    broker.log.increment_log_start_offset(1)
    broker.stop()
    (tmp_path / "log" / name).write_bytes(b"0\n1\norders 0")
    assert read_values(broker.start()) == values[1:]


def test_zeros_after_the_last_batch_are_truncated(tmp_path: Path) -> None:
    broker = three_segments(tmp_path / "log")
    values = read_values(broker.log)
    broker.flush()
    broker.kill()
    path = broker.files(".log")[-1]
    size = path.stat().st_size
    with path.open("ab") as file:
        file.write(bytes(5_000))
    assert read_values(broker.start()) == values
    assert path.stat().st_size == size


def test_an_empty_new_segment_and_stray_files_are_tolerated(tmp_path: Path) -> None:
    broker = three_segments(tmp_path / "log")
    values = read_values(broker.log)
    broker.flush()
    broker.kill()
    (broker.folder / "00000000000000000010.log").touch()
    (broker.folder / "notes.txt").write_text("kept")
    (broker.folder / "00000000000000000099.index").write_bytes(b"orphan")
    (broker.folder / "00000000000000000000.log.deleted").write_bytes(b"gone")
    (broker.folder / "leader-epoch-checkpoint.tmp").write_bytes(b"half")
    assert read_values(broker.start()) == values
    left = {path.name for path in broker.folder.iterdir()}
    assert "notes.txt" in left
    assert not left & {
        "00000000000000000099.index",
        "leader-epoch-checkpoint.tmp",
    }
    assert broker.log.listing.take_removed_files() == [
        f"{PARTITION}/{name}" for name in sorted(left) if "deleted" in name
    ]


def test_a_stale_segment_after_a_torn_segment_is_dropped(tmp_path: Path) -> None:
    """A power loss can restore the files that a truncation removed."""
    broker = three_segments(tmp_path / "log")
    values = read_values(broker.log)
    stale = broker.files(".log")[-1]
    content = stale.read_bytes()
    base = int(stale.stem)
    broker.log.truncate_to(base - 1)
    broker.kill()
    stale.write_bytes(content)
    log = broker.start()
    assert read_values(log) == values[: base - 1]
    assert not stale.exists()


def test_a_missing_sealed_segment_is_noticed_by_the_first_read_that_needs_it(tmp_path: Path) -> None:
    broker = three_segments(tmp_path / "log")
    broker.stop()
    broker.files(".log")[1].unlink()
    log = broker.start()
    with pytest.raises(LogCorrupt):
        read_bytes(log)


def test_a_log_without_any_of_its_segments_has_only_unavailable_offsets(tmp_path: Path) -> None:
    broker = three_segments(tmp_path / "log")
    broker.flush()
    broker.kill()
    for path in broker.files(".log"):
        path.unlink()
    assert unavailable(broker.start()) == list(range(10))


def test_a_corrupt_log_keeps_its_end_after_another_restart(tmp_path: Path) -> None:
    """Otherwise the second start would mistake the corruption for a torn tail and truncate it."""
    broker = three_segments(tmp_path / "log")
    broker.flush()
    broker.kill()
    flip(broker.files(".log")[-1].name, 70, 1)(broker.folder)
    for _ in range(2):
        with pytest.raises(LogCorrupt):
            read_bytes(broker.start())
        assert broker.log.log_end_offset == 10
        broker.stop()


def test_a_log_that_ends_below_its_start_offset_recovers_empty_at_that_offset(tmp_path: Path) -> None:
    broker = three_segments(tmp_path / "log")
    broker.log.increment_log_start_offset(9)
    write_catalog(broker.directory)
    broker.kill()
    for path in broker.files(".log")[1:]:
        path.unlink()
    log = broker.start()
    assert (log.log_start_offset, log.log_end_offset) == (9, 9)
    assert log.append_as_leader(plain(b"next"), 3, NOW).base_offset == 9


def test_an_unclean_start_takes_its_recovery_point_from_the_catalog(tmp_path: Path) -> None:
    broker = Broker(tmp_path / "log", SMALL)
    for number in range(20):
        broker.log.append_as_leader(plain(b"%d" % number), 0, NOW)
        if number == 11:
            broker.flush()
    broker.kill()
    assert broker.start().recovery_point == 12
    broker.stop()
    assert broker.start().recovery_point == 20


def test_the_folder_of_a_log_that_was_never_flushed_is_synced_by_a_later_process(tmp_path: Path) -> None:
    """The process that created the directory was killed, so a power loss could still remove the directory and its
    files.
    """
    broker = Broker(tmp_path)
    broker.kill()
    log = broker.start()
    assert set(log.flush_plan().directories) == {"", str(PARTITION)}
    assert f"{PARTITION}/partition.metadata" in log.flush_plan().paths


def test_a_later_process_syncs_the_directory_entry_of_an_unflushed_segment(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"a"), 0, NOW)
    broker.flush()
    broker.log.roll()
    broker.kill()
    log = broker.start()
    assert log.recovery_point == log.log_end_offset
    assert log.flush_plan().directories == (str(PARTITION),)


@pytest.mark.parametrize("left_over", ["a batch", "zeros"])
def test_a_sealed_segment_is_truncated_again_if_a_power_loss_restores_its_tail(tmp_path: Path, left_over: str) -> None:
    """The recovery point is at the start of the next segment, but the earlier truncation may not have reached the
    disk.
    """
    broker = Broker(tmp_path / "log")
    for value in (b"v0", b"v1"):
        broker.log.append_as_leader(plain(value), 1, NOW)
    broker.flush()
    broker.log.append_as_leader(plain(b"v2"), 1, NOW)
    (segment,) = broker.files(".log")
    uncut = segment.read_bytes()
    broker.log.truncate_to(2)
    end = segment.stat().st_size
    broker.log.roll()
    broker.log.append_as_leader(plain(b"x2"), 2, NOW)
    broker.kill()
    segment.write_bytes(uncut if left_over == "a batch" else uncut[:end] + bytes(len(uncut) - end))
    broker.start()
    assert read_values(broker.log) == [b"v0", b"v1", b"x2"]
    assert segment.stat().st_size == end
    assert_derived_state_matches_a_rebuild(broker)
    assert broker.log.append_as_leader(plain(b"next"), 3, NOW).base_offset == broker.log.log_end_offset - 1
    broker.kill()


@pytest.mark.parametrize("loses_sectors", [False, True])
@pytest.mark.parametrize("flushed", [0, 3])
def test_data_lost_by_a_failed_sync_is_not_treated_as_durable_after_a_restart(
    flushed: int, loses_sectors: bool
) -> None:
    """The OS reports a failed sync only once. The next sync succeeds, and reads return unwritten data or fail."""
    config = replace(SMALL, flush_messages=1)
    medium = Medium(seed=1)

    def start() -> LogDir:
        directory = open_log_dir(SimDisk(medium), cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
        load_all(directory, config)
        assert not damaged_logs(directory)
        return directory

    directory = start()
    log = directory.create_partition(PARTITION, TOPIC_ID, config)
    for number in range(20):
        if number == flushed:
            directory.flush(log, log.flush_plan())
            write_catalog(directory)
        log.append_as_leader(plain(b"%d" % number * 50), 0, NOW)
    medium.health.sync_fails, medium.health.loses_sectors = True, loses_sectors
    with pytest.raises(OSError):
        directory.flush(log, log.flush_plan())
    directory.abandon()
    directory = start()
    log = directory.logs[PARTITION]
    directory.flush(log, log.flush_plan())
    write_catalog(directory)
    acknowledged = read_values(log)
    directory.abandon()
    medium.lose_power()
    log = start().logs[PARTITION]
    assert log.topic_id == TOPIC_ID
    assert read_values(log) == acknowledged
    assert flushed <= len(acknowledged) < 20


def test_a_log_is_valid_up_to_the_first_unreadable_batch() -> None:
    medium = Medium(seed=1)

    def start() -> LogDir:
        directory = open_log_dir(SimDisk(medium), cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
        load_all(directory, LogConfig())
        return directory

    directory = start()
    log = directory.create_partition(PARTITION, TOPIC_ID, LogConfig())
    file = medium.find(f"{PARTITION}/00000000000000000000.log")
    assert isinstance(file, Inode)
    ends = []
    for number in range(30):
        log.append_as_leader(plain(b"%d" % number * 50), 0, NOW)
        ends.append(len(file.content))
    directory.abandon()
    for sector in reversed(range(ends[-1] // SECTOR)):
        file.unreadable = [(sector * SECTOR, (sector + 1) * SECTOR)]
        directory = start()
        log = directory.logs[PARTITION]
        assert log.log_end_offset == sum(end <= sector * SECTOR for end in ends)
        directory.abandon()


@pytest.mark.parametrize("seed", range(8))
def test_an_aborted_transaction_is_listed_as_long_as_its_records_are_in_the_log(seed: int) -> None:
    """After a kill the transaction index is rebuilt. It must be synced before the recovery point passes its segment."""
    medium = Medium(seed=seed)

    def start() -> LogDir:
        directory = open_log_dir(SimDisk(medium), cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
        load_all(directory, SMALL)
        return directory

    def flush(directory: LogDir) -> PartitionLog:
        log = directory.logs[PARTITION]
        directory.flush(log, log.flush_plan())
        write_catalog(directory)
        return log

    directory = start()
    log = directory.create_partition(PARTITION, TOPIC_ID, SMALL)
    log.append_as_leader(idempotent(7, 0, b"never", transactional=True), 0, NOW, transaction_verified=True)
    log.append_as_leader(marker(7, ControlType.ABORT), 0, NOW, origin=AppendOrigin.COORDINATOR)
    directory.abandon()
    directory = start()
    log = flush(directory)
    log.roll()
    log.append_as_leader(plain(b"x"), 0, NOW)
    flush(directory)
    directory.abandon()
    medium.lose_power()
    log = start().logs[PARTITION]
    assert [aborted.producer_id for aborted in log.aborted_transactions(0, 1)] == [7]
