"""The share of the event loop that long work gets."""

import asyncio

import pytest

from broker.maintenance.pacing import SharedPacer
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run


class WorkClock(LoopClock):
    """Virtual time stands still during a step, so the steps add their own time."""

    worked_ms = 0

    def now_ms(self):
        return super().now_ms() + self.worked_ms


@pytest.mark.parametrize("tasks", [1, 3])
@pytest.mark.parametrize("steps_between_waits", [0, 1, 5, 50])
def test_tasks_that_wait_in_turn_get_a_third_of_the_time_together(tasks, steps_between_waits):
    async def scene():
        clock = WorkClock()
        pacer, started_ms = SharedPacer(clock), clock.now_ms()

        def steps():
            for step in ([None] * steps_between_waits + ["sync"]) * 20:
                clock.worked_ms += 1
                yield step

        async def work(own):
            while await pacer.run_until_wait(own):
                await clock.sleep_ms(2)

        await asyncio.gather(*(work(steps()) for _ in range(tasks)))
        assert 0.25 < clock.worked_ms / (clock.now_ms() - started_ms) < 0.35

    run(scene)
