"""A full disk fails an append without corrupting the log, and appends resume when there is space."""

import pytest

from broker.log.log_dir import LogDir, open_log_dir
from broker.log.partition_log import PartitionLog
from tests.sim.disk import Medium, SimDisk
from tests.unit.broker.log.logs import CLUSTER, DIRECTORY_ID, NOW, PARTITION, SMALL, TOPIC_ID, plain, read_values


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
        directory.close({PARTITION: log.log_end_offset}, broker_epoch=1)
    else:
        directory.abandon()
    again = open_directory(medium)
    again.load(lambda _: SMALL)
    assert not again.corrupt
    assert read_values(again.logs[PARTITION]) == values


def test_a_stop_on_a_nearly_full_disk_is_clean() -> None:
    """The log summaries are the largest file that a stop writes, and they are optional."""
    medium = Medium(seed=1)
    directory = open_directory(medium)
    append(directory.create_partition(PARTITION, TOPIC_ID, SMALL), b"value")
    write = directory._write_summaries

    def on_a_full_disk(content: bytes) -> None:
        medium.health.full = True
        write(content)
        medium.health.full = False

    directory._write_summaries = on_a_full_disk  # type: ignore[method-assign]
    directory.close({PARTITION: 1}, broker_epoch=1)
    again = open_directory(medium)
    assert again.previous_broker_epoch == 1
    again.load(lambda _: SMALL)
    assert read_values(again.logs[PARTITION]) == [b"value"]
    assert not any("blumfeld-logs" in name for name in again.disk.listdir(""))
