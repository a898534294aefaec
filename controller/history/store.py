"""The bounded history of decisions. It is part of the replicated state, so every controller has it. No I/O.

Events are kept in compressed blocks, and the oldest blocks are dropped. Describing and compressing the events of a
large failover takes longer than the failover itself, so new entries are only queued, and `compress_next` converts them
one block at a time. The resulting blocks do not depend on when that happens.
"""

import zlib
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from cluster.metadata.cluster_state import is_state_key
from cluster.metadata.history import (
    HistoryBlock,
    HistoryEntry,
    HistoryEvent,
    HistoryPage,
    HistoryQuery,
    HistoryScope,
)
from cluster.metadata.serde import codec
from cluster.wire.messages.history import EVENTS_PER_QUERY_MAX

#: The history keeps the newest blocks that fit both limits.
EVENTS_MAX = 50_000
SIZE_BYTES_MAX = 2**20
#: Above this number of queued records, `append` compresses at once.
QUEUED_RECORDS_MAX = 100_000
_EVENTS_PER_BLOCK: Final = 250
#: The approximate memory of a block and of a scope, besides their data and topic name.
_BLOCK_OVERHEAD_BYTES: Final = 220
_SCOPE_OVERHEAD_BYTES: Final = 100


class _QueuedEntry(NamedTuple):
    offset: int
    timestamp_ms: int
    record_count: int
    events: Iterator[HistoryEvent]


class History:
    def __init__(self) -> None:
        self._blocks: deque[HistoryBlock] = deque()
        self._event_count = 0
        self._size_bytes = 0
        self._queue: deque[_QueuedEntry] = deque()
        #: The number of records in entries that are not yet fully compressed.
        self.queued_records = 0

    def append(self, offset: int, timestamp_ms: int, record_count: int, events: Iterable[HistoryEvent]) -> None:
        """Queue an entry. `events` is iterated later."""
        while self.queued_records > QUEUED_RECORDS_MAX:
            self.compress_next()
        self._queue.append(_QueuedEntry(offset, timestamp_ms, record_count, iter(events)))
        self.queued_records += record_count

    def compress_next(self) -> bool:
        """Compress at most one block. Return False if nothing was queued."""
        if not self._queue:
            return False
        queued = self._queue[0]
        events = tuple(islice(queued.events, _EVENTS_PER_BLOCK))
        if len(events) < _EVENTS_PER_BLOCK:
            self.queued_records -= self._queue.popleft().record_count
        if events:
            self._add(_block(HistoryEntry(offset=queued.offset, timestamp_ms=queued.timestamp_ms, events=events)))
        return True

    def snapshot(self) -> tuple[HistoryBlock, ...]:
        while self.compress_next():
            pass
        return tuple(self._blocks)

    def restore(self, blocks: Iterable[HistoryBlock]) -> None:
        """Replace the history. A snapshot may have no blocks."""
        self._blocks.clear()
        self._queue.clear()
        self._event_count = self._size_bytes = self.queued_records = 0
        for block in blocks:
            self._add(block)

    def blocks_after(self, offset: int) -> list[HistoryBlock]:
        """Return the compressed blocks after `offset`, newest first."""
        blocks = []
        for block in reversed(self._blocks):
            if block.offset <= offset:
                break
            blocks.append(block)
        return blocks

    def _add(self, block: HistoryBlock) -> None:
        self._blocks.append(block)
        self._event_count += block.event_count
        self._size_bytes += _size_bytes(block)
        while self._event_count > EVENTS_MAX or self._size_bytes > SIZE_BYTES_MAX:
            dropped = self._blocks.popleft()
            self._event_count -= dropped.event_count
            self._size_bytes -= _size_bytes(dropped)


class HistorySearch:
    """Runs a query over `blocks` (newest first) in steps, so that the caller can do other work in between."""

    def __init__(self, query: HistoryQuery, blocks: Sequence[HistoryBlock]) -> None:
        self._query = query
        self._hidden = frozenset(query.hidden_scopes)
        self._scopes = tuple(dict.fromkeys(scope for block in blocks for scope in block.scopes))
        self._blocks = iter(blocks)
        self._remaining = min(query.limit, EVENTS_PER_QUERY_MAX)
        self._entries: list[HistoryEntry] = []

    def search_next(self) -> bool:
        """Search one block. Return False if the search is complete."""
        block = next(filter(self._may_match, self._blocks), None) if self._remaining > 0 else None
        if block is None:
            return False
        entry = codec(HistoryEntry).decode(zlib.decompress(block.data))
        events = tuple(filter(self._matches, entry.events))[-self._remaining :]
        if events:
            self._entries.append(HistoryEntry(offset=entry.offset, timestamp_ms=entry.timestamp_ms, events=events))
            self._remaining -= len(events)
        return True

    def result(self) -> HistoryPage:
        return HistoryPage(entries=tuple(reversed(self._entries)), scopes=self._scopes)

    def _may_match(self, block: HistoryBlock) -> bool:
        until_ms = self._query.until_ms
        return (until_ms is None or block.timestamp_ms <= until_ms) and any(map(self._is_selected, block.scopes))

    def _is_selected(self, scope: HistoryScope) -> bool:
        query = self._query
        if query.node_id is not None and scope.topic is not None:
            return False
        return query.topic in (None, scope.topic) and scope not in self._hidden

    def _matches(self, event: HistoryEvent) -> bool:
        query = self._query
        return (
            (query.partition is None or event.partition in (None, query.partition))
            and query.node_id in (None, event.node_id)
            and self._is_selected(event.scope)
            # These events are stored, but nobody has changed a setting.
            and not is_state_key(event.text.partition(": ")[2])
        )


def _block(entry: HistoryEntry) -> HistoryBlock:
    return HistoryBlock(
        offset=entry.offset,
        timestamp_ms=entry.timestamp_ms,
        event_count=len(entry.events),
        scopes=tuple(dict.fromkeys(event.scope for event in entry.events)),
        data=zlib.compress(codec(HistoryEntry).encode(entry)),
    )


def _size_bytes(block: HistoryBlock) -> int:
    scopes_bytes = sum(_SCOPE_OVERHEAD_BYTES + len(scope.topic or "") for scope in block.scopes)
    return _BLOCK_OVERHEAD_BYTES + len(block.data) + scopes_bytes
