"""Finds the segments of a lost manifest, from their objects and from what the controllers record about it.

The store may also hold uploads that were never committed. Those have the same records, unless an unclean election or a
return to old disks came between. So a segment must have the committed leader epoch, and agree with those it overlaps.
"""

from bisect import bisect_left
from collections.abc import Callable, Sequence
from contextlib import suppress

from broker.log.epochs import LeaderEpochs
from broker.log.remote.index import SegmentIndex, parse_index
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import RemoteSegment, parse_manifest
from cluster.bucket.pages import all_segments
from cluster.metadata.remote_log import RemoteLog
from cluster.records.batch import BatchHeader, iterate_batches
from cluster.seams import ObjectMissing


class SegmentSearch:
    """`directory` is the partition's. `check` raises if the search is no longer wanted."""

    def __init__(self, bucket: Bucket, directory: str, check: Callable[[], None]) -> None:
        self._bucket = bucket
        self._directory = directory
        self._check = check
        #: Each segment with its last leader epoch, so that a search goes on where a failed one has ended.
        self._described: dict[str, tuple[RemoteSegment, int]] = {}

    async def find(self, remote: RemoteLog, known: Sequence[RemoteSegment], wall_ms: int) -> list[RemoteSegment]:
        """Return sorted segments without overlap. Offsets that none covers were not found. Raises StoreError.

        `known` are the segments that the intact pages list.
        """
        parent, epochs = self._directory + names.SEGMENTS, LeaderEpochs(remote.uploaded.epochs)
        found, directories = list(known), {each.directory for each in known}
        with suppress(ObjectMissing, ObjectCorrupt):
            restored = parse_manifest(await self._bucket.read(self._directory + names.RESTORED))
            inherited = await all_segments(self._bucket, restored.entries, remote.start_offset, [])
            found += [each for each in inherited if each.directory not in directories]
        listed = {name.rpartition("/")[0] + "/" async for some in self._bucket.walk(parent) for name in some}
        for name in sorted(each.removeprefix(parent) for each in listed - directories):
            self._check()
            if 0 < (names.number_of(name) or 0) <= remote.sequence:
                with suppress(ObjectMissing, ObjectCorrupt):
                    if name not in self._described:
                        self._described[name] = await self._describe(parent + name, wall_ms)
                    segment, epoch = self._described[name]
                    if epochs.epoch_of(segment.next_offset - 1) in (epoch, -1) and not _ends_in(segment, known):
                        found.append(segment)
        found = [each for each in found if remote.start_offset < each.next_offset <= remote.end_offset]
        # If two uploads have the same offsets, the later upload has replaced a damaged object.
        found.sort(key=lambda each: (-each.base_offset, each.next_offset, each.directory), reverse=True)
        return _without_overlap(await self._undisputed(found), remote)

    async def _describe(self, directory: str, wall_ms: int) -> tuple[RemoteSegment, int]:
        index = await self._index(directory)
        blocks, next_offset = index.blocks, index.blocks[-1].next_offset
        first, last = [await self._batch_at(directory, index, offset) for offset in (0, next_offset - 1)]
        size, timestamp = sum(each.size for each in blocks), max(each.max_timestamp for each in blocks)
        segment = RemoteSegment(
            first.base_offset, next_offset, size, blocks[-1].part + 1, timestamp, wall_ms, directory
        )
        return segment, last.leader_epoch

    async def _undisputed(self, segments: Sequence[RemoteSegment]) -> list[RemoteSegment]:
        """Leave out both of two segments whose last common batch differs. `segments` are sorted by base offset."""
        disputed: set[RemoteSegment] = set()
        overlapping: list[RemoteSegment] = []
        for segment in segments:
            overlapping = [each for each in overlapping if each.next_offset > segment.base_offset]
            for other in overlapping:
                offset = min(segment.next_offset, other.next_offset) - 1
                first, second = [
                    await self._batch_at(each.directory, await self._index(each.directory), offset)
                    for each in (segment, other)
                ]
                if first != second:
                    disputed |= {segment, other}
            overlapping.append(segment)
        return [each for each in segments if each not in disputed]

    async def _index(self, directory: str) -> SegmentIndex:
        return parse_index(await self._bucket.read(directory + names.INDEX))

    async def _batch_at(self, directory: str, index: SegmentIndex, offset: int) -> BatchHeader:
        data = await self._bucket.read_block(directory, index.blocks_from(offset)[0])
        return next(header for _, header in iterate_batches(data) if header.next_offset > offset)


def _ends_in(segment: RemoteSegment, known: Sequence[RemoteSegment]) -> bool:
    """Such a segment is garbage, whose deletion may be under way."""
    at = bisect_left(known, segment.next_offset, key=lambda each: each.next_offset)
    return at < len(known) and known[at].base_offset < segment.next_offset


def _without_overlap(segments: Sequence[RemoteSegment], remote: RemoteLog) -> list[RemoteSegment]:
    chain: list[RemoteSegment] = []
    for each in segments:
        if not chain or each.next_offset > chain[-1].next_offset:
            chain.append(each)
    pairs = list(zip(chain, [remote.start_offset, *(each.next_offset for each in chain)], strict=False))
    has_overlap = any(each.base_offset < offset for each, offset in pairs[1:])
    # If no byte is missing, a gap is one that compaction has left before the topic was tiered.
    is_whole = not has_overlap and sum(each.size for each in chain) == remote.uploaded.size_bytes
    return [each._replace(base_offset=offset if is_whole else max(offset, each.base_offset)) for each, offset in pairs]
