"""Leaders and producers that hear of an election late.

In each round a leader is paused until it is replaced, and wakes to writes with acks=1. Idempotent producers take their
metadata at that time, and use it long after the leadership has gone back. The history of the run judges all writes.

No acknowledged record is lost, and no batch passes an earlier one (S15).
"""

import asyncio
import random
from contextlib import contextmanager

from tests.sim.replication.producers import LateProducer, LeaderOnlyProducer
from tests.sim.simulator.loop import Violation

PRODUCERS = 6
#: Choices for the time from an election to the next write. The longest exceeds the brokers' timeouts and the age of a
#: client's metadata. From 20 s on, the producers' state has expired.
IDLE_S = (0, 0, 2, 2, 8, 8, 40, 40, 40, 70, 70, 620)
_STALL_S = 0.3
_ELECTION_S = 60


class LateNews:
    def __init__(self, world, workload):
        self._world = world
        self._workload = workload
        self._partition = workload.partitions[0]
        self._random = random.Random(world.scenario.seed * 275_604_541 + 41)
        self._is_calm = False

    def start(self):
        self._rounds = self._world.act(self._run(), "late news", self._workload.client()[1])

    async def calm(self):
        self._is_calm = True
        await self._rounds

    async def finish(self, timeout_s):
        pass

    async def _run(self):
        await asyncio.sleep(1)
        while not self._is_calm:
            await self._round()

    async def _round(self):
        writer = self._new(LeaderOnlyProducer)
        producers = [self._new(LateProducer) for _ in range(PRODUCERS)]
        for producer in producers[::2]:
            await producer.write_in_a_row(self._partition)
        preferred = self._leader()
        await writer.hear_of(self._partition, preferred)
        with self._paused(preferred):
            await self._until(lambda: self._leader() not in (preferred, -1))
            successor = self._leader()
            await asyncio.gather(*(each.hear_of(self._partition, successor) for each in producers))
            writing = asyncio.ensure_future(writer.write_to_replaced_leader(self._partition))
            await asyncio.sleep(_STALL_S)
        await writing
        await self._until(lambda: self._leader() == preferred)
        await asyncio.sleep(self._random.choice(IDLE_S))
        with self._paused(successor):
            writing = asyncio.gather(*(each.write_in_a_row(self._partition) for each in producers))
            await asyncio.sleep(_STALL_S)
        await writing

    def _new(self, kind):
        return kind(self._workload.client()[0], self._workload.history, [self._partition])

    def _leader(self):
        return (self._world.observer.leadership(self._partition) or (-1,))[0]

    async def _until(self, condition):
        if not await self._world.wait_for(condition, _ELECTION_S):
            raise Violation(f"L1: broker {self._leader()} still leads {self._partition} after {_ELECTION_S} s")

    @contextmanager
    def _paused(self, broker_id):
        process = self._world.machines[broker_id].running["broker"].process
        self._world.loop.pause(process)
        yield
        self._world.loop.resume(process)
