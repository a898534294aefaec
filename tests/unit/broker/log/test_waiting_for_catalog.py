"""A change that needs the catalog on disk first can wait for it beside the event loop."""

import pytest

from broker.log.config import LogConfig
from cluster.ids import TopicPartition
from cluster.seams import WouldBlock
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import Medium, SimDisk
from tests.sim.simulator.loop import Process
from tests.unit.broker.log.logs import CLUSTER, DIRECTORY_ID, TOPIC_ID, plain, write_catalog
from tests.unit.broker.maintenance.rig import stamped
from tests.unit.broker.unprotected import open_log_dir

NAME = TopicPartition("t", 0)


def flushed_log_on_a_slow_disk():
    medium = Medium(1)
    disk = SimDisk(medium, Process("broker", "machine"))
    logs = open_log_dir(disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
    log = logs.create_partition(NAME, TOPIC_ID, LogConfig())
    for offset in range(3):
        log.append_as_follower(stamped(plain(b"x"), offset, 0))
    logs.flush(log, log.flush_plan())
    write_catalog(logs)
    medium.health.delay_s = 1.0
    return logs, log


def test_a_periodic_write_keeps_the_entry_that_a_truncation_has_waited_for():
    async def scene():
        logs, log = flushed_log_on_a_slow_disk()
        with pytest.raises(WouldBlock) as blocked:
            log.truncate_to(1)
        assert log.log_end_offset == 3
        await blocked.value.job.wait()
        write_catalog(logs)
        assert logs.catalog.stored.logs["t-0"].recovery_point == 1
        assert log.truncate_to(1) == 1

    run(scene)


def test_neither_a_gap_nor_the_truncation_of_unsynced_records_waits():
    async def scene():
        _, log = flushed_log_on_a_slow_disk()
        log.append_as_follower(stamped(plain(b"x"), 9, 0))
        assert log.truncate_to(9) == 3

    run(scene)


def test_a_truncation_that_is_not_repeated_stops_holding_the_recovery_point_down():
    async def scene():
        logs, log = flushed_log_on_a_slow_disk()
        with pytest.raises(WouldBlock):
            log.truncate_to(1)
        log.append_as_follower(stamped(plain(b"x"), 3, 0))
        write_catalog(logs)
        assert logs.catalog.stored.logs["t-0"].recovery_point == 3

    run(scene)
