"""A bounded in-memory history of metadata entries. It serves the brokers' Watch streams.

A watcher that is further behind than the history gets a snapshot. Each entry is encoded once, when a watcher first
needs it. Watchers have no queues: the next update is built when the stream can accept it, so a slow watcher uses no
extra memory. A watcher whose stream stays blocked for too long is disconnected.
"""

import asyncio
import logging
from collections import deque
from dataclasses import replace
from itertools import islice
from typing import Any, Final

from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import (
    WatchChunk,
    WatchRequest,
    WatchUpdate,
)
from cluster.metadata.records import (
    Cause,
    CausedRecord,
    MetadataEntry,
)
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import encode_image
from cluster.net.failures import cancel_and_wait
from cluster.seams import Clock, Stream, StreamBroken
from cluster.tasks.steps import SharedSteps, Steps
from cluster.tasks.turns import finish
from cluster.timeouts import DEFAULT_TIMEOUTS, Timeouts

log = logging.getLogger(__name__)

#: Size limits of the history. The newest entry is always kept, however many records it has.
ENTRIES_MAX = 10_000
RECORDS_MAX = 20_000
#: Entries are batched into updates of up to about this size.
UPDATE_BYTES = 2**20
CHUNK_BYTES = 2**20
WATCHERS_MAX = 1000

_ENTRY = codec(MetadataEntry)
_UPDATE = codec(WatchUpdate)
_CHUNK = codec(WatchChunk)
#: Watchers get this empty cause: they need only the records, and causes make up half of an entry's size.
_EMPTY_CAUSE: Final = Cause(event="")


class _CachedEntry:
    """An entry of the history with its cached encoding."""

    __slots__ = ("_encoded", "entry")

    def __init__(self, entry: MetadataEntry) -> None:
        self.entry = entry
        self._encoded: bytes | None = None

    @property
    def encoded(self) -> bytes:
        """The entry as it is sent to watchers, without its causes."""
        if self._encoded is None:
            records = tuple([CausedRecord(record=each.record, cause=_EMPTY_CAUSE) for each in self.entry.records])
            self._encoded = _ENTRY.encode(replace(self.entry, records=records))
        return self._encoded


class MetadataLog:
    """The history. The state machine appends to it and watchers read it, all on one event loop."""

    def __init__(self, clock: Clock, timeouts: Timeouts = DEFAULT_TIMEOUTS) -> None:
        self._clock = clock
        self._timeouts = timeouts
        self._image = MetadataImage()
        #: All entries above `_base_offset`, in order.
        self._history: deque[_CachedEntry] = deque()
        self._record_count = 0
        self._base_offset = -1
        self._change_future: asyncio.Future[None] | None = None
        self._snapshot: tuple[int, SharedSteps[bytes]] | None = None
        self._watchers = 0

    @property
    def image(self) -> MetadataImage:
        return self._image

    def on_entry(self, entry: MetadataEntry, image: MetadataImage) -> None:
        self._history.append(_CachedEntry(entry))
        self._record_count += len(entry.records)
        while len(self._history) > 1 and (len(self._history) > ENTRIES_MAX or self._record_count > RECORDS_MAX):
            dropped = self._history.popleft().entry
            self._base_offset = dropped.offset
            self._record_count -= len(dropped.records)
        self._image = image
        self._wake()

    def on_snapshot(self, image: MetadataImage) -> None:
        """Clear the history, because a snapshot has replaced the state."""
        self._history.clear()
        self._record_count = 0
        self._base_offset = image.offset
        self._image = image
        self._wake()

    def update_after(self, offset: int) -> Steps[tuple[int, WatchUpdate] | None]:
        """Return the next update for a watcher at `offset`, and the watcher's offset after that update.

        Return None if the watcher is up to date, or is ahead of this controller.
        """
        if offset >= self._image.offset:
            return None
        if offset < self._base_offset:
            if self._snapshot is None or self._snapshot[0] != self._image.offset:
                self._snapshot = (self._image.offset, SharedSteps(encode_image(self._image)))
            offset, encoding = self._snapshot
            return offset, WatchUpdate(snapshot=(yield from encoding.result()))
        missing = 0
        for cached in reversed(self._history):
            if cached.entry.offset <= offset:
                break
            missing += 1
        entries: list[bytes] = []
        size = 0
        for cached in islice(self._history, len(self._history) - missing, None):
            if entries and size + len(cached.encoded) > UPDATE_BYTES:
                break
            entries.append(cached.encoded)
            size += len(cached.encoded)
            offset = cached.entry.offset
        return offset, WatchUpdate(entries=tuple(entries))

    async def serve_watch(self, peer: str, stream: Stream) -> None:
        """Serve a Watch stream."""
        if self._watchers >= WATCHERS_MAX:
            log.warning("watch: rejecting %s: the limit of %d watchers is reached", peer, self._watchers)
            return
        self._watchers += 1
        try:
            request = codec(WatchRequest).decode(await stream.recv())
            # The broker sends nothing more, so this completes only when the stream ends.
            end = asyncio.ensure_future(stream.recv())
            try:
                await self._push(stream, request.offset, end)
            finally:
                await cancel_and_wait(end)
        except StreamBroken:
            pass
        except ValueError as error:
            log.warning("watch: disconnecting %s: %s", peer, error)
        finally:
            self._watchers -= 1

    async def _push(self, stream: Stream, offset: int, end: "asyncio.Future[bytes]") -> None:
        while not end.done():
            next_update = await finish(self.update_after(offset))
            if next_update is None:
                awaited: list[asyncio.Future[Any]] = [end, self._next_change()]
                await asyncio.wait(awaited, return_when=asyncio.FIRST_COMPLETED)
                continue
            offset, update = next_update
            data = _UPDATE.encode(update)
            for start in range(0, len(data), CHUNK_BYTES):
                piece = data[start : start + CHUNK_BYTES]
                chunk = _CHUNK.encode(WatchChunk(data=piece, last=start + CHUNK_BYTES >= len(data)))
                timer = self._clock.call_later_ms(self._timeouts.progress_ms, stream.abort)
                try:
                    await stream.send(chunk)
                finally:
                    timer.cancel()

    def _next_change(self) -> "asyncio.Future[None]":
        """Return a future that completes at the next metadata change."""
        if self._change_future is None:
            self._change_future = asyncio.get_running_loop().create_future()
        return self._change_future

    def _wake(self) -> None:
        if self._change_future is not None:
            self._change_future.set_result(None)
            self._change_future = None
