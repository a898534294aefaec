"""A full disk fails an append without corrupting the log, and appends resume when there is space."""

import pytest

from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from cluster.records import batch
from tests.sim.simulator.disk import Medium, SimDisk
from tests.unit.broker.log.logs import (
    CLUSTER,
    DIRECTORY_ID,
    NOW,
    PARTITION,
    SMALL,
    TOPIC_ID,
    apply_retention,
    damaged_logs,
    load_all,
    plain,
    read_values,
    write_catalog,
)
from tests.unit.broker.unprotected import open_log_dir


def open_directory(medium: Medium) -> LogDir:
    return open_log_dir(SimDisk(medium), cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)


def append(log: PartitionLog, value: bytes) -> None:
    log.append_as_leader(plain(value, timestamp=NOW), 0, NOW)


@pytest.mark.parametrize("clean", [True, False])
def test_a_roll_that_finds_the_disk_full_loses_no_record(clean: bool) -> None:
    """The sealed segment then has no indexes, and the new one no producer snapshot."""
    medium = Medium(seed=1)
    directory = open_directory(medium)
    log = directory.create_partition(PARTITION, TOPIC_ID, SMALL)
    values = [b"0" * 170, b"1" * 170]
    for value in values:
        append(log, value)
    medium.health.full = True
    with pytest.raises(OSError, match="space"):
        append(log, b"2" * 200)
    medium.health.full = False
    assert read_values(log) == values
    for value in (b"fits", b"3" * 200, b"4" * 200, b"5" * 200):
        append(log, value)
        values.append(value)
    assert len(log.segments) > 1
    assert read_values(log) == values
    if clean:
        directory.close(broker_epoch=1)
    else:
        directory.abandon()
    again = open_directory(medium)
    load_all(again, SMALL)
    assert not damaged_logs(again)
    assert read_values(again.logs[PARTITION]) == values


def test_a_full_disk_takes_the_edits_that_free_space() -> None:
    medium = Medium(seed=1)
    directory = open_directory(medium)
    log = directory.create_partition(PARTITION, TOPIC_ID, SMALL)
    for _ in range(3):
        append(log, bytes(400))
    write_catalog(directory)
    medium.health.full = True
    log.increment_log_start_offset(2)
    assert apply_retention(log, NOW, 3) == 2
    assert medium.find(f"{PARTITION}/{0:020}.log") is None
    assert medium.find(directory.delete_partition(PARTITION)) is not None


def test_a_batch_whose_gap_entry_does_not_fit_leaves_no_bytes_in_the_segment():
    medium = Medium(seed=1)
    log = open_directory(medium).create_partition(PARTITION, TOPIC_ID, SMALL)
    append(log, b"first")
    after_gap = plain(b"1" * 100, timestamp=NOW)
    batch.stamp(after_gap, 5, 0, 0)
    medium.health.capacity = medium.used_bytes() + len(after_gap)
    with pytest.raises(OSError, match="space"):
        log.append_as_follower(after_gap)
    assert log.log_end_offset == 1
    assert log.files.disk.file_size(log.segments.active.path(".log")) == log.size_bytes
