"""The original of a dead letter without a copy is never confused with another record."""

import asyncio

import pytest

from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.ids import TopicPartition
from tests.unit.client.fake_cluster import FakeCluster
from tools.replay.originals import read_original

GIVEN_UP_MS = 1_700_000_000_000


@pytest.mark.parametrize(
    ("written_ms", "place", "is_found"),
    [
        (GIVEN_UP_MS, ("jobs", 0, 0), True),
        pytest.param(GIVEN_UP_MS + 1, ("jobs", 0, 0), False, id="the topic was created again"),
        pytest.param(GIVEN_UP_MS, ("jobs", 0, 1), False, id="with fewer records"),
        pytest.param(GIVEN_UP_MS, ("jobs", 1, 0), False, id="with fewer partitions"),
    ],
)
def test_only_the_record_that_was_given_up_is_returned(written_ms, place, is_found):
    async def main():
        async with FakeCluster() as fake:
            fake.add_topic("jobs")
            settings = {"bootstrap.servers": fake.bootstrap_servers}
            async with Producer(settings) as producer, Consumer(settings) as consumer:
                await producer.send("jobs", b"job", timestamp_ms=written_ms)
                await producer.flush()
                return await read_original(consumer, TopicPartition(*place[:2]), place[2], GIVEN_UP_MS, 30_000)

    found = asyncio.run(main())
    assert (found and found.value) == (b"job" if is_found else None)
