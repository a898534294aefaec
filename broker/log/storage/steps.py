"""The steps of long work on a log. The work is a generator that never waits for the disk: it tells its caller to."""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from broker.log import names
from broker.log.catalog.entry import Damage
from broker.log.epochs import LeaderEpochs
from broker.log.storage.gap_index import NO_GAPS
from broker.log.storage.scan import LogCorrupt, adjacent_end, batch_error, read_or_zeros
from broker.log.storage.segment import Segment
from cluster.records.batch import HEADER_SIZE, BatchHeader, checksum_matches, unpack_header
from cluster.seams import File, Job
from cluster.structures.value_class import value_class

#: Bytes read from an old segment, or written to a new one, at a time.
CHUNK_BYTES: Final = 128 * 1024
#: The number of records that one step handles.
STEP_RECORDS: Final = 256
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


def run_blocking(steps: Iterable[Step]) -> None:
    """Run steps that only read, and block where they would have their caller wait."""
    for step in steps:
        if step is not None:
            for job in step.jobs:
                job.finish()


def load(segment: Segment, length: int, position: int) -> Iterator[SyncDue]:
    """Have the caller wait until a range of the segment's log file is in the page cache."""
    job = segment.file.load(length, position)
    if job is not None:
        yield SyncDue(jobs=(job,))


class Batch(NamedTuple):
    """A verified batch. `data` is valid until the next step."""

    header: BatchHeader
    data: memoryview
    position: int


def belongs(segment: Segment, epochs: LeaderEpochs, header: BatchHeader) -> bool:
    """Return whether the offsets and the leader epoch of a batch fit its segment and its log."""
    return header.next_offset <= segment.next_offset and epochs.wrote(header)


def epoch_end_offset(segment: Segment, epochs: LeaderEpochs, header: BatchHeader) -> int:
    """Return the offset up to which later batches of the same epoch belong, if the batch with `header` does."""
    return min(epochs.next_start_after(header.last_offset, segment.next_offset), segment.next_offset)


def read_batches(segment: Segment, epochs: LeaderEpochs, from_offset: int = 0) -> Iterator[Batch | Damage | Step]:
    """Yield the batches of a segment, the known damage among them, and steps. Raises LogCorrupt at other damage.

    The first batch is at or somewhat before `from_offset`. Batches that are appended meanwhile are included.
    """
    position, offset = (
        segment.indexed_start(from_offset) if from_offset > segment.base_offset else (0, segment.base_offset)
    )
    path, chunk, at, gaps, records = segment.path(names.LOG_SUFFIX), memoryview(b""), 0, NO_GAPS, 0
    intact_end = 0
    while position < segment.size:
        if segment.damage and (damage := segment.damage_at(position)) is not None:
            yield damage
            position, offset, at = damage.end, damage.next_offset, len(chunk)
            continue
        size, is_verified = HEADER_SIZE, at < intact_end
        if at + HEADER_SIZE <= len(chunk):
            header = unpack_header(chunk, at)
            if not is_verified and (fault := batch_error(header, position, segment.size, offset, gaps)):
                raise LogCorrupt(path, position, offset, fault)
            size = header.size
        if at + size > len(chunk):
            length = max(size, min(CHUNK_BYTES, segment.size - position))
            yield from load(segment, length, position)
            chunk, at, intact_end = memoryview(read_or_zeros(segment.file, length, position)), 0, 0
            while (job := segment.gap_index.load(position, position + length)) is not None:
                yield SyncDue(jobs=(job,))
            gaps = segment.gap_index.between(position, position + length)
            yield None
            continue
        data = chunk[at : at + size]
        if not is_verified:
            if not (checksum_matches(data, header) and belongs(segment, epochs, header)):
                raise LogCorrupt(path, position, offset, "the batch is corrupt")
            if not gaps:
                intact_end = adjacent_end(chunk, at + size, header, epoch_end_offset(segment, epochs, header))
        yield Batch(header, data, position)
        position, offset, at = position + size, header.next_offset, at + size
        records += 1 + header.record_count
        if records >= STEP_RECORDS:
            records = 0
            yield None
    if offset < segment.next_offset and not segment.ends_in_gap:
        if (damage := segment.damage_at(position)) is None:
            raise LogCorrupt(path, position, offset, "the segment ends too early")
        yield damage
