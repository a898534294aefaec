"""When the records of a log have arrived, by the brokers' clocks. No I/O.

A client chooses a record's timestamp, which may be missing, years old or in the future. So each replica notes now and
then up to which offset its log is committed. That gives a time that is never before an offset's true arrival, and is
later by at most half the offset's age and the interval between two notes.
"""

from bisect import bisect_left
from itertools import pairwise
from operator import attrgetter
from typing import Final

from broker.log.catalog.entry import Arrival
from cluster.records.batch import NO_TIMESTAMP

#: Sorted by offset and by time.
Arrivals = tuple[Arrival, ...]
_END_OFFSET: Final = attrgetter("end_offset")


def noted(arrivals: Arrivals, end_offset: int, wall_ms: int, exact_offset: int) -> Arrivals:
    """Return `arrivals` with the note that all offsets below `end_offset` have arrived by `wall_ms`.

    Older notes are merged, except for the first note of `exact_offset`.
    """
    # A note from the future was made by a wrong clock.
    past = [each for each in arrivals if each.wall_ms <= wall_ms]
    end_offset = max(end_offset, arrivals[-1].end_offset if arrivals else 0)
    if end_offset <= (past[-1].end_offset if past else 0):
        return arrivals
    notes = [*past, Arrival(end_offset, wall_ms)]
    kept = notes[:1]
    for note, following in pairwise(notes[1:]):
        is_exact = kept[-1].end_offset <= exact_offset < note.end_offset
        if is_exact or 2 * (following.wall_ms - kept[-1].wall_ms) > wall_ms - following.wall_ms:
            kept.append(note)
    return (*kept, *notes[1:][-1:])


def truncated(arrivals: Arrivals, end_offset: int) -> Arrivals:
    """Return the notes for a log that ends at `end_offset`."""
    at = bisect_left(arrivals, end_offset, key=_END_OFFSET)
    if at == len(arrivals):
        return arrivals
    return (*arrivals[:at], arrivals[at]._replace(end_offset=end_offset)) if end_offset else ()


def arrived_by(arrivals: Arrivals, offset: int) -> int | None:
    """Return a time by which `offset` had arrived, or None if there is no note of it yet."""
    at = bisect_left(arrivals, offset + 1, key=_END_OFFSET)
    return arrivals[at].wall_ms if at < len(arrivals) else None


def capped(arrivals: Arrivals, offset: int, timestamp: int) -> int:
    """Return the time from which the age of the record at `offset` counts: its timestamp, or its arrival if earlier."""
    arrival_ms = arrived_by(arrivals, offset)
    if arrival_ms is None:
        return timestamp
    return arrival_ms if timestamp == NO_TIMESTAMP else min(timestamp, arrival_ms)
