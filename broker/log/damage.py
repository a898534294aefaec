"""Finds the exact extent of damage in a segment, and reads the sound batches around it for another replica.

A batch is sound if its checksum matches and the fields outside the checksum agree with the rest of the log: its length
ends within the segment, its offsets lie between those of its neighbours, and its leader epoch is the one that the epoch
cache records. Nothing is changed here; see `splice` for that.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from broker.log.epochs import UNDEFINED_EPOCH, LeaderEpochs
from broker.log.scan import Damage, LogCorrupt, batch_error, read_or_zeros, scan_batches
from broker.log.segment import Segment
from broker.log.segments import SegmentList
from cluster.errors import KafkaError
from cluster.records.batch import HEADER, HEADER_SIZE, MAGIC, BatchHeader, checksum_matches, iterate_batches

#: One call of `check_batches` stops after this many bytes or batches, which takes about a millisecond.
STEP_BYTES: Final = 256 * 1024
STEP_BATCHES: Final = 256
#: A copy for another replica ends with the batch that reaches this size.
COPY_BYTES: Final = 4 * 1024 * 1024
_MAGIC_AT: Final = 16
_FLIPPED_BITS_MAX: Final = 64
#: Damaged bytes that differ from a sound batch in at most this many bits were that batch: with the checksum, batches
#: with other records differ in more.
_SAME_BATCH_BITS_MAX: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredLog:
    """The segments of a log, and what is known about their contents."""

    segments: SegmentList
    epochs: LeaderEpochs
    start_offset: int
    #: The log end offset. For a log that could not be loaded it is the recovery point, and batches may follow it.
    end_offset: int
    is_loaded: bool
    #: Changes when the log is truncated.
    generation: int = 0
    #: The leader epochs of missing segments are known below this offset. None if they are known up to the log's end,
    #: and the log is known to end at `end_offset`.
    epochs_known_until: int | None = None

    def end_of(self, segment: Segment) -> int:
        return self.segments.end_of(segment, self.end_offset)

    def epoch_matches(self, header: BatchHeader) -> bool:
        return self.epochs.epoch_of(header.last_offset) in (header.leader_epoch, UNDEFINED_EPOCH)

    def damage(self) -> list[tuple[Segment, Damage]]:
        """Return the known damage. In deleted records, only corruption that keeps the log from loading counts."""
        return [
            (segment, damage)
            for segment in self.segments
            for damage in segment.damage
            if damage.next_offset > self.start_offset or not (self.is_loaded or segment.is_missing)
        ]


class Checked(NamedTuple):
    """Sound batches with their positions, the damage that follows them if any, and where the next check starts."""

    batches: list[tuple[int, BatchHeader]]
    damage: Damage | None
    position: int
    offset: int
    is_at_end: bool


class Copy(NamedTuple):
    """One replica's sound batches for a range of offsets."""

    #: All batches that the replica has from the first requested offset up to `next_offset`.
    batches: bytes
    next_offset: int
    #: If the replica's own log is damaged at `next_offset`, the offset at which that damage ends. Otherwise -1.
    damaged_until: int = -1


def check_batches(log: StoredLog, segment: Segment, position: int, offset: int) -> Checked:
    """Verify some batches from the batch boundary `position` on, where `offset` is expected. Stops after damage."""
    if segment.is_missing:
        return Checked([], segment.damage[0], 0, segment.damage[0].next_offset, True)
    batches: list[tuple[int, BatchHeader]] = []
    stop = position + STEP_BYTES
    for header in _sound_batches(log, segment, position, offset):
        batches.append((position, header))
        position, offset = position + header.size, header.next_offset
        if position < segment.size and (position >= stop or len(batches) == STEP_BATCHES):
            return Checked(batches, None, position, offset, False)
    may_end_early = not segment.dense and (log.is_loaded or segment is not log.segments.active)
    if position >= segment.size and (may_end_early or offset >= log.end_of(segment)):
        return Checked(batches, None, position, offset, True)
    end, next_offset = _next_sound_batch(log, segment, position, offset)
    return Checked(batches, Damage(position, end, offset, next_offset), end, next_offset, end >= segment.size)


def check_bytes(log: StoredLog, segment: Segment, data: bytes, position: int, offset: int) -> Checked | None:
    """Like `check_batches` for `data`, which was read at `position`. Return None unless it starts with a sound batch.

    The result has no damage, and ends before the first batch that `data` does not prove to be sound.
    """
    batches: list[tuple[int, BatchHeader]] = []
    at, expected, follows_gap = 0, offset, False
    while at + HEADER_SIZE <= len(data) and len(batches) < STEP_BATCHES:
        header = BatchHeader._make(HEADER.unpack_from(data, at))
        is_sound = not batch_error(header, len(data) - at, expected, segment.dense, -1)
        if not (is_sound and _belongs(log, segment, header, expected) and checksum_matches(data, header, at)):
            break
        batches.append((position + at, header))
        at, expected, follows_gap = at + header.size, header.next_offset, header.base_offset > expected
    # Only the batch after it can confirm a gap.
    if follows_gap and position + at < segment.size:
        batches.pop()
    if not batches:
        return None
    last_position, last = batches[-1]
    end = last_position + last.size
    is_at_end = end >= segment.size and (not segment.dense or last.next_offset >= log.end_of(segment))
    return Checked(batches, None, end, last.next_offset, is_at_end)


def _sound_batches(log: StoredLog, segment: Segment, position: int, offset: int) -> Iterator[BatchHeader]:
    try:
        for at, header in scan_batches(
            segment.file,
            position,
            segment.size,
            expected_offset=offset,
            dense=segment.dense,
            verify=True,
            chunk_size=STEP_BYTES,
        ):
            if not _belongs(log, segment, header, offset):
                return
            # A base offset that is too high looks like a gap. Only the batch after it can confirm the gap.
            if header.base_offset > offset and not _is_continued(log, segment, at + header.size, header.next_offset):
                return
            offset = header.next_offset
            yield header
    except LogCorrupt:
        return


def _belongs(log: StoredLog, segment: Segment, header: BatchHeader, offset: int) -> bool:
    """Return whether a batch's offsets and leader epoch are possible in `segment`, after batches up to `offset`."""
    if header.next_offset <= log.end_of(segment):
        return log.epoch_matches(header)
    return not log.is_loaded and segment is log.segments.active and offset >= log.end_offset


def _next_sound_batch(log: StoredLog, segment: Segment, position: int, offset: int) -> tuple[int, int]:
    """Return the position and base offset of the first sound batch after the damaged one at `position`."""
    # Usually the lengths and record counts of the damaged batches are intact, and lead to it.
    candidate, lowest_offset = position, offset
    while (damaged := _header(segment, candidate)) is not None and damaged.size >= HEADER_SIZE:
        candidate, lowest_offset = candidate + damaged.size, lowest_offset + max(damaged.last_offset_delta, 0) + 1
        header = _batch_at(log, segment, candidate, lowest_offset)
        if header is not None and (
            header.base_offset == lowest_offset
            or _is_continued(log, segment, candidate + header.size, header.next_offset)
        ):
            return candidate, header.base_offset
    for start in range(position + 1 + _MAGIC_AT, segment.size, STEP_BYTES):
        chunk = read_or_zeros(segment.file, min(STEP_BYTES, segment.size - start), start)
        found = chunk.find(MAGIC)
        while found >= 0:
            candidate = start + found - _MAGIC_AT
            header = _batch_at(log, segment, candidate, offset + 1)
            if header is not None and _is_continued(log, segment, candidate + header.size, header.next_offset):
                return candidate, header.base_offset
            found = chunk.find(MAGIC, found + 1)
    return segment.size, max(log.end_of(segment), offset)


def _header(segment: Segment, position: int) -> BatchHeader | None:
    if position + HEADER_SIZE > segment.size:
        return None
    return BatchHeader._make(HEADER.unpack(read_or_zeros(segment.file, HEADER_SIZE, position)))


def _batch_at(log: StoredLog, segment: Segment, position: int, offset_min: int) -> BatchHeader | None:
    """Return the header of the batch at `position`, if there is one that is sound by itself."""
    header = _header(segment, position)
    if header is None or batch_error(header, segment.size - position, offset_min, False, -1):
        return None
    # The damage before this batch may have held all offsets up to the recovery point.
    if not _belongs(log, segment, header, log.end_offset if header.base_offset == log.end_offset else offset_min):
        return None
    return header if _count_sound(segment, position, position + header.size, offset_min) else None


def _is_continued(log: StoredLog, segment: Segment, position: int, offset: int) -> bool:
    """Return whether the log goes on with `offset` at `position`. A batch inside a record's value fails this."""
    following = _header(segment, position)
    if following is None:
        return not (segment.dense and log.is_loaded) or offset == log.end_of(segment)
    if segment.dense or following.base_offset == offset:
        return following.base_offset == offset
    return following.base_offset > offset and _batch_at(log, segment, position, offset) is not None


def _count_sound(segment: Segment, start: int, end: int, offset_min: int) -> int:
    """Return the number of batches from `start` to `end`, or 0 unless all have valid checksums and rising offsets."""
    try:
        return sum(
            1 for _ in scan_batches(segment.file, start, end, expected_offset=offset_min, dense=False, verify=True)
        )
    except LogCorrupt:
        return 0


def disputes_epochs(log: StoredLog, segment: Segment, damage: Damage, copies: list[Copy]) -> bool:
    """Return whether the leader epoch checkpoint, which has no checksum, is wrong rather than the batches.

    That is so if the batches differ from it only in their epoch, and another replica or a second batch agrees.
    """
    first = _header(segment, damage.start)
    count = _count_sound(segment, damage.start, damage.end, damage.first_offset)
    if first is None or not count or first.next_offset > damage.next_offset or log.epoch_matches(first):
        return False
    witnesses = [copy.batches[:HEADER_SIZE] for copy in copies if copy.batches]
    return HEADER.pack(*first) in witnesses if witnesses else count > 1


def read_copy(log: StoredLog, first_offset: int, next_offset: int) -> Copy:
    """Return the sound batches from `first_offset` on. They end before `next_offset`, at damage, or at a size limit."""
    next_offset = min(next_offset, log.end_offset)
    if not log.start_offset <= first_offset < next_offset:
        return Copy(b"", first_offset)
    batches, covered = bytearray(), first_offset
    for segment in log.segments.from_offset(first_offset):
        checked = Checked([], None, *segment.indexed_start(first_offset), False)
        while not checked.is_at_end and covered < next_offset:
            checked = check_batches(log, segment, checked.position, checked.offset)
            for position, header in checked.batches:
                if header.next_offset > next_offset or len(batches) >= COPY_BYTES:
                    return Copy(bytes(batches), max(covered, min(header.base_offset, next_offset)))
                if header.next_offset > first_offset:
                    batches += segment.file.pread(header.size, position)
                    covered = header.next_offset
            if checked.damage is not None and checked.damage.next_offset > covered and covered < next_offset:
                return Copy(bytes(batches), covered, checked.damage.next_offset)
        covered = max(covered, min(log.end_of(segment), next_offset))
    return Copy(bytes(batches), covered)


def usable_part(log: StoredLog, segment: Segment, damage: Damage, copy: Copy) -> Copy | None:
    """Return the start of `copy` that holds the same records as the damaged range did, or None if there is none.

    Batches with equal offsets and leader epochs came from the same append. A replica whose log has diverged has others.
    If this log has lost its leader epoch checkpoint, a batch must instead equal the damaged bytes but for a few bits.
    """
    end, offset = 0, damage.first_offset
    try:
        for position, header in iterate_batches(copy.batches):
            epoch = log.epochs.epoch_of(header.last_offset)
            is_same_append = (
                not segment.is_missing
                and _differing_bits(segment, damage.start + position, copy.batches[position : position + header.size])
                <= _SAME_BATCH_BITS_MAX
                if epoch == UNDEFINED_EPOCH
                else epoch == header.leader_epoch
            )
            if not (
                offset <= header.base_offset <= header.last_offset < damage.next_offset
                and is_same_append
                and checksum_matches(copy.batches, header, position)
            ):
                return Copy(copy.batches[:end], offset) if end else None
            end, offset = position + header.size, header.next_offset
    except KafkaError:
        return None
    return copy if end or copy.next_offset >= damage.next_offset else None


def is_stored_alike(segment: Segment, damage: Damage, batches: bytes) -> bool:
    """Return whether `batches` had the same size here, so that writing them in place harms no batch after them.

    That is certain without compaction. Otherwise the damaged bytes must still equal them but for a few bits.
    """
    return segment.dense or _differing_bits(segment, damage.start, batches) <= _FLIPPED_BITS_MAX


def is_stored_already(segment: Segment, damage: Damage, batches: bytes) -> bool:
    """Return whether the bytes that count as damaged are exactly `batches`, so that the damage must lie elsewhere."""
    return len(batches) == damage.size and not _differing_bits(segment, damage.start, batches)


def _differing_bits(segment: Segment, position: int, batches: bytes) -> int:
    stored = read_or_zeros(segment.file, len(batches), position)
    return (int.from_bytes(stored) ^ int.from_bytes(batches)).bit_count()


def has_gaps(copy: Copy, first_offset: int) -> bool:
    """Return whether some offset from `first_offset` to the end of `copy` is in none of its batches."""
    offsets = sum(header.last_offset_delta + 1 for _, header in iterate_batches(copy.batches))
    return offsets != copy.next_offset - first_offset
