"""Requests for records that are not in the page cache wait for the disk, and the event loop does not."""

import asyncio

import pytest

from broker.log.config import LogConfig
from broker.log.deletion.policy import scratch_policy
from broker.log.files import FileCache
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import Medium, SimDisk
from tests.unit.broker.api.fetch.rig import asked, fetch_request, offsets, partitions_of, put
from tests.unit.broker.api.rig import WALL_MS, Broker, cluster_image, partition_image

DISK_S = 3


async def broker_with_a_cold_first_partition(directory):
    broker, medium = Broker(directory, cluster_image({"t": [partition_image(), partition_image()]})), Medium(1)
    broker.replicas._files = FileCache(SimDisk(medium), scratch_policy())
    for number in range(2):
        broker.replicas.add("t", number, LogConfig(segment_bytes=100))
        put(broker, "a", "b", "c", partition=number)
    await asyncio.sleep(1)
    for path, inode in medium.files().items():
        inode.is_cached = not path.startswith("t-0/")
    medium.health.delay_s = DISK_S
    medium.blocking_calls.clear()
    return broker, medium


@pytest.mark.parametrize(("max_wait_ms", "min_bytes"), [(0, 0), (0, 1), (10, 1)])
def test_a_fetch_waits_for_cold_records_even_beyond_its_time_limit(tmp_path, max_wait_ms, min_bytes):
    async def scene():
        broker, medium = await broker_with_a_cold_first_partition(tmp_path)
        waiting = broker.ask_later(fetch_request(0, max_wait_ms=max_wait_ms, min_bytes=min_bytes), 12)
        broker.clock.advance(100)
        await asyncio.sleep(3 * DISK_S + 1)
        assert [offsets(each) for each in partitions_of(waiting.response)] == [[0]]
        assert medium.blocking_calls == {}

    run(scene)


def test_cached_records_do_not_wait_for_cold_ones(tmp_path):
    async def scene():
        broker, medium = await broker_with_a_cold_first_partition(tmp_path)
        response = broker.ask(fetch_request(0, 0, max_wait_ms=500), 12)
        assert [offsets(each) for each in partitions_of(response)] == [[], [0]]
        assert medium.blocking_calls == {}

    run(scene)


def test_a_lookup_by_time_waits_for_the_disk(tmp_path):
    async def scene():
        broker, medium = await broker_with_a_cold_first_partition(tmp_path)
        response = await broker.await_answer(asked(WALL_MS), 9)
        assert [(each.error_code, each.offset) for each in response.topics[0].partitions] == [(0, 0)]
        assert medium.blocking_calls == {}

    run(scene)
