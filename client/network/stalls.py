"""Detects connections to a broker that has stopped responding, such as a paused process or a partitioned machine.

Such a connection stays open, and only a timeout would end it. But the cluster fences the broker much sooner. So when a
connection has made no progress for a while, the client asks another broker, and closes its connections to brokers that
are fenced. The requests in flight fail as after a disconnect and are retried elsewhere.

Source: KIP-700 (DescribeCluster), KIP-1073 (fenced brokers).
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Mapping
from contextlib import suppress
from typing import Final

from client.network.background import Background
from cluster.errors import KafkaError
from cluster.ids import Endpoint
from cluster.seams import Clock, Timer

#: How often connections are checked. Longer than the default wait of a fetch, so that an idle consumer is not stalled.
CHECK_INTERVAL_MS: Final = 600


class StallWatch:
    """Calls `on_stall` with the endpoints that made no progress between two checks.

    `pending_operations` returns one entry per busy connection: a key that changes with every response, and the
    endpoint. It returns None if no connection is open, which stops the checks until the next `start`.
    """

    def __init__(
        self,
        clock: Clock,
        background: Background,
        pending_operations: Callable[[], Mapping[Hashable, Endpoint] | None],
        on_stall: Callable[[set[Endpoint]], Awaitable[None]],
    ) -> None:
        self._clock = clock
        self._background = background
        self._pending_operations = pending_operations
        self._on_stall = on_stall
        self._previous: Mapping[Hashable, Endpoint] = {}
        self._timer: Timer | None = None
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start the periodic checks. Idempotent."""
        if self._timer is None:
            self._timer = self._clock.call_later_ms(CHECK_INTERVAL_MS, self._check)

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _check(self) -> None:
        self._timer = None
        pending_operations = self._pending_operations()
        if pending_operations is None:
            return
        stalled = {endpoint for key, endpoint in pending_operations.items() if key in self._previous}
        self._previous = pending_operations
        if stalled and (self._task is None or self._task.done()):
            self._task = self._background.own(asyncio.create_task(self._report(stalled), name="stalled connections"))
        self.start()

    async def _report(self, stalled: set[Endpoint]) -> None:
        # If no other broker responds, the stalled requests still have their own timeouts.
        with suppress(KafkaError):
            await self._on_stall(stalled)
