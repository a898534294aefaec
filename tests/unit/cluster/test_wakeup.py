"""Whoever waits for work hears of all of it, and of nothing twice."""

import asyncio

from cluster.wakeup import Wakeup
from tests.unit.controller.fakes import run


def test_each_reason_is_heard_of_once_whenever_it_came() -> None:
    async def scene() -> None:
        wakeup, heard = Wakeup(), []

        async def work() -> None:
            while True:
                await wakeup.wait()
                heard.append(asyncio.get_running_loop().time())
                await asyncio.sleep(2)

        task = asyncio.create_task(work())
        began_s = asyncio.get_running_loop().time()
        # At once, while it works, twice, and while it waits.
        for at_s in (0, 1, 1, 7):
            asyncio.get_running_loop().call_later(at_s, wakeup.set)
        await asyncio.sleep(10)
        assert [round(at_s - began_s) for at_s in heard] == [0, 2, 7]
        task.cancel()

    run(scene)


def test_a_reason_outlives_the_one_who_gave_up_waiting() -> None:
    async def scene() -> None:
        wakeup = Wakeup()
        waiting = asyncio.create_task(wakeup.wait())
        await asyncio.sleep(1)
        waiting.cancel()
        wakeup.set()
        await asyncio.sleep(1)
        await asyncio.wait_for(wakeup.wait(), 1)

    run(scene)
