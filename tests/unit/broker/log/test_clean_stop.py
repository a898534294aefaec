"""The cost of a clean stop depends on the changes since the last flush, not on the number of logs."""

from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from broker.log.config import LogConfig
from broker.log.log_dir import LogDir
from cluster.host.disk import HostDisk, HostFile
from cluster.ids import TopicPartition
from tests.unit.broker.log.logs import (
    CLUSTER,
    DIRECTORY_ID,
    NOW,
    PARTITION,
    SMALL,
    TOPIC_ID,
    Broker,
    assert_derived_state_matches_a_rebuild,
    idempotent,
    plain,
    read_values,
    write_catalog,
)
from tests.unit.broker.unprotected import open_log_dir


class CountingDisk(HostDisk):
    """Counts the syncs of each file and directory."""

    def __init__(self, root: str) -> None:
        super().__init__(root)
        self.syncs: Counter[str] = Counter()

    def open(self, path: str, *, create: bool = False) -> HostFile:
        plain_file = super().open(path, create=create)
        file = _CountingFile(path, plain_file._descriptor, self)
        file.syncs = self.syncs
        return file

    def fsync_dir(self, path: str) -> None:
        self.syncs[path] += 1
        super().fsync_dir(path)


class _CountingFile(HostFile):
    syncs: Counter[str]

    def sync(self) -> None:
        self.syncs[self.path] += 1
        super().sync()


def start(root: Path) -> tuple[LogDir, CountingDisk]:
    disk = CountingDisk(str(root))
    directory = open_log_dir(disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
    directory.load(lambda _: SMALL)
    disk.syncs.clear()
    return directory, disk


def within(disk: CountingDisk, partitions: Sequence[TopicPartition]) -> int:
    """Return the number of syncs within the directories of `partitions`."""
    directories = {str(partition) for partition in partitions}
    return sum(count for path, count in disk.syncs.items() if path.partition("/")[0] in directories)


def test_empty_logs_are_not_synced_at_a_stop(tmp_path: Path) -> None:
    directory, disk = start(tmp_path)
    partitions = [TopicPartition("t", number) for number in range(20)]
    for partition in partitions:
        directory.create_partition(partition, TOPIC_ID, SMALL).start_epoch(3)
    directory.close(1)
    assert within(disk, partitions) == 0
    directory, disk = start(tmp_path)
    assert [directory.logs[partition].topic_id for partition in partitions] == [TOPIC_ID] * 20
    directory.close(2)
    assert within(disk, partitions) == 0


def test_only_logs_that_changed_are_synced_at_a_stop(tmp_path: Path) -> None:
    directory, disk = start(tmp_path)
    partitions = [TopicPartition("t", number) for number in range(20)]
    for partition in partitions:
        log = directory.create_partition(partition, TOPIC_ID, SMALL)
        for sequence in range(10):
            log.append_as_leader(idempotent(7, sequence, b"value"), 0, NOW)
    directory.close(1)
    directory, disk = start(tmp_path)
    for partition in partitions:
        # A new leader epoch without records needs no sync.
        directory.logs[partition].start_epoch(1)
    directory.logs[partitions[3]].append_as_leader(idempotent(7, 10, b"value"), 1, NOW)
    directory.close(2)
    assert within(disk, partitions) == within(disk, [partitions[3]]) > 0
    directory, _ = start(tmp_path)
    ends = [directory.logs[partition].log_end_offset for partition in partitions]
    assert ends == [10] * 3 + [11] + [10] * 16
    assert directory.logs[partitions[3]].latest_epoch == 1
    assert directory.logs[partitions[0]].producers.next_sequence(7, 0) == 10
    directory.abandon()


def test_a_truncation_is_synced_before_a_stop_counts_as_clean(tmp_path: Path) -> None:
    """Otherwise a power loss after the stop could restore the truncated records, and startup would accept them."""
    broker = Broker(tmp_path)
    for value in (b"a", b"b", b"c"):
        broker.log.append_as_leader(plain(value), 0, NOW)
    broker.stop()
    directory, disk = start(tmp_path)
    directory.logs[PARTITION].truncate_to(1)
    directory.close(2)
    log_file = f"{PARTITION}/{0:020d}.log"
    assert disk.syncs[log_file] == 1


def test_data_that_a_power_loss_restores_after_a_clean_stop_is_checked(tmp_path: Path) -> None:
    """One process truncated the data and was killed. The next stopped cleanly and had no reason to sync this log."""
    broker = Broker(tmp_path)
    for value in (b"a", b"b", b"c"):
        broker.log.append_as_leader(plain(value), 0, NOW)
    broker.stop()
    file = broker.folder / f"{0:020d}.log"
    whole = file.read_bytes()
    broker.start().truncate_to(1)
    broker.stop()
    file.write_bytes(whole[:-1])
    assert read_values(broker.start()) == [b"a", b"b"]


def test_a_stale_snapshot_restored_by_a_power_loss_is_ignored(tmp_path: Path) -> None:
    """The snapshot describes truncated batches, and the log may reach the same offset again with other producers."""
    broker = Broker(tmp_path)
    for sequence in range(3):
        broker.log.append_as_leader(idempotent(7, sequence, b"cut off"), 0, NOW)
    broker.stop()
    snapshot = broker.folder / f"{3:020d}.snapshot"
    before = snapshot.read_bytes()
    broker.start().truncate_to(1)
    broker.stop()
    assert not snapshot.exists()
    snapshot.write_bytes(before)
    log = broker.start()
    for sequence in range(2):
        log.append_as_leader(idempotent(8, sequence, b"kept"), 1, NOW)
    broker.stop()
    producers = broker.start().producers
    assert (producers.next_sequence(7, 0), producers.next_sequence(8, 0)) == (1, 2)


def test_a_stale_snapshot_restored_after_a_kill_and_a_clean_stop_is_ignored(tmp_path: Path) -> None:
    """The process that truncated the log was killed before syncing, and the next process had no reason to sync it."""
    broker = Broker(tmp_path, LogConfig())
    for sequence in range(3):
        broker.log.append_as_leader(idempotent(7, sequence, b"cut off"), 0, NOW)
    broker.stop()
    snapshot = broker.folder / f"{3:020d}.snapshot"
    before = snapshot.read_bytes()
    broker.start().truncate_to(1)
    broker.kill()
    broker.start()
    broker.stop()
    snapshot.write_bytes(before)
    log = broker.start()
    for sequence in range(2):
        log.append_as_leader(idempotent(8, sequence, b"kept"), 1, NOW)
    broker.stop()
    producers = broker.start().producers
    assert (producers.next_sequence(7, 0), producers.next_sequence(8, 0)) == (1, 2)


def test_idle_logs_need_no_sync_at_the_stop_after_an_unclean_start(tmp_path: Path) -> None:
    directory, _ = start(tmp_path)
    partitions = [TopicPartition("t", number) for number in range(20)]
    for partition in partitions:
        log = directory.create_partition(partition, TOPIC_ID, SMALL)
        if partition.partition % 2:
            log.append_as_leader(plain(b"a"), 0, NOW)
            assert directory.flush(log, log.flush_plan())
    write_catalog(directory)
    directory.abandon()
    directory, disk = start(tmp_path)
    directory.close(1)
    assert within(disk, partitions) == 0


def test_an_epoch_is_persisted_with_its_first_record_even_if_it_began_earlier(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"a"), 0, NOW)
    broker.log.start_epoch(4)
    broker.flush()
    broker.log.append_as_leader(plain(b"b"), 4, NOW)
    broker.flush()
    broker.kill()
    assert broker.start().epochs.entries == [(0, 0), (4, 1)]


def test_an_empty_log_without_a_topic_id_is_discarded(tmp_path: Path) -> None:
    """Before a power loss, the directory may have reached the disk without the file that holds its topic id."""
    broker = Broker(tmp_path)
    broker.kill()
    (broker.folder / "partition.metadata").write_bytes(b"")
    directory, _ = start(tmp_path)
    assert PARTITION not in directory.logs
    assert not broker.folder.exists()
    directory.create_partition(PARTITION, TOPIC_ID, SMALL)
    directory.abandon()


def test_a_log_with_records_but_without_a_topic_id_is_kept(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"a"), 0, NOW)
    broker.kill()
    (broker.folder / "partition.metadata").write_bytes(b"")
    assert read_values(broker.start()) == [b"a"]


def test_an_unclean_start_syncs_only_logs_that_need_recovery(tmp_path: Path) -> None:
    directory, _ = start(tmp_path)
    partitions = [TopicPartition("t", number) for number in range(20)]
    for partition in partitions:
        log = directory.create_partition(partition, TOPIC_ID, SMALL)
        log.append_as_leader(plain(b"a"), 0, NOW)
        assert directory.flush(log, log.flush_plan())
    write_catalog(directory)
    directory.logs[partitions[3]].append_as_leader(plain(b"b"), 0, NOW)
    directory.abandon()
    disk = CountingDisk(str(tmp_path))
    directory = open_log_dir(disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
    directory.load(lambda _: SMALL)
    assert within(disk, partitions) == within(disk, [partitions[3]]) == 1
    directory.abandon()


def test_a_short_log_without_producers_needs_no_producer_snapshot(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"a"), 0, NOW)
    broker.stop()
    assert not list(broker.folder.glob("*.snapshot"))
    log = broker.start()
    log.append_as_leader(idempotent(7, 0, b"b"), 0, NOW)
    broker.stop()
    assert [path.name for path in broker.folder.glob("*.snapshot")] == [f"{2:020d}.snapshot"]
    assert broker.start().producers.next_sequence(7, 0) == 1


class ReadingDisk(HostDisk):
    """Records which files were opened."""

    def __init__(self, root: str) -> None:
        super().__init__(root)
        self.opened: list[str] = []

    def open(self, path: str, *, create: bool = False) -> HostFile:
        self.opened.append(path)
        return super().open(path, create=create)


def test_a_start_after_a_clean_stop_opens_no_file_of_any_log(tmp_path: Path) -> None:
    directory, _ = start(tmp_path)
    for number in range(20):
        log = directory.create_partition(TopicPartition("t", number), TOPIC_ID, SMALL)
        if number % 2:
            log.append_as_leader(plain(b"value"), 0, NOW)
    directory.close(1)
    disk = ReadingDisk(str(tmp_path))
    directory = open_log_dir(disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
    disk.opened.clear()
    directory.load(lambda _: SMALL)
    assert not [path for path in disk.opened if "/" in path]
    assert [directory.logs[TopicPartition("t", number)].log_end_offset for number in range(4)] == [0, 1, 0, 1]
    directory.abandon()


def grown(root: Path) -> None:
    log = root / str(PARTITION) / f"{0:020d}.log"
    log.write_bytes(log.read_bytes() + b"half a batch")


def without_an_index(root: Path) -> None:
    for index in (root / str(PARTITION)).glob("*.index"):
        index.unlink()


@pytest.mark.parametrize("change", [grown, without_an_index])
def test_files_that_have_changed_since_a_clean_stop_are_read(tmp_path: Path, change: Callable[[Path], None]) -> None:
    broker = Broker(tmp_path)
    for number in range(4):
        broker.log.append_as_leader(plain(b"%d" % number * 30), 0, NOW)
    broker.stop()
    change(tmp_path)
    log = broker.start()
    assert read_values(log)[:4] == [b"%d" % number * 30 for number in range(4)]
    assert len(read_values(log)) == log.log_end_offset
    assert_derived_state_matches_a_rebuild(broker)


def test_a_lookup_by_time_opens_only_the_segment_that_has_the_answer(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    for number in range(30):
        broker.log.append_as_leader(plain(bytes(400), timestamp=NOW + number), 0, NOW)
    broker.stop()
    disk = ReadingDisk(str(tmp_path))
    directory = open_log_dir(disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
    directory.load(lambda _: SMALL)
    disk.opened.clear()
    assert directory.logs[PARTITION].offset_for_timestamp(NOW + 25).offset == 25
    assert {int(Path(path).stem) for path in disk.opened} == {25}
    directory.abandon()
