"""Brokers that poll each other's views."""

import asyncio

from broker.peer_state.polling import Polling
from cluster.seams import Refused, Unavailable
from cluster.tasks.wakeup import Wakeup
from tests.fakes.clocks import LoopClock
from tests.unit.broker.peer_state.rig import image_of, peer_table

#: The time that a call takes in each direction.
ONE_WAY_S = 0.001
SLOW_MS = 1500


class Broker:
    """One broker's `Net`, metadata and polling. `fault` is how it treats the calls of the others."""

    def __init__(self, cluster, broker_id, image):
        self.cluster, self.image, self.fault, self.asked = cluster, image, None, 0
        self.handlers, self.files = {}, {}
        self.peers = peer_table(LoopClock(), lambda: self.image, broker_id)
        self.polling = Polling(
            peers=self.peers,
            net=self,
            own_node=[broker_id],
            controllers=dict,
            own_file={"id": str(broker_id)},
            on_file=self.files.__setitem__,
            periodic_due=(periodic_due := Wakeup()),
            is_out_of_descriptors=lambda: self.fault == "out of descriptors",
        )
        self.peers.clock.on_outvoted = periodic_due.set
        self.tasks = [asyncio.ensure_future(self.polling.run_quick_rounds())]

    def serve_call(self, method, handler):
        self.handlers[method] = handler

    async def is_current(self, timeout_ms=5):
        """Return whether a client's wait ends early."""

        async def next_change(remaining_ms):
            await asyncio.sleep(remaining_ms / 1000)

        began_ms = self.peers.clock.now_ms()
        await self.polling.wait_unless_current(next_change, timeout_ms)
        assert self.peers.clock.now_ms() - began_ms <= timeout_ms + 1
        return self.peers.clock.now_ms() - began_ms < timeout_ms

    async def call(self, endpoint, method, request, timeout_ms, *, receiver):
        peer = self.cluster[int(endpoint.host.removeprefix("host-"))]
        peer.asked += 1
        await asyncio.sleep(ONE_WAY_S)
        if peer.fault == "frozen":
            await asyncio.sleep(timeout_ms / 1000)
        if peer.fault == "slow":
            await asyncio.sleep(min(timeout_ms, SLOW_MS) / 1000)
            if timeout_ms < SLOW_MS:
                raise Unavailable(peer.fault)
        if peer.fault == "stalls the caller":
            await asyncio.sleep(20)
        if peer.fault == "refusing":
            raise Refused(peer.fault)
        if peer.fault in ("dead", "frozen", "stalls the caller"):
            raise Unavailable(peer.fault)
        response = b"\xff" if peer.fault == "garbled" else await peer.handlers[method]("broker", request)
        await asyncio.sleep(ONE_WAY_S)
        return response


def three_brokers(image=None):
    image = image or image_of(1, 2, 3)
    cluster = {}
    cluster.update({broker_id: Broker(cluster, broker_id, image) for broker_id in (1, 2, 3)})
    return cluster.values()
