"""When the console stops waiting for a page's data."""

import asyncio
from types import SimpleNamespace

import pytest

from tests.fakes import virtual_loop
from tools.console.session import Session, Stalled
from tools.registry_target import RegistryTarget
from tools.target import Target


def test_only_a_current_sample_of_an_outage_ends_a_slow_read():
    async def sample():
        health = SimpleNamespace(has_no_controller=True, problems=lambda: ["no active controller"])
        health.cluster = SimpleNamespace(cluster_id="id")
        session.monitor.snapshot = SimpleNamespace(health=health, high_watermarks={})

    async def scenario():
        session.monitor.sample = sample
        async with session.running():
            await session.current_monitor()
            with pytest.raises(Stalled):
                await session.unless_stalled(asyncio.sleep(6))
            # The monitor stops without a viewer, and keeps its last sample.
            session._viewed_s = -1e9
            await asyncio.sleep(2)
            assert await session.unless_stalled(asyncio.sleep(6, "data")) == "data"

    session = Session(RegistryTarget(target=Target(bootstrap_servers="unused:1", timeout_ms=1000, settings={})))
    virtual_loop.run(scenario)
