"""A producer whose batches have grown delivers its records when the link slows down, as one with small batches does."""

import pytest

from client import Producer
from client.producer.closing import flush_quietly
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.sim.applications.site import Site
from tests.sim.simulator.wire import End


def write_over_a_link_that_slows_down(monkeypatch, settings, timeout_ms, bytes_per_s, count, partition_count):
    """Return the number of records that have failed. The others must be stored once."""
    site, send, values, counters = Site(1), End.send, [], []

    def send_slowly(end, payload, size):
        if end.machine == "application":
            end._last_s = max(end._last_s, site.loop.time()) + size / bytes_per_s
        send(end, payload, size)

    async def write(producer, count):
        for _ in range(count):
            values.append(b"%05d" % len(values) * 200)
            await producer.send("orders", values[-1], partition=len(values) % partition_count)
        await flush_quietly(producer)

    async def program():
        # Requests for metadata wait behind the batches on the same connection.
        async with site.client(
            Producer, request_timeout_ms=timeout_ms, metadata_max_age_ms=700, **settings
        ) as producer:
            await write(producer, 1500)
            monkeypatch.setattr(End, "send", send_slowly)
            await write(producer, count)
            counters.append(producer.counters)

    async def story(site):
        site.start_cluster(1)
        partitions = await site.create("orders", partition_count)
        await site.start(program())
        stored = [each.value for each in await site.stored(partitions)]
        assert len(stored) == len(set(stored)) >= len(values) - counters[0].failed

    site.run(story)
    return counters[0].failed


@pytest.mark.parametrize("settings", [{}, {"batch_size": 16384}], ids=["grown", "small"])
@pytest.mark.parametrize("load", [(30_000, 5000, 300, 1), (1000, 40_000, 2000, 1), (1000, 100_000, 3000, 3)], ids=str)
def test_queued_batches_get_through_a_link_that_has_slowed_down(monkeypatch, settings, load):
    assert write_over_a_link_that_slows_down(monkeypatch, settings, *load) == 0


@known_fault
def test_grown_batches_may_use_all_of_the_delivery_timeout_on_a_link_that_has_slowed_down(monkeypatch):
    assert write_over_a_link_that_slows_down(monkeypatch, {}, 30_000, 5000, 500, 1) == 0, KNOWN_FAULT
