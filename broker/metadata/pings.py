"""Asks all other unfenced brokers whether they are alive, and how new their metadata is.

A response shows only that its broker was alive after the ping was sent. A caller therefore never joins a round that has
begun: all callers that arrive during a round share the next one.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from google.protobuf.message import DecodeError

from broker.metadata.cluster_view import Images
from cluster.metadata.image import BrokerImage
from cluster.rpc.broker_pb2 import PingResponse
from cluster.seams import Clock, Net, Refused, Spawner, Unavailable

PING: Final = "broker.Broker/Ping"
TIMEOUT_MS: Final = 100
#: After a failed round, no ping is sent for this long. The cause usually lasts: a blocked link, or an older release.
PAUSE_MS: Final = 1000


class BrokerPings:
    """Sends this broker's pings, and responds to those of the others."""

    def __init__(self, *, broker_id: int, net: Net, clock: Clock, spawner: Spawner, metadata: Images) -> None:
        self._broker_id = broker_id
        self._net = net
        self._clock = clock
        self._spawner = spawner
        self._metadata = metadata
        #: The callers that wait for the next round.
        self._waiting: list[asyncio.Future[int | None]] = []
        self._is_running = False
        self._paused_until_ms = clock.now_ms()
        net.serve_call(PING, self._serve)

    async def wait_unless_current(self, next_change: Callable[[int], Awaitable[object]], timeout_ms: int) -> None:
        """Like `next_change(timeout_ms)`, but return once all brokers have responded and none has newer metadata."""
        offset, deadline_ms = self._metadata.image.offset, self._clock.now_ms() + timeout_ms
        newest = await self.newest_offset(timeout_ms)
        is_current = newest is not None and newest <= offset
        remaining_ms = deadline_ms - self._clock.now_ms()
        if not is_current and self._metadata.image.offset == offset and remaining_ms > 0:
            await next_change(remaining_ms)

    async def newest_offset(self, timeout_ms: int) -> int | None:
        """Return the highest metadata offset among the brokers, or None unless all of them respond in time."""
        caller: asyncio.Future[int | None] = asyncio.get_running_loop().create_future()
        self._waiting.append(caller)
        if not self._is_running:
            self._is_running = True
            self._spawner.spawn(self._run(), "ping-brokers")
        timer = self._clock.call_later_ms(timeout_ms, lambda: _complete(caller, None))
        try:
            return await caller
        finally:
            timer.cancel()

    async def is_current(self, timeout_ms: int) -> bool:
        """Return whether no running broker has newer metadata. A broker whose port is closed counts as down."""
        offsets = await asyncio.gather(*(self._ping(each, timeout_ms, if_refused=-1) for each in self._others()))
        return all(offset is not None and offset <= self._metadata.image.offset for offset in offsets)

    async def _run(self) -> None:
        while self._waiting:
            callers, self._waiting = self._waiting, []
            newest = None if self._clock.now_ms() < self._paused_until_ms else await self._round()
            for caller in callers:
                _complete(caller, newest)
        self._is_running = False

    async def _round(self) -> int | None:
        own_offset = self._metadata.image.offset
        offsets = await asyncio.gather(*(self._ping(each, TIMEOUT_MS) for each in self._others()))
        received = [offset for offset in offsets if offset is not None]
        if len(received) < len(offsets):
            self._paused_until_ms = self._clock.now_ms() + PAUSE_MS
            return None
        return max(received, default=own_offset)

    def _others(self) -> list[BrokerImage]:
        brokers = self._metadata.image.brokers.values()
        return [each for each in brokers if each.broker_id != self._broker_id and not each.fenced]

    async def _ping(self, broker: BrokerImage, timeout_ms: int, if_refused: int | None = None) -> int | None:
        try:
            response = await self._net.call(broker.node_endpoint, PING, b"", timeout_ms, receiver=broker.name)
            return PingResponse.FromString(response).metadata_offset
        except Refused:
            return if_refused
        except (Unavailable, DecodeError):
            return None

    async def _serve(self, caller: str, request: bytes) -> bytes:
        return PingResponse(metadata_offset=self._metadata.image.offset).SerializeToString()


def _complete(caller: "asyncio.Future[int | None]", newest: int | None) -> None:
    if not caller.done():
        caller.set_result(newest)
