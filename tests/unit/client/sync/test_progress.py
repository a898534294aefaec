"""A consumer that handles each record within max.poll.interval.ms gets each once, and commits on the way."""

import asyncio
import random

import pytest

from client import Consumer, sync
from cluster.host.steady_clock import SteadyClock
from cluster.wire.messages.groups import LEAVE_GROUP
from cluster.wire.messages.offsets import OFFSET_COMMIT
from tests.unit.client.consumer.rig import fill, settings

INTERVAL_MS, NEVER_MS, RECORDS = 100_000, 10**8, 25


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("is_blocking", [True, False])
def test_slow_iteration_makes_progress(fake, monkeypatch, is_blocking, seed):
    rng, work_ms, now_ms = random.Random(seed), [], SteadyClock.now_ms
    monkeypatch.setattr(SteadyClock, "now_ms", lambda clock: now_ms(clock) + sum(work_ms))
    fill(fake.topics["orders"].logs[0], *["x"] * RECORDS)
    config = settings(fake, max_poll_interval_ms=INTERVAL_MS, session_timeout_ms=NEVER_MS, request_timeout_ms=NEVER_MS)

    async def read(next_record):
        for offset in range(RECORDS):
            assert (await next_record()).offset == offset
            work_ms.append(rng.choice([0, 50, rng.randrange(INTERVAL_MS * 7 // 10)]))
            await asyncio.sleep(0.01)
            assert not fake.requests_of(LEAVE_GROUP)
            assert all(
                each.topics[0].partitions[0].committed_offset <= offset for each in fake.requests_of(OFFSET_COMMIT)
            )
        while not fake.requests_of(OFFSET_COMMIT):  # noqa: ASYNC110
            await asyncio.sleep(0.01)

    async def main():
        if is_blocking:
            with sync.Consumer(config) as consumer:
                consumer.subscribe("orders")
                await read(lambda: asyncio.to_thread(next, consumer))
        else:
            async with Consumer(config) as consumer:
                consumer.subscribe("orders")
                await read(consumer.__anext__)

    asyncio.run(asyncio.wait_for(main(), 30))
