"""Sets the wall clocks of simulated nodes."""

import asyncio

from tests.sim.settings.differing_inputs import DAY_MS, set_clock


async def shift_clocks(lab, nodes, days):
    """Let some clocks be wrong during several checks of retention and compaction."""
    for skew_ms in (days * DAY_MS, 0):
        set_clocks(lab, nodes, skew_ms)
        await asyncio.sleep(4)


def set_clocks(lab, nodes, skew_ms):
    for node in nodes:
        set_clock(lab.world.machines[node], skew_ms)
