"""Tests that `Wakeup` delivers every notification, and none twice."""

import asyncio

from cluster.tasks.wakeup import Wakeup
from tests.fakes.virtual_loop import run


def test_each_reason_is_delivered_once_regardless_of_timing() -> None:
    async def scene() -> None:
        wakeup, received = Wakeup(), []

        async def work() -> None:
            while True:
                await wakeup.wait()
                received.append(asyncio.get_running_loop().time())
                await asyncio.sleep(2)

        task = asyncio.create_task(work())
        started_s = asyncio.get_running_loop().time()
        # Notify immediately, twice while the task is busy, and once while it is waiting.
        for at_s in (0, 1, 1, 7):
            asyncio.get_running_loop().call_later(at_s, wakeup.set)
        await asyncio.sleep(10)
        assert [round(at_s - started_s) for at_s in received] == [0, 2, 7]
        task.cancel()

    run(scene)


def test_a_reason_is_not_lost_when_the_waiter_is_cancelled() -> None:
    async def scene() -> None:
        wakeup = Wakeup()
        waiting = asyncio.create_task(wakeup.wait())
        await asyncio.sleep(1)
        waiting.cancel()
        wakeup.set()
        await asyncio.sleep(1)
        await asyncio.wait_for(wakeup.wait(), 1)

    run(scene)
