"""Finds the exact extent of damage in a segment, and reads the intact batches around it for another replica.

A batch is intact if its checksum matches and the fields outside the checksum agree with the catalog: its length ends
within the segment, its base offset is the one that the gap index predicts, and its leader epoch is the recorded one.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Final, NamedTuple

from broker.log.catalog.entry import Damage
from broker.log.epochs import LeaderEpochs
from broker.log.storage.gap_index import GAP_ENTRY, gap_entry
from broker.log.storage.scan import LogCorrupt, adjacent_end, batch_error, read_or_zeros, scan_batches
from broker.log.storage.segment import Segment
from broker.log.storage.segments import SegmentList
from broker.log.storage.steps import Step, belongs, epoch_end_offset, load
from cluster.records.batch import HEADER_SIZE, MAGIC, BatchHeader, checksum_matches, unpack_header

#: One call of `check_batches` stops after this many bytes or batches, which takes about a millisecond.
STEP_BYTES: Final = 256 * 1024
STEP_BATCHES: Final = 256
#: A copy for another replica ends with the batch that reaches this size.
COPY_BYTES: Final = 4 * 1024 * 1024

_MAGIC_AT: Final = 16


class Checked(NamedTuple):
    """Intact batches with their positions, the damage that follows them if any, and where the next check starts."""

    batches: list[tuple[int, BatchHeader]]
    damage: Damage | None
    position: int
    offset: int
    is_at_end: bool


class Copy(NamedTuple):
    """One replica's intact batches for a range of offsets."""

    #: All batches that the replica has from the first requested offset up to `next_offset`.
    batches: bytes
    next_offset: int
    #: If the replica's own log is damaged at `next_offset`, the offset at which that damage ends. Otherwise -1.
    damaged_until: int = -1


def locate_damage(segment: Segment, epochs: LeaderEpochs, position: int | None = None) -> Iterator[Step]:
    """Record the damage at `position`, or all damage in the segment. A damaged gap index is made again first."""
    if segment.is_lost:
        return
    if not segment.gap_index.is_intact():
        yield from _restore_gap_index(segment)
    start, offset = (0, segment.base_offset) if position is None else segment.indexed_start_before(position)
    while position is None or start <= position:
        yield from load(segment, STEP_BYTES, start)
        checked = check_batches(segment, epochs, start, offset)
        if checked.damage is not None:
            segment.add_damage(checked.damage)
        if checked.is_at_end:
            return
        start, offset = checked.position, checked.offset
        yield None


def locate_lost_end(segment: Segment, epochs: LeaderEpochs, file_size: int) -> Iterator[Step]:
    """Record the damage of a segment whose file is too short."""
    yield from locate_damage(segment, epochs, None if segment.has_earlier_version else file_size)
    first = next((each for each in segment.damage if each not in segment.holes), None)
    if first is not None and segment.has_earlier_version:
        # In a file from before a compaction, later batches look intact although their records were removed.
        segment.add_damage(first._replace(end=segment.size, next_offset=segment.next_offset))


def _restore_gap_index(segment: Segment) -> Iterator[Step]:
    """Make the index again from the batches. If its checksum does not confirm the result, no offset can be trusted."""
    content, position, offset = bytearray(), 0, segment.base_offset
    holes, loaded_until = {hole.start: hole for hole in segment.holes}, 0
    while position < segment.size:
        if position >= loaded_until:
            loaded_until = position + STEP_BYTES
            yield from load(segment, STEP_BYTES, position)
            yield None
        if position in holes:
            _, position, _, offset = holes[position]
        elif (header := _header(segment, position)) is None or batch_error(
            header, position, segment.size, offset, None
        ):
            break
        else:
            content += gap_entry(position, header, offset)
            position, offset = position + header.size, header.next_offset
    if offset < segment.next_offset:
        content += GAP_ENTRY.pack(segment.size, segment.next_offset, 0)
    if not segment.gap_index.restore(bytes(content[: segment.gap_index.checksum.size])):
        segment.add_damage(Damage(0, segment.size, segment.base_offset, segment.next_offset))


def check_batches(segment: Segment, epochs: LeaderEpochs, position: int, offset: int) -> Checked:
    """Verify some batches from the batch boundary `position` on, where `offset` is expected. Stops after damage."""
    batches: list[tuple[int, BatchHeader]] = []
    stop = position + STEP_BYTES
    for header in _intact_batches(segment, epochs, position, segment.intact_until(position), offset):
        batches.append((position, header))
        position, offset = position + header.size, header.next_offset
        if position < segment.size and (position >= stop or len(batches) == STEP_BATCHES):
            return Checked(batches, None, position, offset, False)
    if _is_end(segment, position, offset):
        return Checked(batches, None, position, offset, True)
    damage = segment.damage_at(position)
    if damage is None:
        end, next_offset = _next_intact_batch(segment, epochs, position, offset)
        damage = Damage(position, end, offset, next_offset)
    return Checked(batches, damage, damage.end, damage.next_offset, damage.end >= segment.size)


def check_bytes(segment: Segment, epochs: LeaderEpochs, data: bytes, position: int, offset: int) -> Checked | None:
    """Return the batches at the start of `data` that are intact if `data` lies at `position`, or None without any."""
    batches: list[tuple[int, BatchHeader]] = []
    at, end = position, position + len(data)
    gaps = segment.gap_index.between(position, end)
    while at + HEADER_SIZE <= end:
        header = unpack_header(data, at - position)
        is_in_place = not batch_error(header, at, end, offset, gaps) and belongs(segment, epochs, header)
        if not (is_in_place and checksum_matches(data, header, at - position)):
            break
        batches.append((at, header))
        at += header.size
        if not gaps:
            intact_end = position + adjacent_end(data, at - position, header, epoch_end_offset(segment, epochs, header))
            while at < intact_end:
                header = unpack_header(data, at - position)
                batches.append((at, header))
                at += header.size
        offset = header.next_offset
    return Checked(batches, None, at, offset, _is_end(segment, at, offset)) if batches else None


def repair_in_place(segment: Segment, epochs: LeaderEpochs, damage: Damage, batches: bytes) -> Damage | None:
    """Write `batches` over the start of `damage` if they are what the damaged bytes were. Return the repaired part."""
    end = damage.start + len(batches)
    if end > damage.end or any(damage.start <= hole.start < damage.end for hole in segment.holes):
        return None
    checked = check_bytes(segment, epochs, batches, damage.start, damage.first_offset)
    if checked is None or checked.position != end or not segment.gap_index.is_intact():
        return None
    gaps = segment.gap_index.between(damage.start, end)
    is_more_compacted = any(
        gap_entry(at, header, header.base_offset) and at not in gaps for at, header in checked.batches
    )
    if is_more_compacted or (end == damage.end) != (_offset_at(segment, end, checked.offset) >= damage.next_offset):
        return None
    if segment.is_lost and end < damage.end:
        return None
    segment.overwrite(damage, batches)
    # The rest may have intact batches that could not be confirmed before.
    position, offset = end, checked.offset
    while position < damage.end:
        _, rest, position, offset, _ = check_batches(segment, epochs, position, offset)
        if rest is not None:
            segment.add_damage(rest)
    return damage if end == damage.end else damage._replace(end=end, next_offset=checked.offset)


def read_copy(segments: SegmentList, epochs: LeaderEpochs, first_offset: int, next_offset: int) -> Copy:
    """Return the intact batches from `first_offset` on. They end before `next_offset`, at damage or at a size limit."""
    batches, covered = bytearray(), first_offset
    for segment in segments.from_offset(first_offset):
        if covered >= next_offset:
            break
        checked = Checked([], None, *segment.indexed_start(first_offset), False)
        while not checked.is_at_end and covered < next_offset:
            checked = check_batches(segment, epochs, checked.position, checked.offset)
            for position, header in checked.batches:
                if header.next_offset > next_offset or len(batches) >= COPY_BYTES:
                    return Copy(bytes(batches), max(covered, min(header.base_offset, next_offset)))
                if header.next_offset > first_offset:
                    batches += segment.file.pread(header.size, position)
                    covered = header.next_offset
            if checked.damage is not None and checked.damage.next_offset > covered and covered < next_offset:
                covered = max(covered, min(checked.damage.first_offset, next_offset))
                return Copy(bytes(batches), covered, checked.damage.next_offset)
        covered = max(covered, min(segment.next_offset, next_offset))
    return Copy(bytes(batches), covered)


def _intact_batches(segment: Segment, epochs: LeaderEpochs, start: int, end: int, offset: int) -> Iterator[BatchHeader]:
    if start < end:
        file = segment.file
        with suppress(LogCorrupt):
            for _, header in scan_batches(
                file,
                start,
                end,
                expected_offset=offset,
                gap_index=segment.gap_index,
                verify=True,
                chunk_size=STEP_BYTES,
            ):
                if not belongs(segment, epochs, header):
                    return
                yield header


def _is_end(segment: Segment, position: int, offset: int) -> bool:
    return position >= segment.size and (offset >= segment.next_offset or segment.ends_in_gap)


def _offset_at(segment: Segment, position: int, previous_end_offset: int) -> int:
    """Return the offset that must follow at `position` after a batch that ends with `previous_end_offset`."""
    return segment.gap_index.between(position, position).get(position, (previous_end_offset, 0))[0]


def _next_intact_batch(segment: Segment, epochs: LeaderEpochs, position: int, offset: int) -> tuple[int, int]:
    """Return the position and offset at which the damage at `position` ends: at an intact batch or at other damage."""
    limit = segment.intact_until(position)
    # Usually the lengths and record counts of the damaged batches are intact, and lead to it.
    candidate, expected = position, _offset_at(segment, position, offset)
    while (damaged := _header(segment, candidate)) is not None and HEADER_SIZE <= damaged.size < limit - candidate:
        candidate += damaged.size
        expected = _offset_at(segment, candidate, expected + max(damaged.last_offset_delta, 0) + 1)
        header = _batch_at(segment, epochs, candidate, offset + 1)
        if header is not None and _is_confirmed(segment, candidate, header, expected):
            return candidate, header.base_offset
    for start in range(position + 1 + _MAGIC_AT, min(limit, segment.file.size()), STEP_BYTES):
        chunk = read_or_zeros(segment.file, min(STEP_BYTES, limit - start), start)
        found = chunk.find(MAGIC)
        while found >= 0:
            candidate = start + found - _MAGIC_AT
            header = _batch_at(segment, epochs, candidate, offset + 1)
            if header is not None and _is_confirmed(segment, candidate, header):
                return candidate, header.base_offset
            found = chunk.find(MAGIC, found + 1)
    following = segment.damage_at(limit)
    return limit, segment.next_offset if following is None else following.first_offset


def _header(segment: Segment, position: int) -> BatchHeader | None:
    if position + HEADER_SIZE > segment.size:
        return None
    return unpack_header(read_or_zeros(segment.file, HEADER_SIZE, position), 0)


def _batch_at(segment: Segment, epochs: LeaderEpochs, position: int, offset_min: int) -> BatchHeader | None:
    """Return the header of the batch at `position`, if there is one that is intact by itself."""
    header = _header(segment, position)
    if header is None or batch_error(header, position, segment.size, offset_min, None):
        return None
    return next(_intact_batches(segment, epochs, position, position + header.size, header.base_offset), None)


def _is_confirmed(segment: Segment, position: int, header: BatchHeader, expected_offset: int = -1) -> bool:
    """Return whether something else confirms that a batch after damage is in its place.

    A batch inside a record's value fails this, and so does one of a file from before a compaction.
    """
    gaps = segment.gap_index.between(position, position + STEP_BYTES)
    if gaps or (segment.gap_index.checksum.size and segment.size - position <= STEP_BYTES):
        # The headers must lead to the next place that the gap index knows.
        known, offset = min(gaps, default=segment.size), header.base_offset
        while position < known and (each := _header(segment, position)) is not None:
            if batch_error(each, position, known, offset, gaps):
                return False
            position, offset = position + each.size, each.next_offset
        following = _header(segment, known)
        if following is None:
            # A gap at the end confirms no offset, and the batches of an earlier file can end there by chance.
            is_end = position == known and _is_end(segment, position, offset)
            return is_end and (offset == segment.next_offset or _has_last_indexed_batch(segment))
        return position == known and not batch_error(following, known, segment.size, offset, gaps)
    if header.base_offset == expected_offset:
        return True
    # The next batches may be damaged too, so any of them that has the offset that follows from this one will do.
    position, offset = position + header.size, header.next_offset
    for _ in range(STEP_BATCHES):
        if (following := _header(segment, position)) is None:
            return (position, offset) == (segment.size, segment.next_offset)
        if following.base_offset == offset:
            return True
        position, offset = position + max(following.size, HEADER_SIZE), offset + following.last_offset_delta + 1
    return False


def _has_last_indexed_batch(segment: Segment) -> bool:
    """Return whether the file has the header that the gap index lists last. All later batches continue that one."""
    gaps = segment.gap_index.between(0, segment.size - 1)
    if not gaps or not segment.has_earlier_version:
        return True
    header = _header(segment, max(gaps))
    return header is not None and (header.base_offset, header.batch_length) == gaps[max(gaps)]
