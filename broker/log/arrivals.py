"""When the records of a log have arrived on this replica, in the running time of its log directory. No I/O.

The running time advances with the monotonic clock while a broker runs, and the catalog keeps it over restarts. Each
replica notes now and then up to which offset its log is committed. That gives a time that is never before an offset's
true arrival, and is later by at most half the offset's age and the interval between two notes.
"""

from bisect import bisect_left
from itertools import pairwise
from operator import attrgetter
from typing import Final

from broker.log.catalog.entry import Arrival

#: Sorted by offset and by time.
Arrivals = tuple[Arrival, ...]
_END_OFFSET: Final = attrgetter("end_offset")


def noted(arrivals: Arrivals, end_offset: int, running_ms: int, exact_offset: int) -> Arrivals:
    """Return `arrivals` with the note that all offsets below `end_offset` have arrived by `running_ms`.

    Older notes are merged, except for the first note of `exact_offset`.
    """
    if end_offset <= (arrivals[-1].end_offset if arrivals else 0):
        return arrivals
    notes = [*arrivals, Arrival(end_offset, running_ms)]
    kept = notes[:1]
    for note, following in pairwise(notes[1:]):
        is_exact = kept[-1].end_offset <= exact_offset < note.end_offset
        if is_exact or 2 * (following.running_ms - kept[-1].running_ms) > running_ms - following.running_ms:
            kept.append(note)
    return (*kept, *notes[1:][-1:])


def truncated(arrivals: Arrivals, end_offset: int) -> Arrivals:
    """Return the notes for a log that ends at `end_offset`."""
    at = bisect_left(arrivals, end_offset, key=_END_OFFSET)
    if at == len(arrivals):
        return arrivals
    return (*arrivals[:at], arrivals[at]._replace(end_offset=end_offset)) if end_offset else ()


def arrived_by(arrivals: Arrivals, offset: int) -> int | None:
    """Return a running time by which `offset` had arrived, or None if there is no note of it yet."""
    at = bisect_left(arrivals, offset + 1, key=_END_OFFSET)
    return arrivals[at].running_ms if at < len(arrivals) else None
