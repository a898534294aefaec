"""Splits a sealed segment, so that its garbage can be freed in less space than a copy of the segment would take.

The end of the segment is copied to a new segment, and then cut off its file. No record changes. The cut is aligned,
and a crash can prevent it, so the file of a sealed segment may be longer than its entry in the catalog.
"""

from collections.abc import Iterator
from contextlib import closing
from typing import Final

from broker.log.catalog.entry import Damage
from broker.log.partition_log import PartitionLog
from broker.log.storage.segment import Segment
from broker.log.storage.steps import Batch, Step, read_batches
from broker.log.storage.writer import SegmentWriter
from broker.maintenance.step_runner import LogChanged, StepRunner
from broker.replication.cached_reads import when_cached
from broker.replication.flusher import Flusher
from cluster.seams import Clock

#: The largest unit of the page cache. A cut inside a unit would zero bytes that sendfile has queued for a client.
_ALIGNMENT_BYTES: Final = 2 * 2**20
#: What each piece adds: the last blocks of its three files, and its rows in the catalog.
_PIECE_OVERHEAD_BYTES: Final = 16 * 1024


def frees_space(garbage_bytes: int, split_bytes: int, space_bytes: int) -> bool:
    """Return whether the garbage takes more space than the pieces of `split_bytes` would add."""
    return garbage_bytes * (space_bytes // 2) > split_bytes * _PIECE_OVERHEAD_BYTES


async def split(
    log: PartitionLog, segment: Segment, space_bytes: int, flusher: Flusher, clock: Clock
) -> Segment | None:
    """Move about half of `space_bytes` from the end of `segment` to a new segment, and return the segment before that.

    Return None if the segment is that small, is damaged, or ends in too large a batch. Raises LogChanged and OSError.
    """
    runner, piece_bytes = StepRunner(log, [segment], flusher, clock), max(space_bytes // 2, 2)
    runner.check()
    if segment.size <= piece_bytes:
        return None
    alignment = min(_ALIGNMENT_BYTES, 1 << (piece_bytes.bit_length() - 2))
    file_size = -((piece_bytes - segment.size) // alignment) * alignment
    log.seal(segment)
    await flusher.flush_log(log, sealed_only=True)

    def find_head() -> Segment | None:
        runner.check()
        return segment.head(file_size)

    head = await when_cached(log.files, find_head)
    if head is None or segment.size - head.size > space_bytes:
        return None
    entry = segment.entry()
    with closing(log.stage_segment(head.next_offset)) as writer:
        await runner.run(copy_end(log, segment, writer))
        if not segment.is_sealed_and_intact or segment.entry() != entry:
            raise LogChanged
        await log.split_segment(segment, head, writer.segment, file_size).wait()
    return head


def copy_end(log: PartitionLog, segment: Segment, writer: SegmentWriter) -> Iterator[Step]:
    """Give `writer` all that `segment` has from the base offset of the writer's segment on, and finish that."""
    base_offset = writer.segment.base_offset
    for item in read_batches(segment, log.epochs, base_offset):
        if isinstance(item, Damage):
            writer.add_hole(max(item.first_offset, base_offset), item.next_offset)
        elif not isinstance(item, Batch):
            yield item
        elif item.header.base_offset >= base_offset and (due := writer.add(item.data)) is not None:
            yield due
    if (aborted := segment.txn_index.entries()) is None:
        writer.segment.txn_index.invalidate()
    else:
        writer.segment.txn_index.rewrite([each for each in aborted if each.last_offset >= base_offset])
    yield from writer.finish(segment.next_offset)
