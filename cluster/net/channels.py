"""A pool of gRPC channels, one for each endpoint that the process connects to.

Nodes may restart on different ports, so the pool is bounded: the least recently used idle channel is closed first.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Callable
from typing import Final

import grpc
import grpc.aio

from cluster.ids import Endpoint

#: At this many channels, idle ones are closed. Channels in use are never closed.
CHANNELS_MAX: Final = 32
#: A failed channel is replaced once it is this old. gRPC would retry by itself, but its backoff for an unresolvable
#: host name grows to two minutes.
FAILED_AGE_S: Final = 1.0


class Channels:
    """The channel pool. `dial` creates a channel for an address without waiting for it to connect."""

    def __init__(self, dial: Callable[[str], grpc.aio.Channel], capacity: int = CHANNELS_MAX) -> None:
        self._dial = dial
        self._capacity = capacity
        #: The least recently used first.
        self._channels: OrderedDict[Endpoint, grpc.aio.Channel] = OrderedDict()
        #: The creation time of each channel, on the event loop's clock.
        self._created_s: dict[Endpoint, float] = {}
        #: The number of active calls and streams per endpoint. Idle endpoints are omitted.
        self._uses: dict[Endpoint, int] = {}
        self._closing: set[asyncio.Task[None]] = set()

    def __len__(self) -> int:
        return len(self._channels)

    def acquire(self, peer: Endpoint) -> grpc.aio.Channel:
        """Acquire the channel to `peer` for one call or stream. The caller must call `release` afterwards."""
        if self._has_failed(peer):
            self._discard(peer)
        channel = self._channels.get(peer)
        if channel is None:
            self._evict_idle()
            channel = self._channels[peer] = self._dial(str(peer))
            self._created_s[peer] = asyncio.get_running_loop().time()
        self._channels.move_to_end(peer)
        self._uses[peer] = self._uses.get(peer, 0) + 1
        return channel

    def release(self, peer: Endpoint) -> None:
        remaining = self._uses[peer] - 1
        if remaining:
            self._uses[peer] = remaining
        else:
            del self._uses[peer]

    async def close(self) -> None:
        """Close all channels, which cancels their calls and streams."""
        channels = list(self._channels.values())
        self._channels.clear()
        for channel in channels:
            await channel.close()
        await asyncio.gather(*self._closing)

    def _has_failed(self, peer: Endpoint) -> bool:
        channel = self._channels.get(peer)
        return (
            channel is not None
            and peer not in self._uses
            and asyncio.get_running_loop().time() - self._created_s[peer] >= FAILED_AGE_S
            and channel.get_state() is grpc.ChannelConnectivity.TRANSIENT_FAILURE
        )

    def _evict_idle(self) -> None:
        for peer in [peer for peer in self._channels if peer not in self._uses]:
            if len(self._channels) < self._capacity:
                return
            self._discard(peer)

    def _discard(self, peer: Endpoint) -> None:
        """Remove the idle channel to `peer` from the pool, and close it."""
        channel = self._channels.pop(peer)
        del self._created_s[peer]
        task = asyncio.ensure_future(channel.close())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)
