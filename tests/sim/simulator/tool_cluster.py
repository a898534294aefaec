"""A simulated cluster for the commands and the console, which create their own clients, and its node failures."""

import asyncio
import sys
import time
from contextlib import asynccontextmanager
from random import Random
from types import SimpleNamespace

from tests.sim.simulator.host import SimRng
from tests.sim.simulator.story_cluster import StoryCluster
from tests.sim.simulator.world import bootstrap
from tools.target import Target


class ToolCluster(StoryCluster):
    def __init__(self, properties, seed, monkeypatch):
        super().__init__(properties, seed=seed)
        self.random, self.loop, self.is_healthy = Random(seed), self.world.loop, True
        self.target = Target(bootstrap_servers=",".join(map(str, bootstrap())), timeout_ms=5000, settings={})
        monkeypatch.setattr("client.network.client.SteadyClock", lambda: self.clock)
        monkeypatch.setattr("client.network.client._system_rng", lambda: SimRng(self.random.randrange(1 << 30)))
        simulated = SimpleNamespace(monotonic=self.loop.time, time=lambda: self.clock.wall_ms() / 1000)
        for name, module in list(sys.modules.items()):
            if name.startswith("tools.") and getattr(module, "time", None) is time:
                monkeypatch.setattr(module, "time", simulated)

    @asynccontextmanager
    async def failure(self, counts=(0, 1, 1, 2), within_s=0.2):
        """Kill or pause some nodes' brokers soon after the block begins. Afterwards, wait until they have recovered."""

        async def strike(machine):
            await asyncio.sleep(self.random.uniform(0, within_s))
            process = machine.running["broker"].process
            if self.random.random() < 0.4:
                self.world.kill(machine, "broker")
            else:
                self.loop.pause(process)
                await asyncio.sleep(self.random.choice((1, 8, 20)))
                self.loop.resume(process)

        machines = self.random.sample([self.world.machines[node] for node in (1, 2, 3)], self.random.choice(counts))
        self.is_healthy, operator = not machines, self.loop.new_process("operator", "operator")
        strikes = [self.world.act(strike(each), "failure", operator) for each in machines]
        yield
        await asyncio.gather(*strikes)
        await asyncio.sleep(2 if machines else 0)
        await self.until(
            lambda: all(len(p.isr) == len(p.replicas) and p.leader >= 0 for *_, p in self.image.partitions())
        )
        await asyncio.sleep(1)
        self.is_healthy = True
