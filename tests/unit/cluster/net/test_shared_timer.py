"""Many callbacks share one periodic timer."""

import asyncio

from cluster.net.shared_timer import SharedTimer
from tests.fakes.virtual_loop import run


def test_callbacks_run_together_until_they_are_discarded():
    async def scenario():
        timer, calls, loop = SharedTimer(1), [], asyncio.get_running_loop()
        start = loop.time()

        def add(name):
            timer.add(name, lambda: calls.append((name, loop.time() - start)))

        add("a")
        await asyncio.sleep(0.5)
        add("b")
        await asyncio.sleep(1)
        timer.discard("a")
        await asyncio.sleep(1)
        timer.discard("b")
        await asyncio.sleep(5)
        add("c")
        await asyncio.sleep(1.5)
        assert calls == [("a", 1), ("b", 1), ("b", 2), ("c", 8.5)]

    run(scenario)


def test_a_callback_may_discard_itself_and_a_later_one():
    async def scenario():
        timer, calls = SharedTimer(1), []
        timer.add("a", lambda: (calls.append("a"), timer.discard("a"), timer.discard("b")))
        timer.add("b", lambda: calls.append("b"))
        await asyncio.sleep(5)
        assert calls == ["a"]

    run(scenario)


def test_a_callback_that_raises_is_reported_and_delays_no_other():
    async def scenario():
        timer, calls, reports = SharedTimer(1), [], []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: reports.append(type(context["exception"])))
        timer.add("a", lambda: 1 / 0)
        timer.add("b", lambda: calls.append("b"))
        await asyncio.sleep(2.5)
        assert (calls, reports) == (["b"] * 2, [ZeroDivisionError] * 2)

    run(scenario)
