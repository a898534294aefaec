"""Iterates over the batches of a log file, and detects bytes that are not a valid batch.

`recovery` decides what to do about such bytes.
"""

from collections.abc import Iterator
from typing import Final

from crc32c import crc32c

from broker.log.storage.gap_index import GapIndex, Gaps
from cluster.records.batch import (
    BATCH_LENGTH_MIN,
    CRC_START,
    HEADER_SIZE,
    MAGIC,
    BatchHeader,
    checksum_matches,
    skip_adjacent,
    unpack_header,
)
from cluster.seams import Buffer, File, Unreadable

#: Bytes read at a time when batches are checked.
VERIFY_CHUNK: Final = 1024 * 1024
#: Bytes read at a time when only headers are needed: about the distance between two index entries.
WALK_CHUNK: Final = 8 * 1024
#: The smallest unit that a disk can fail to read.
_SECTOR: Final = 512
#: The offsets of one segment differ by at most this much.
_GAP_MAX: Final = (1 << 31) - 1
_OFFSET_MAX: Final = (1 << 63) - 1
#: Batches are verified this many bytes ahead of a caller, which may stop at any batch.
_AHEAD_BYTES: Final = 16 * 1024


class LogCorrupt(Unreadable):
    """A log file has damaged batches. They must not be served."""

    def __init__(self, path: str, position: int, offset: int, reason: str) -> None:
        super().__init__(path, f"{path}, byte {position}, expected offset {offset}: {reason}")
        self.position = position
        #: The offset expected at `position`. The log is intact below it.
        self.offset = offset
        self.reason = reason

    def __str__(self) -> str:
        return self.strerror or self.reason


class FileMissing(LogCorrupt):
    """A file of a log, or its directory, does not exist."""

    def __init__(self, path: str, offset: int = -1) -> None:
        super().__init__(path, 0, offset, "the file is missing")

    def __str__(self) -> str:
        return f"{self.path} is missing"


def scan_batches(
    file: File,
    start: int,
    end: int,
    *,
    expected_offset: int,
    gap_index: GapIndex | None,
    verify: bool,
    leader_epoch_min: int | None = None,
    chunk_size: int = WALK_CHUNK,
) -> Iterator[tuple[int, BatchHeader]]:
    """Yield (position, header) for every batch in `file[start:end]`. A batch must begin at `start`.

    Offsets must continue from `expected_offset` except where `gap_index` has an entry. Without an index, any gap is
    accepted. With `verify` every checksum is checked. Raises LogCorrupt at the first batch that breaks these rules or
    extends past `end`; the batches yielded before it are valid.

    With `leader_epoch_min`, leader epochs must not decrease. That rule is only for batches whose epochs the catalog
    lacks, because an epoch that is too high makes the next batch fail, which may be intact.
    """
    position = start
    epoch = -1 if leader_epoch_min is None else leader_epoch_min
    chunk = b""
    chunk_start = start
    gaps: Gaps | None = None
    gaps_end = start
    while position < end:
        if position >= gaps_end and gap_index is not None:
            gaps_end = position + chunk_size
            gaps = gap_index.between(position, gaps_end)
        at = position - chunk_start
        if at + HEADER_SIZE > len(chunk):
            chunk_start, at = position, 0
            chunk = _read(file, min(chunk_size, end - position), position, expected_offset)
            if len(chunk) < HEADER_SIZE:
                raise LogCorrupt(
                    file.path, position, expected_offset, f"the batch header is truncated to {len(chunk)} bytes"
                )
        header = unpack_header(chunk, at)
        fault = batch_error(header, position, end, expected_offset, gaps, epoch)
        if fault:
            raise LogCorrupt(file.path, position, expected_offset, fault)
        size = header.size
        if verify:
            if at + size > len(chunk) and size <= chunk_size:
                chunk_start, at = position, 0
                chunk = _read(file, min(chunk_size, end - position), position, expected_offset)
            whole = at + size <= len(chunk)
            if not (checksum_matches(chunk, header, at) if whole else _long_checksum_matches(file, position, header)):
                raise LogCorrupt(file.path, position, expected_offset, "the checksum does not match")
        yield position, header
        if leader_epoch_min is not None:
            epoch = header.leader_epoch
        position, at = position + size, at + size
        if verify and not gaps:
            known = chunk if gap_index is None else memoryview(chunk)[: gaps_end - chunk_start]
            intact_end = adjacent_end(known, at, header, _OFFSET_MAX)
            while at < intact_end:
                header = unpack_header(chunk, at)
                yield position, header
                position, at = position + header.size, at + header.size
        expected_offset = header.next_offset


def adjacent_end(chunk: Buffer, at: int, previous: BatchHeader, end_offset: int) -> int:
    """Verify in bulk the batches from `at` on that continue `previous` in its epoch, and return where they end.

    They need no further check if the gap index has no entry for them. None reaches `end_offset`. The batch that
    follows them is not known to be corrupt: the caller checks it alone.
    """
    offset = previous.next_offset
    if not 0 <= offset < end_offset:
        return at
    return skip_adjacent(memoryview(chunk)[: at + _AHEAD_BYTES], at, offset, end_offset, previous.leader_epoch)[0]


def batch_error(
    header: BatchHeader, position: int, end: int, expected_offset: int, gaps: Gaps | None, leader_epoch_min: int = -1
) -> str:
    """Return why this cannot be the batch at `position` of a segment with `end` bytes, or "" if it can."""
    remaining = end - position
    if header.batch_length == 0 and header.magic == 0:
        return "zeros"
    if header.magic != MAGIC:
        return f"magic {header.magic}"
    if not BATCH_LENGTH_MIN <= header.batch_length <= remaining - (HEADER_SIZE - BATCH_LENGTH_MIN):
        return f"batch length {header.batch_length} with {remaining} bytes left"
    if gaps is None:
        is_in_place = 0 <= header.base_offset - expected_offset <= _GAP_MAX
    elif position in gaps:
        is_in_place = (
            gaps[position] == (header.base_offset, header.batch_length) and header.base_offset >= expected_offset
        )
    else:
        is_in_place = header.base_offset == expected_offset
    if not is_in_place:
        return f"base offset {header.base_offset}"
    if header.last_offset_delta < 0:
        return f"last offset delta {header.last_offset_delta}"
    if header.leader_epoch < leader_epoch_min:
        return f"leader epoch {header.leader_epoch} after {leader_epoch_min}"
    return ""


def _read(file: File, length: int, position: int, expected_offset: int) -> bytes:
    """Read up to `length` bytes at `position`. Return fewer if the disk cannot read the rest."""
    while True:
        try:
            return file.pread(length, position)
        except Unreadable as error:
            if length <= HEADER_SIZE:
                raise LogCorrupt(file.path, position, expected_offset, "the disk cannot read the batch") from error
            length = max(length // 2, HEADER_SIZE)


def read_or_zeros(file: File, length: int, position: int) -> bytes:
    """Read exactly `length` bytes, with zeros for those that are missing or unreadable."""
    try:
        return file.pread(length, position).ljust(length, b"\0")
    except Unreadable:
        first = max(length // 2 - (position + length // 2) % _SECTOR, _SECTOR - position % _SECTOR)
        if first >= length:
            return bytes(length)
        return read_or_zeros(file, first, position) + read_or_zeros(file, length - first, position + first)


def _long_checksum_matches(file: File, position: int, header: BatchHeader) -> bool:
    """Verify the checksum of a long batch chunk by chunk, so that a corrupt length cannot cause a huge allocation."""
    at = position + CRC_START
    end = position + header.size
    checksum = 0
    while at < end:
        try:
            piece = file.pread(min(VERIFY_CHUNK, end - at), at)
        except Unreadable:
            return False
        if not piece:
            return False
        checksum = crc32c(piece, checksum)
        at += len(piece)
    return checksum == header.crc
