"""A log directory belongs to one node of one cluster, records clean shutdowns, and keeps its partitions separate."""

import itertools
import shutil
from contextlib import suppress
from pathlib import Path

import pytest

from broker.log.config import LogConfig
from broker.log.deletion.policy import scratch_policy
from broker.log.files import FileCache
from broker.log.log_dir import LogDir, WrongDirectory
from cluster.host.disk import HostDisk
from cluster.ids import TopicPartition, Uuid
from tests.sim.simulator.loop import ProcessExit
from tests.unit.broker.log.cleaner.machine import Machine
from tests.unit.broker.log.logs import (
    CLUSTER,
    DIRECTORY_ID,
    NOW,
    PARTITION,
    SMALL,
    TOPIC_ID,
    Broker,
    damaged_logs,
    open_directory,
    plain,
    read_values,
    unavailable,
    write_catalog,
)
from tests.unit.broker.unprotected import open_log_dir

OTHER_ID = Uuid(bytes(16 * [7]))


def load(root: Path) -> LogDir:
    directory = open_directory(root)
    directory.load(lambda _: SMALL)
    return directory


def test_a_directory_keeps_its_first_id(tmp_path: Path) -> None:
    open_directory(tmp_path).abandon()
    directory = open_log_dir(HostDisk(str(tmp_path)), cluster_id=CLUSTER, node_id=1, new_directory_id=OTHER_ID)
    assert directory.meta.directory_id == DIRECTORY_ID


@pytest.mark.parametrize(("cluster_id", "node_id"), [("another", 1), (CLUSTER, 2)])
def test_a_directory_of_another_cluster_or_node_is_refused(tmp_path: Path, cluster_id: str, node_id: int) -> None:
    open_directory(tmp_path).abandon()
    disk = HostDisk(str(tmp_path))
    with pytest.raises(WrongDirectory):
        open_log_dir(disk, cluster_id=cluster_id, node_id=node_id, new_directory_id=OTHER_ID)
    open_directory(tmp_path).abandon()


def test_a_directory_in_use_is_refused_and_left_as_it_was(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.stop()
    directory = open_directory(tmp_path)
    with pytest.raises(WrongDirectory):
        open_directory(tmp_path)
    assert directory.previous_broker_epoch == 5


@pytest.mark.parametrize("content", [None, b"", b"node.id=1\n", b"\xff"])
def test_partitions_without_readable_meta_properties_are_rejected(tmp_path: Path, content: bytes | None) -> None:
    Broker(tmp_path).stop()
    path = tmp_path / "meta.properties"
    path.unlink()
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(WrongDirectory):
        open_directory(tmp_path)


def test_a_clean_shutdown_file_is_valid_for_one_start(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.stop(broker_epoch=17)
    first = load(tmp_path)
    assert first.previous_broker_epoch == 17
    assert not (tmp_path / ".kafka_cleanshutdown").exists()
    first.abandon()
    assert load(tmp_path).previous_broker_epoch is None


@pytest.mark.parametrize("content", [b"", b"{", b'{"version":1,"brokerEpoch":3}', b'{"version":0}'])
def test_an_unreadable_clean_shutdown_file_is_no_clean_stop(tmp_path: Path, content: bytes) -> None:
    Broker(tmp_path).stop()
    (tmp_path / ".kafka_cleanshutdown").write_bytes(content)
    assert load(tmp_path).previous_broker_epoch is None


def test_a_stop_without_a_registration_leaves_no_clean_shutdown_file(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"a"), 0, NOW)
    broker.stop(broker_epoch=None)
    assert read_values(broker.start()) == [b"a"]
    assert broker.directory.previous_broker_epoch is None


def test_offsets_survive_a_stop(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    for _ in range(4):
        broker.log.append_as_leader(plain(b"a"), 0, NOW)
    broker.log.increment_log_start_offset(2)
    broker.log.on_high_watermark(3)
    broker.directory.close(1)
    directory = load(tmp_path)
    log = directory.logs[PARTITION]
    assert (log.log_start_offset, log.log_end_offset, log.recovery_point, log.topic_id) == (2, 4, 4, TOPIC_ID)
    assert log.high_watermark == 3


def test_partitions_are_found_by_directory_name_and_other_entries_are_ignored(tmp_path: Path) -> None:
    directory = open_directory(tmp_path)
    partitions = [TopicPartition("a", 0), TopicPartition("a-1", 2), TopicPartition("a", 12)]
    for number, partition in enumerate(partitions):
        log = directory.create_partition(partition, TOPIC_ID, SMALL)
        log.append_as_leader(plain(b"%d" % number), 0, NOW)
    directory.close(1)
    (tmp_path / "lost+found").mkdir()
    (tmp_path / "a-file-7").touch()
    directory = load(tmp_path)
    assert {partition: read_values(log) for partition, log in directory.logs.items()} == {
        partition: [b"%d" % number] for number, partition in enumerate(partitions)
    }


def test_a_deleted_partition_is_gone_immediately_and_its_directory_later(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"a"), 0, NOW)
    folder = broker.directory.delete_partition(PARTITION)
    assert broker.directory.logs == {}
    assert broker.directory.deleted_directories() == [folder]
    broker.kill()
    directory = load(tmp_path)
    assert directory.logs == {}
    assert directory.deleted_directories() == [folder]


def test_a_deleted_partition_is_not_reported_missing_after_a_restart(tmp_path: Path) -> None:
    """Otherwise the log of a topic recreated under the same name would be considered corrupt."""
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"a"), 0, NOW)
    broker.flush()
    broker.directory.delete_partition(PARTITION)
    broker.kill()
    directory = load(tmp_path)
    assert directory.logs == {}


def recreated(tmp_path: Path) -> Broker:
    """Return a broker whose log was deleted and then fetched again, as after a reassignment and its reversal."""
    broker = Broker(tmp_path)
    broker.directory.delete_partition(PARTITION)
    broker.directory.create_partition(PARTITION, TOPIC_ID, SMALL)
    broker.log.append_as_leader(plain(b"a"), 0, NOW)
    broker.flush()
    write_catalog(broker.directory)
    return broker


def test_the_deleted_directory_of_an_earlier_log_does_not_hide_that_a_log_is_missing(tmp_path: Path) -> None:
    recreated(tmp_path).kill()
    shutil.rmtree(tmp_path / str(PARTITION))
    assert damaged_logs(load(tmp_path)) == [PARTITION]


def test_a_partition_that_is_deleted_twice_is_not_reported_missing_after_a_restart(tmp_path: Path) -> None:
    broker = recreated(tmp_path)
    broker.directory.delete_partition(PARTITION)
    broker.kill()
    directory = load(tmp_path)
    assert (directory.logs, len(directory.deleted_directories())) == ({}, 2)


def test_a_directory_that_is_being_removed_keeps_its_name_from_the_next_deleted_log(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    first = broker.directory.delete_partition(PARTITION)
    broker.directory.create_partition(PARTITION, TOPIC_ID, SMALL)
    assert broker.directory.delete_partition(PARTITION) != first


def test_a_recovery_point_on_disk_claims_no_more_than_was_flushed(tmp_path: Path) -> None:
    """Data below the recovery point that is missing after a power loss counts as corruption, not as a torn write."""
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"flushed"), 0, NOW)
    broker.flush()
    broker.log.append_as_leader(plain(b"not flushed"), 0, NOW)
    write_catalog(broker.directory)
    broker.kill()
    assert broker.start().recovery_point == 1


def test_a_recreated_partition_inherits_nothing(tmp_path: Path) -> None:
    """A stale recovery point would make an empty log look corrupt, a stale log start would make it skip offsets."""
    broker = Broker(tmp_path)
    for _ in range(30):
        broker.log.append_as_leader(plain(b"old"), 3, NOW)
    broker.log.increment_log_start_offset(20)
    broker.flush()
    write_catalog(broker.directory)
    broker.log.on_high_watermark(30)
    write_catalog(broker.directory)
    broker.directory.delete_partition(PARTITION)
    broker.directory.create_partition(PARTITION, OTHER_ID, SMALL)
    broker.log.append_as_leader(plain(b"new"), 0, NOW)
    broker.kill()
    log = broker.start()
    assert (log.log_start_offset, log.high_watermark, log.topic_id, read_values(log)) == (0, 0, OTHER_ID, [b"new"])


def test_a_deletion_during_a_flush_is_not_a_disk_failure(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    for _ in range(30):
        broker.log.append_as_leader(plain(b"x"), 0, NOW)
    log = broker.log
    plan = log.flush_plan()
    broker.directory.delete_partition(PARTITION)
    for file in plan.files:
        file.sync()
    log.mark_flushed(plan)
    with pytest.raises(OSError):
        plan.files[0].sync()


def test_few_files_are_open_however_many_segments_there_are(tmp_path: Path) -> None:
    disk = HostDisk(str(tmp_path))
    files = FileCache(disk, scratch_policy(), capacity=4)
    for number in range(10):
        disk.open(f"{number}", create=True).pwrite([b"%d" % number], 0)
    for number in (*range(10), *range(10)):
        assert files.get(f"{number}").pread(9, 0) == b"%d" % number
        assert len(files) <= 4
    files.get("6")
    kept = files.get("7")
    files.get("1"), files.get("2"), files.get("3")
    assert files.get("7") is kept
    files.discard("7")
    with pytest.raises(OSError):
        kept.pread(1, 0)


def test_a_log_of_many_segments_is_read_through_few_files(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    for number in range(100):
        broker.log.append_as_leader(plain(b"%d" % number, timestamp=NOW + number), 0, NOW)
    broker.flush()
    broker.directory.files._capacity = 4
    assert len(broker.log.segments) > 10
    assert read_values(broker.log, 100) == [b"%d" % number for number in range(100)]
    for number in range(100):
        found = broker.log.offset_for_timestamp(NOW + number)
        assert found is not None
        assert found.offset == number


def test_a_missing_directory_is_not_treated_as_an_empty_log(tmp_path: Path) -> None:
    """A replica with an empty log could be elected, and all other replicas would truncate their records."""
    broker = Broker(tmp_path)
    broker.log.append_as_leader(plain(b"x"), 0, NOW)
    broker.stop()
    shutil.rmtree(broker.folder)
    directory = load(tmp_path)
    assert unavailable(directory.logs[PARTITION]) == [0]
    directory.delete_partition(PARTITION)
    directory.create_partition(PARTITION, TOPIC_ID, SMALL)
    assert not damaged_logs(directory)


def test_a_log_that_never_had_a_record_is_not_corrupt_if_its_file_is_lost_after_a_clean_stop(tmp_path: Path) -> None:
    """The stop does not sync the directory of such a log, so a power cut may remove the file."""
    name, owner = TopicPartition("t", 0), {"cluster_id": CLUSTER, "node_id": 1, "new_directory_id": DIRECTORY_ID}
    logs = open_log_dir(HostDisk(str(tmp_path)), **owner)
    logs.create_partition(name, TOPIC_ID, LogConfig())
    logs.close(7)
    (tmp_path / "t-0" / f"{0:020}.log").unlink()
    logs = open_log_dir(HostDisk(str(tmp_path)), **owner)
    logs.load(lambda _: LogConfig())
    assert (damaged_logs(logs), logs.logs[name].log_end_offset) == ([], 0)
    logs.abandon()


@pytest.mark.parametrize("seed", range(6))
def test_a_power_cut_takes_back_nothing_that_a_start_after_a_kill_has_found(seed: int) -> None:
    for step in itertools.count(1):
        machine = Machine(seed)
        machine.directory.create_partition(PARTITION, TOPIC_ID, SMALL)
        write_catalog(machine.directory)
        machine.disk.countdown = step
        with suppress(ProcessExit):
            machine.directory.store_founding_id(OTHER_ID)
            machine.directory.close(5)
            open_log_dir(machine.disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
            break
        machine.restart(power_loss=False)
        meta = machine.directory.meta
        machine.restart(power_loss=True)
        assert (machine.directory.meta, machine.directory.previous_broker_epoch) == (meta, None), step
    assert step > 10
