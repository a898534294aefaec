"""Serves history queries and compresses queued entries, both in short steps that do not delay Raft or heartbeats."""

import asyncio
from collections.abc import Callable
from typing import Final

from cluster.metadata.history import QUERY_HISTORY, HistoryPage, HistoryQuery
from cluster.metadata.serde import codec
from cluster.seams import Clock, Net
from controller.history.store import History, HistorySearch

#: Fewer queued records than this use little memory, and wait for the next query or snapshot.
_QUEUED_RECORDS_MIN: Final = 1000
#: The delay before compressing, in which a failover completes.
_COMPRESS_DELAY_MS: Final = 2000


class HistoryService:
    def __init__(self, history: History, net: Net, clock: Clock) -> None:
        self._history = history
        self._clock = clock
        self._queue_is_long = asyncio.Event()
        net.serve_call(QUERY_HISTORY, self._query)

    def on_entry(self) -> None:
        if self._history.queued_records >= _QUEUED_RECORDS_MIN:
            self._queue_is_long.set()

    async def run(self) -> None:
        """Compress the queue whenever it has grown long. Runs until cancelled."""
        while True:
            await self._queue_is_long.wait()
            await self._clock.sleep_ms(_COMPRESS_DELAY_MS)
            self._queue_is_long.clear()
            await _run_in_steps(self._history.compress_next)

    async def _query(self, _peer: str, data: bytes) -> bytes:
        query = codec(HistoryQuery).decode(data)
        await _run_in_steps(self._history.compress_next)
        search = HistorySearch(query, self._history.blocks_after(query.after_offset))
        await _run_in_steps(search.search_next)
        return codec(HistoryPage).encode(search.result())


async def _run_in_steps(step: Callable[[], bool]) -> None:
    """Call `step` until it returns False, and let other tasks run between the calls."""
    for _ in iter(step, False):
        await asyncio.sleep(0)
