"""A round of pings proves that all other brokers were alive after its callers arrived."""

import asyncio
from dataclasses import replace

import pytest

from broker.metadata.pings import PAUSE_MS, BrokerPings
from cluster.seams import Refused, Unavailable
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.api.rig import LoopSpawner, broker_image, cluster_image

#: The time that a ping takes in each direction.
ONE_WAY_S = 0.001


class Broker:
    """One broker's `Net`, metadata and pings. `fault` is how it treats the pings of the others."""

    def __init__(self, cluster, broker_id, image):
        self.cluster, self.image, self.fault, self.pinged = cluster, image, None, 0
        self.pings = BrokerPings(broker_id=broker_id, net=self, clock=LoopClock(), spawner=LoopSpawner(), metadata=self)

    def serve_call(self, method, handler):
        self.handler = handler

    async def call(self, endpoint, method, request, timeout_ms, *, receiver):
        peer = self.cluster[int(endpoint.host.removeprefix("host-"))]
        peer.pinged += 1
        await asyncio.sleep(ONE_WAY_S)
        if peer.fault == "frozen":
            await asyncio.sleep(timeout_ms / 1000)
        if peer.fault == "refusing":
            raise Refused(peer.fault)
        if peer.fault in ("dead", "frozen"):
            raise Unavailable(peer.fault)
        response = b"\xff" if peer.fault == "garbled" else await peer.handler("broker", request)
        await asyncio.sleep(ONE_WAY_S)
        return response


def three_brokers(image=None):
    image = image or replace(cluster_image({}, brokers=[broker_image(each) for each in (1, 2, 3)]), offset=1)
    cluster = {}
    cluster.update({broker_id: Broker(cluster, broker_id, image) for broker_id in (1, 2, 3)})
    return cluster.values()


def test_the_result_is_the_newest_offset_of_the_other_brokers():
    async def main():
        first, second, third = three_brokers()
        second.image = replace(second.image, offset=7)
        assert await first.pings.newest_offset(5) == 7
        assert (first.pinged, second.pinged, third.pinged) == (0, 1, 1)

    run(main)


@pytest.mark.parametrize(
    ("offset", "fault", "is_current"),
    [
        (0, None, True),
        (1, None, True),
        (2, None, False),
        (1, "refusing", True),
        (1, "dead", False),
        (1, "frozen", False),
    ],
)
def test_the_metadata_is_current_if_each_broker_is_down_or_has_no_newer(offset, fault, is_current):
    async def main():
        first, second, _ = three_brokers()
        second.image, second.fault = replace(second.image, offset=offset), fault
        assert await first.pings.is_current(1000) == is_current

    run(main)


def test_a_fenced_broker_is_not_pinged():
    async def main():
        brokers = [broker_image(1), broker_image(2, fenced=True), broker_image(3, fenced=True)]
        first, second, third = three_brokers(replace(cluster_image({}, brokers=brokers), offset=4))
        assert await first.pings.newest_offset(5) == 4
        assert second.pinged == third.pinged == 0

    run(main)


@pytest.mark.parametrize("fault", ["dead", "frozen", "garbled", "refusing"])
def test_one_broker_without_a_valid_response_gives_no_result_and_pauses_the_pings(fault):
    async def main():
        first, second, _ = three_brokers()
        second.fault, now = fault, asyncio.get_running_loop().time
        started = now()
        assert await first.pings.newest_offset(5) is None
        assert now() - started <= 0.0051
        await asyncio.sleep(PAUSE_MS / 2000)
        second.fault = None
        assert await first.pings.newest_offset(5) is None
        assert second.pinged == 1
        await asyncio.sleep(PAUSE_MS / 1000)
        assert await first.pings.newest_offset(5) == 1

    run(main)


def test_a_response_to_an_earlier_ping_does_not_count():
    async def main():
        first, second, _ = three_brokers()
        early = asyncio.ensure_future(first.pings.newest_offset(50))
        await asyncio.sleep(1.5 * ONE_WAY_S)
        # The response of the dead broker is still on its way.
        second.fault = "dead"
        assert (await first.pings.newest_offset(50), await early) == (None, 1)

    run(main)


def test_all_callers_during_a_round_share_the_next_one_even_if_some_leave():
    async def main():
        first, second, _ = three_brokers()
        callers = []
        for _ in range(100):
            callers.append(asyncio.ensure_future(first.pings.newest_offset(50)))
            await asyncio.sleep(ONE_WAY_S / 100)
        for leaving in (callers.pop(0), callers.pop()):
            leaving.cancel()
        assert await asyncio.gather(*callers) == [1] * 98
        assert second.pinged == 2

    run(main)
