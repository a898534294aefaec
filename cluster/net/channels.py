"""A pool of gRPC channels, one for each receiver at each endpoint that the process connects to.

Nodes may restart on different ports, so the pool is bounded: the least recently used idle channel is closed first.
An unused channel is closed too, because its pings wake grpcio's threads about 30 times a second.
"""

import asyncio
from collections import Counter, OrderedDict
from collections.abc import Callable
from typing import Final

import grpc
import grpc.aio

from cluster.ids import Endpoint
from cluster.net.receivers import UNNAMED_S

#: At this many channels, idle ones are closed. Channels in use are never closed.
CHANNELS_MAX: Final = 32
#: A failed channel is replaced once it is this old. gRPC would retry by itself, but its backoff for an unresolvable
#: host name grows to two minutes.
FAILED_AGE_S: Final = 1.0
#: A channel is closed after this long without a call or a stream. Periodic calls come more often.
IDLE_S: Final = 5.0

_Key = tuple[Endpoint, str]


class Channels:
    """The channel pool. `dial` creates a channel for an address without waiting for it to connect."""

    def __init__(self, dial: Callable[[str], grpc.aio.Channel], capacity: int = CHANNELS_MAX) -> None:
        self._dial = dial
        self._capacity = capacity
        #: The least recently used first.
        self._channels: OrderedDict[_Key, grpc.aio.Channel] = OrderedDict()
        #: The key and the creation time, on the event loop's clock, of each channel in the pool.
        self._pooled: dict[grpc.aio.Channel, tuple[_Key, float]] = {}
        #: The number of active calls and streams of each channel that has any, also if it has left the pool.
        self._uses: Counter[grpc.aio.Channel] = Counter()
        #: The timer of each pooled channel that is not in use.
        self._idle_timers: dict[grpc.aio.Channel, asyncio.TimerHandle] = {}
        #: The pooled channels for `ANY_RECEIVER` that have connected, and so have begun their `UNNAMED_S`.
        self._expiring: set[grpc.aio.Channel] = set()
        self._closing: set[asyncio.Task[None]] = set()
        #: Held so that grpcio stays initialized. It shuts down when the last channel of the process is freed.
        self._last_closed: grpc.aio.Channel | None = None

    def __len__(self) -> int:
        return len(self._channels)

    def acquire(self, peer: Endpoint, receiver: str) -> grpc.aio.Channel:
        """Acquire a channel for one call or stream. The caller must call `release` afterwards."""
        key, loop = (peer, receiver), asyncio.get_running_loop()
        channel = self._channels.get(key)
        if channel is not None and self._has_failed(channel):
            self.retire(channel)
            channel = None
        if channel is None:
            self._evict_idle()
            channel = self._channels[key] = self._dial(str(peer))
            self._pooled[channel] = key, loop.time()
        self._channels.move_to_end(key)
        self._cancel_idle_timer(channel)
        self._uses[channel] += 1
        return channel

    def release(self, channel: grpc.aio.Channel) -> None:
        if channel in self._pooled and channel not in self._expiring:
            (_, receiver), _ = self._pooled[channel]
            if not receiver and channel.get_state() is grpc.ChannelConnectivity.READY:
                self._expiring.add(channel)
                asyncio.get_running_loop().call_later(UNNAMED_S, self.retire, channel)
        self._uses[channel] -= 1
        if not self._uses[channel]:
            del self._uses[channel]
            if channel not in self._pooled:
                self._close_soon(channel)
                return
            self._idle_timers[channel] = asyncio.get_running_loop().call_later(IDLE_S, self.retire, channel)

    def retire(self, channel: grpc.aio.Channel) -> None:
        """Let the next caller resolve the name again, and close `channel` once it is idle."""
        self._cancel_idle_timer(channel)
        self._expiring.discard(channel)
        if channel in self._pooled:
            del self._channels[self._pooled.pop(channel)[0]]
            if channel not in self._uses:
                self._close_soon(channel)

    async def close(self) -> None:
        """Close all channels, which cancels their calls and streams."""
        channels = list(dict.fromkeys((*self._pooled, *self._uses)))
        self._channels.clear()
        self._pooled.clear()
        for channel in channels:
            self._cancel_idle_timer(channel)
            await channel.close()
        await asyncio.gather(*self._closing)
        self._last_closed = None

    def _cancel_idle_timer(self, channel: grpc.aio.Channel) -> None:
        if (timer := self._idle_timers.pop(channel, None)) is not None:
            timer.cancel()

    def _has_failed(self, channel: grpc.aio.Channel) -> bool:
        return (
            channel not in self._uses
            and asyncio.get_running_loop().time() - self._pooled[channel][1] >= FAILED_AGE_S
            and channel.get_state() is grpc.ChannelConnectivity.TRANSIENT_FAILURE
        )

    def _evict_idle(self) -> None:
        for channel in [each for each in self._channels.values() if each not in self._uses]:
            if len(self._channels) < self._capacity:
                return
            self.retire(channel)

    def _close_soon(self, channel: grpc.aio.Channel) -> None:
        self._last_closed = channel
        task = asyncio.ensure_future(channel.close())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)
