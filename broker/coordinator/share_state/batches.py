"""Merges the state batches of a share partition. No I/O."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from heapq import heappop, heappush
from operator import attrgetter

from cluster.wire.messages.share_state import DeliveryState, StateBatch


def merge_batches(batches: Iterable[StateBatch], start_offset: int) -> list[StateBatch]:
    """Return sorted, disjoint batches that describe the offsets from `start_offset` on.

    Where batches overlap, the one that is further along in the delivery wins. The order of writes therefore does not
    matter, and a write that was delayed in the network cannot undo a later one.
    """
    unseen = sorted(batches, key=lambda batch: batch.first_offset, reverse=True)
    #: The batches that start at or before `offset`, as a heap with the winner first.
    started: list[tuple[tuple[int, ...], int, StateBatch]] = []
    merged: list[StateBatch] = []
    offset = start_offset
    while unseen or started:
        if not started:
            offset = max(offset, unseen[-1].first_offset)
        while unseen and unseen[-1].first_offset <= offset:
            batch = unseen.pop()
            heappush(started, (_rank(batch), len(unseen), batch))
        winner = started[0][2]
        if winner.last_offset < offset:
            heappop(started)
            continue
        last_offset = min(winner.last_offset, unseen[-1].first_offset - 1) if unseen else winner.last_offset
        _append(merged, offset, last_offset, winner)
        offset = last_offset + 1
    return merged


def with_changes(batches: Iterable[StateBatch], changes: Iterable[StateBatch], start_offset: int) -> list[StateBatch]:
    """Like `merge_batches` of both, if `batches` is one of its results. It looks only at the batches that change."""
    first, last, merged = attrgetter("first_offset"), attrgetter("last_offset"), list(batches)
    begin = bisect_left(merged, start_offset, key=last)
    merged[: begin + 1] = merge_batches(merged[begin : begin + 1], start_offset)
    for change in merge_batches(changes, start_offset):
        begin = bisect_left(merged, change.first_offset - 1, key=last)
        end = bisect_right(merged, change.last_offset + 1, key=first)
        merged[begin:end] = merge_batches([*merged[begin:end], change], start_offset)
    return merged


def batches_below(batches: Iterable[StateBatch], end_offset: int) -> list[StateBatch]:
    """Return the parts of sorted, disjoint batches that lie below `end_offset`."""
    kept: list[StateBatch] = []
    for batch in batches:
        if batch.first_offset < end_offset:
            _append(kept, batch.first_offset, min(batch.last_offset, end_offset - 1), batch)
    return kept


def _rank(batch: StateBatch) -> tuple[int, ...]:
    """Return a key that is lower for a batch that is further along."""
    is_available = batch.delivery_state == DeliveryState.AVAILABLE
    return is_available, -batch.delivery_count, -batch.delivery_state, -batch.retry_timestamp


def _append(merged: list[StateBatch], first_offset: int, last_offset: int, source: StateBatch) -> None:
    if merged and merged[-1].last_offset + 1 == first_offset and _rank(merged[-1]) == _rank(source):
        merged[-1].last_offset = last_offset
    else:
        merged.append(
            StateBatch(
                first_offset=first_offset,
                last_offset=last_offset,
                delivery_state=source.delivery_state,
                delivery_count=source.delivery_count,
                retry_timestamp=source.retry_timestamp,
            )
        )
