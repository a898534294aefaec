"""The steps of long work on a log. The work is a generator that never waits for the disk: it tells its caller to."""

from collections.abc import Iterator
from typing import Final

from broker.log.segment import Segment
from cluster.seams import File, Job
from cluster.value_class import value_class

#: Bytes read from an old segment, or written to a new one, at a time.
CHUNK_BYTES: Final = 128 * 1024
#: A new file is synced whenever it has grown by this much, so that no single sync occupies the disk for long.
SYNC_BYTES: Final = 64 * CHUNK_BYTES


@value_class(frozen=True, slots=True, kw_only=True)
class SyncDue:
    """What the caller must wait for and sync before the next step, in the order of the fields."""

    jobs: tuple[Job[None], ...] = ()
    files: tuple[File, ...] = ()
    paths: tuple[str, ...] = ()
    directories: tuple[str, ...] = ()


#: None marks a point at which the caller may yield to other tasks.
Step = SyncDue | None


def load(segment: Segment, length: int, position: int) -> Iterator[SyncDue]:
    """Have the caller wait until a range of the segment's log file is in the page cache."""
    job = segment.file.load(length, position)
    if job is not None:
        yield SyncDue(jobs=(job,))
