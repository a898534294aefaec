"""A change that needs a checkpoint on disk first can wait for it beside the event loop."""

import pytest

from broker.log.config import LogConfig
from broker.log.log_dir import open_log_dir
from cluster.ids import TopicPartition
from cluster.seams import WouldBlock
from tests.fakes.virtual_loop import run
from tests.sim.disk import Medium, SimDisk
from tests.sim.loop import Process
from tests.unit.broker.log.logs import CLUSTER, DIRECTORY_ID, TOPIC_ID, plain
from tests.unit.broker.maintenance.rig import stamped

NAME = TopicPartition("t", 0)


def flushed_log_on_a_slow_disk():
    medium = Medium(1)
    disk = SimDisk(medium, Process("broker", "machine"))
    logs = open_log_dir(disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
    log = logs.create_partition(NAME, TOPIC_ID, LogConfig())
    for offset in range(3):
        log.append_as_follower(stamped(plain(b"x"), offset, 0))
    logs.flush(log, log.flush_plan())
    logs.write(logs.recovery_points)
    medium.health.delay_s = 1.0
    return logs, log


@pytest.mark.parametrize("kind", ["truncation", "gap"])
def test_a_periodic_write_keeps_the_entry_that_a_change_has_waited_for(kind):
    async def scene():
        logs, log = flushed_log_on_a_slow_disk()
        checkpoint, change, entry, end_offset = {
            "truncation": (logs.recovery_points, lambda: log.truncate_to(1, may_block=False), 1, 1),
            "gap": (
                logs.clean_ends,
                lambda: log.append_as_follower(stamped(plain(b"x"), 9, 0), may_block=False),
                0,
                10,
            ),
        }[kind]
        with pytest.raises(WouldBlock) as blocked:
            change()
        assert log.log_end_offset == 3
        await blocked.value.job.wait()
        logs.write(checkpoint)
        assert checkpoint.stored == {NAME: entry}
        change()
        assert log.log_end_offset == end_offset

    run(scene)


def test_a_truncation_that_is_not_repeated_stops_holding_the_recovery_point_down():
    async def scene():
        logs, log = flushed_log_on_a_slow_disk()
        with pytest.raises(WouldBlock):
            log.truncate_to(1, may_block=False)
        log.append_as_follower(stamped(plain(b"x"), 3, 0))
        logs.write(logs.recovery_points)
        assert logs.recovery_points.stored == {NAME: 3}

    run(scene)
