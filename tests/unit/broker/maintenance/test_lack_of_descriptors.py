"""A broker that can open no file for long hands over its leaderships, and restarts with new descriptors."""

import asyncio
import errno
from unittest.mock import Mock

import pytest

from broker.maintenance.disk_restarts import DiskRestarts
from broker.replication.storage_health import StorageHealth
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run


@pytest.mark.parametrize(
    ("failures", "every_s", "expected"),
    [(12, 1, ["hand over", "restart"]), (100, 0.05, []), (100, 60, [])],
    ids=["lasting", "short", "rare"],
)
def test_only_a_lasting_lack_restarts_the_broker(failures, every_s, expected):
    async def main():
        steps, clock = [], LoopClock()

        async def shut_down(_timeout_ms):
            steps.append("hand over")

        storage = StorageHealth(clock, fail_stop=pytest.fail, exit_disk_full=pytest.fail)
        restarts = DiskRestarts(
            link=Mock(is_fenced=False, shut_down=shut_down),
            storage=storage,
            reserve=None,
            watchdog=None,
            clock=clock,
            restart=lambda _reason: steps.append("restart"),
            stop_and_restart=pytest.fail,
        )
        waiting = asyncio.create_task(restarts.restart_without_descriptors())
        for _ in range(failures):
            await asyncio.sleep(every_s)
            storage.on_error(OSError(errno.EMFILE, "Too many open files"))
        await asyncio.sleep(60)
        assert steps == expected
        waiting.cancel()

    run(main, limit_s=7200)
