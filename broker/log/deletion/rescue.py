"""Rescues batches that may have no other copy: copies them into one directory, before they leave their log.

A file there holds bytes of one segment, unchanged. Its name says when it was made, and from which partition and offset.
A copy that fails or does not fit never prevents the deletion, or a full disk would keep a replica out of sync.
"""

import re
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Final, NamedTuple

from broker.log import names
from broker.log.deletion.policy import DeletionPolicy
from cluster.ids import TopicPartition
from cluster.seams import Disk, File, Job, Unreadable, WouldBlock
from cluster.storage import is_nearly_full

DIRECTORY: Final = "deleted-records"
#: A copy up to this size that needs no sync is made at once, like an append. A failover then waits for no job.
CHUNK_BYTES: Final = 2**20
_PAGE_BYTES: Final = 4096
_NAME: Final = re.compile(r"([a-zA-Z0-9._-]+)-([0-9]+)\.([0-9]{20})\.([0-9]+)\.batches")


class RescuedFile(NamedTuple):
    """The parts of a file's name. A very long topic name is truncated."""

    wall_ms: int
    partition: TopicPartition
    first_offset: int

    @property
    def path(self) -> str:
        suffix = f"-{self.partition.partition}.{self.first_offset:020d}.{self.wall_ms}.batches"
        return f"{DIRECTORY}/{self.partition.topic[: names.DIRECTORY_NAME_MAX - len(suffix)]}{suffix}"


def parse_name(name: str) -> RescuedFile | None:
    match = _NAME.fullmatch(name)
    return RescuedFile(int(match[4]), TopicPartition(match[1], int(match[2])), int(match[3])) if match else None


def list_rescued(disk: Disk) -> dict[RescuedFile, int]:
    """Return the size of each file, oldest first. Blocks."""
    sizes = {}
    for file in sorted(filter(None, map(parse_name, disk.listdir(DIRECTORY) if disk.is_dir(DIRECTORY) else ()))):
        with suppress(FileNotFoundError):
            sizes[file] = disk.file_size(file.path)
    return sizes


class Piece(NamedTuple):
    """Bytes of a segment's file, at whose start `first_offset` is expected."""

    path: str
    position: int
    size: int
    first_offset: int


class Rescue:
    """The copies of one log directory. `spare_bytes` returns the size of the files that give way to these copies."""

    def __init__(self, disk: Disk, policy: DeletionPolicy, spare_bytes: Callable[[], int]) -> None:
        self._disk = disk
        self._policy = policy
        self._spare_bytes = spare_bytes
        #: Whether there may be files that `SegmentKeeper` has not seen.
        self.has_new_files = True
        self._last_ms = 0
        #: For each partition whose deletion has yet to happen, what was copied, and the job or its result.
        self._copies: dict[TopicPartition, tuple[object, Job[str] | str]] = {}

    def copy(self, partition: TopicPartition, version: object, pieces: Sequence[Piece], *, sync: bool) -> str:
        """Return a sentence about the copy. Until `on_deleted`, the same pieces of one `version` are copied only once.

        Raises WouldBlock while a job is copying.
        """
        if not pieces:
            return "No bytes of them were left to rescue"
        copied, result = self._copies.get(partition, (None, ""))
        if copied != (version, pieces):
            targets = [RescuedFile(self._unused_ms(), partition, each.first_offset).path for each in pieces]
            bytes_max = self._policy.rescued_bytes_max
            work = partial(_copy_all, self._disk, pieces, targets, bytes_max, self._spare_bytes(), sync=sync)
            if not bytes_max or (not sync and sum(each.size for each in pieces) <= CHUNK_BYTES):
                result = work()
                self._on_copied()
            else:
                result = self._disk.start(work)
                result.on_done(self._on_copied)
            self._copies[partition] = (version, pieces), result
        if isinstance(result, str):
            return result
        if not result.done():
            raise WouldBlock(result)
        return result.finish()

    def _unused_ms(self) -> int:
        self._last_ms = max(self._policy.wall_ms(), self._last_ms + 1)
        return self._last_ms

    def _on_copied(self) -> None:
        self.has_new_files = True

    def on_deleted(self, partition: TopicPartition) -> None:
        self._copies.pop(partition, None)


def _copy_all(
    disk: Disk, pieces: Sequence[Piece], targets: Sequence[str], bytes_max: int, spare_bytes: int, *, sync: bool
) -> str:
    size, total, written = 0, sum(each.size for each in pieces), []
    obstacle = "blumfeld.deleted.records.bytes is reached"
    try:
        for piece, target in zip(pieces, targets, strict=True):
            if (wanted := min(piece.size, bytes_max - size)) <= 0:
                break
            if is_nearly_full(disk.free_bytes() + spare_bytes - wanted, disk.size_bytes()):
                obstacle = "the disk is nearly full"
                break
            _copy(disk, piece._replace(size=wanted), target, sync=sync)
            written.append(target)
            size += wanted
    except OSError as error:
        obstacle = str(error)
    if not written:
        return f"Nothing is rescued: {obstacle}"
    place = disk.full_path(written[0]) + (f" and {len(written) - 1} more files" if written[1:] else "")
    rest = f". {total - size} bytes are not: {obstacle}" if size < total else ""
    subject = f"{size} bytes from offset {pieces[0].first_offset} on"
    return f"{subject} are rescued for `blumfeld salvage read` in {place}{rest}"


def _copy(disk: Disk, piece: Piece, path: str, *, sync: bool) -> None:
    disk.mkdir(DIRECTORY)
    with closing(disk.open(piece.path)) as source, closing(disk.open(path, create=True)) as target:
        for at in range(0, piece.size, CHUNK_BYTES):
            target.pwrite((_read(source, min(CHUNK_BYTES, piece.size - at), piece.position + at),), at)
        if sync:
            target.sync()
            disk.fsync_dir(DIRECTORY)
            disk.fsync_dir(names.ROOT)


def _read(file: File, size: int, position: int) -> bytes:
    """Zeros stand for the pages that the device cannot read."""
    try:
        return file.pread(size, position)
    except Unreadable:
        if size <= _PAGE_BYTES:
            return bytes(size)
        return _read(file, size // 2, position) + _read(file, size - size // 2, position + size // 2)
