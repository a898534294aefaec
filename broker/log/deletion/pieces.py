"""Finds the bytes in the files of a log that a deletion sets aside."""

from collections.abc import Iterator, Sequence

from broker.log import names
from broker.log.catalog.entry import Damage, Span
from broker.log.deletion.rescue import Piece
from broker.log.integrity import size_if_present
from broker.log.partition_log import PartitionLog
from broker.log.storage.scan import LogCorrupt
from broker.log.storage.segment import Segment
from cluster.seams import Unreadable


def holding(log: PartitionLog, offsets: range) -> Iterator[Piece]:
    """Yield the bytes that hold `offsets`, or more where damage hides their place."""
    for segment in log.segments.from_offset(offsets.start):
        if segment.base_offset >= offsets.stop:
            return
        path = segment.path(names.LOG_SUFFIX)
        (start, first_offset), end = _start_of(segment, offsets.start), size_if_present(log.files.disk, path) or 0
        if offsets.stop < segment.next_offset:
            position, offset = _start_of(segment, offsets.stop)
            end = min(end, position) if offset >= offsets.stop else end
        if start < end:
            yield Piece(path, start, end - start, first_offset)


def _start_of(segment: Segment, offset: int) -> tuple[int, int]:
    """Return the position and base offset of the batch with `offset`, or of the damage before that batch."""
    try:
        if offset > segment.base_offset:
            found = segment.locate(offset)
            return (segment.size, segment.next_offset) if found is None else (found[0], found[1].base_offset)
    except Unreadable as error:
        if isinstance(error, LogCorrupt) and error.path == segment.path(names.LOG_SUFFIX) and error.offset <= offset:
            return error.position, error.offset
    return 0, segment.base_offset


def left_out_by_repair(log: PartitionLog, old: Sequence[Segment], given_up: Sequence[Span]) -> list[Piece]:
    """Return the bytes of `old` that are given up or corrupt.

    They may be intact batches that the catalog does not expect: in a copy of a running broker's directory, a file can
    be from after a compaction. Such a file also holds the offsets of the segments that follow it.
    """
    pieces = [piece for segment in old for piece in _unexpected(log, segment, segment.damage)]
    for span in given_up:
        if offsets := range(max(span.first_offset, old[0].base_offset), min(span.next_offset, old[-1].next_offset)):
            pieces += holding(log, offsets)
            pieces += _unexpected(log, log.segments.floor(offsets.start - 1), ())
    joined: list[Piece] = []
    for piece in sorted(pieces):
        if joined and (last := joined[-1]).path == piece.path and piece.position <= last.position + last.size:
            joined[-1] = last._replace(size=max(last.size, piece.position + piece.size - last.position))
        else:
            joined.append(piece)
    return joined


def _unexpected(log: PartitionLog, segment: Segment, damage: Sequence[Damage]) -> Iterator[Piece]:
    """Yield the bytes of `damage`, and those after the end of the segment."""
    path = segment.path(names.LOG_SUFFIX)
    file_size = size_if_present(log.files.disk, path) or 0
    for each in (*damage, Damage(segment.size, file_size, segment.next_offset, segment.next_offset)):
        if each not in segment.holes and (size := min(each.end, file_size) - each.start) > 0:
            yield Piece(path, each.start, size, each.first_offset)
