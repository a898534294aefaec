"""The inputs that a node has for itself, each with a value that would do harm if the node acted on it alone.

`DifferingNodes` gives such values to one node after another while the faults of a seed strike. The other checks then
find what is deleted or stored twice, and the producers report a final error as D1.
"""

import asyncio
import random

from broker.peer_state.table import RECENT_MS
from tests.sim.injection.schedule import Fault, FaultKind
from tests.sim.scenario import NODES, SHARED_SKEW_MS
from tests.sim.simulator.world import _config

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
ALL_CLOCKS_WRONG = "all nodes with one wrong clock"
#: Stands for the wall clock among the keys. Its value is the skew in milliseconds.
CLOCK = "clock"
WRONG_VALUES = (
    (CLOCK, 8 * DAY_MS),
    (CLOCK, -8 * DAY_MS),
    ("log.cleanup.policy", "compact"),
    ("log.retention.ms", "1"),
    ("log.retention.minutes", "0"),
    ("log.retention.hours", "0"),
    ("log.retention.bytes", "0"),
    ("log.cleaner.delete.retention.ms", "0"),
    ("log.cleaner.min.compaction.lag.ms", "0"),
    ("producer.id.expiration.ms", "1"),
    ("transactional.id.expiration.ms", "1"),
    ("offsets.retention.minutes", "1"),
    ("log.message.timestamp.type", "LogAppendTime"),
    ("log.message.timestamp.before.max.ms", "0"),
    ("log.message.timestamp.after.max.ms", "0"),
    ("message.max.bytes", "0"),
    ("max.decompressed.message.bytes", "1"),
    ("log.segment.bytes", "14"),
    ("transaction.max.timeout.ms", "1"),
    ("offset.metadata.max.bytes", "0"),
    ("group.min.session.timeout.ms", "1800000"),
    ("group.max.session.timeout.ms", "6000"),
    ("group.max.size", "1"),
)


def set_clock(machine, skew_ms):
    machine.wall_skew_ms = skew_ms
    for running in machine.running.values():
        running.clock.wall_skew_ms = skew_ms


def give(world, node, wrong):
    """Give a node the wrong values, and all others as the scenario has them. Settings apply from the next start."""
    machine, settings = world.machines[node], {name: value for name, value in wrong.items() if name != CLOCK}
    machine.config = _config(node, world.scenario.properties | settings)
    set_clock(machine, wrong.get(CLOCK, 0))


class DifferingNodes:
    """Does nothing unless the scenario asks for it. The last wrong values stay until the run ends."""

    def __init__(self, world):
        self._world = world
        self._random = random.Random(world.scenario.seed)
        self._task = None

    def start(self, injector):
        if self._world.scenario.nodes_differ:
            self._task = self._world.act(self._run(injector), "differing nodes")

    def calm(self):
        if self._task is not None:
            self._task.cancel()

    async def finish(self, timeout_s):
        pass

    async def _run(self, injector):
        rng = self._random
        while True:
            await asyncio.sleep(rng.uniform(0.0, 2.0))
            if rng.random() < 0.25:
                await self._set_all_clocks_back(rng.uniform(1.0, 4.0))
            node, clocks = rng.choice(NODES), WRONG_VALUES[:2]
            wrong = dict(rng.sample(WRONG_VALUES, rng.choice((0, 2, 8))) or rng.sample(clocks, 1))
            await self._give(injector, node, wrong)
            self._world.observer.count("nodes with a wrong clock" if CLOCK in wrong else "nodes with wrong settings")
            await asyncio.sleep(rng.uniform(2.0, 10.0))
            await self._give(injector, node, {})
            await self._until_forgotten()

    async def _set_all_clocks_back(self, duration_s):
        """By more than a producer lasts, as on one machine. Kafka would expire nothing else of a run for that."""
        machines = self._world.machines.values()
        for machine in machines:
            set_clock(machine, -SHARED_SKEW_MS)
        self._world.observer.count(ALL_CLOCKS_WRONG)
        try:
            await asyncio.sleep(duration_s)
        finally:
            for machine in machines:
                set_clock(machine, 0)
        await self._until_forgotten()

    async def _until_forgotten(self):
        await self._world.wait_for(self._has_no_wrong_reading, float("inf"), 0.5)
        await asyncio.sleep(RECENT_MS / 1000)

    async def _give(self, injector, node, wrong):
        machine = self._world.machines[node]
        give(self._world, node, wrong)

        def is_in_effect():
            running = machine.running.get("broker")
            return running and running.server._config.properties.explicit == machine.config.properties.explicit

        while not is_in_effect():
            injector.strike(Fault(at_s=0.0, kind=FaultKind.STOP_BROKER, node=node, duration_s=0.02))
            await self._world.wait_for(is_in_effect, 5.0)

    def _has_no_wrong_reading(self):
        """A broker that is cut off remembers a wrong clock, which would make a second wrong clock the majority."""
        for broker in self._world.observer.brokers.values():
            replicas, clock = broker.server._replicas, broker.server._clock
            for reading in replicas.witnesses._peers._readings.values() if replicas else ():
                if abs(reading.origin_ms + clock.now_ms() - clock.host.wall_ms()) > HOUR_MS:
                    return False
        return True
