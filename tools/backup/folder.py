"""The files of a backup, which only their owner can read.

    FOLDER/manifest         see `manifest`
    FOLDER/batches/*.log    record batches in Kafka's format
    FOLDER/deleted/TIME/    a folder like this one, with the topics that were deleted or truncated after the run at TIME
    FOLDER/last-complete/   a folder like this one, with the last complete backup while the present one is incomplete

A run adds batch files, syncs them, replaces the manifest, and only then removes the files that it no longer names. The
manifest therefore always has all its files.
"""

import asyncio
import hashlib
import os
import secrets
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import HEADER_SIZE, LOG_OVERHEAD, BatchHeader, iterate_batches
from cluster.seams import Buffer
from tools.backup.manifest import (
    BATCH_FILE_NAME,
    MAGIC,
    BatchFile,
    Manifest,
    PartitionCopy,
    parse_manifest,
    render_manifest,
)
from tools.copying.calls import CHUNK_BYTES
from tools.copying.errors import BackupError

# Windows has no backups, but other commands import this module there.
with suppress(ImportError):
    import fcntl

    from cluster.host.disk import sync_descriptor

#: No broker accepts a larger batch.
_BATCH_BYTES_MAX: Final = 100 * 2**20
_MANIFEST: Final = "manifest"
_NEW_MANIFEST: Final = "manifest.tmp"
_BATCHES: Final = "batches"


class Chunk(NamedTuple):
    """Whole batches, with the position and header of each."""

    data: bytes
    batches: list[tuple[int, BatchHeader]]


class BatchWriter:
    """Writes one new batch file."""

    def __init__(self, directory: Path) -> None:
        self._name = f"{secrets.token_hex(12)}.log"
        self._file = _create(directory / self._name)
        self._digest = hashlib.sha256()
        self._end_offset = self._leader_epoch = -1
        self.size_bytes = 0

    def append(self, batches: Buffer, last: BatchHeader) -> None:
        self._file.write(batches)
        self._digest.update(batches)
        self.size_bytes += len(batches)
        self._end_offset, self._leader_epoch = last.next_offset, last.leader_epoch

    async def finish(self) -> BatchFile:
        """Sync and close the file."""
        with self._file:
            self._file.flush()
            await asyncio.to_thread(sync_descriptor, self._file.fileno())
        return BatchFile(
            name=self._name,
            size_bytes=self.size_bytes,
            sha256=self._digest.hexdigest(),
            end_offset=self._end_offset,
            leader_epoch=self._leader_epoch,
        )

    def close(self) -> None:
        self._file.close()


class Folder:
    """The folder of a backup. Its methods raise BackupError and OSError."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.deleted = path / "deleted"
        self.last_complete = path / "last-complete"
        self._batches = path / _BATCHES

    @contextmanager
    def for_reading(self) -> Iterator[Manifest]:
        """Keep a backup from changing the folder, and yield its manifest."""
        with self._locked(fcntl.LOCK_SH):
            manifest = self._read_manifest()
            if manifest is None:
                reason = "its first run did not finish" if self._batches.exists() else "it has no manifest"
                raise BackupError(f"{self.path} holds no complete backup: {reason}")
            yield manifest

    @contextmanager
    def for_writing(self) -> Iterator[Manifest | None]:
        """Create the folder if necessary, lock it, and yield the manifest of its backup, if it has one."""
        _make_directory(self.path)
        with self._locked(fcntl.LOCK_EX):
            manifest = self._read_manifest()
            if manifest is None and self._has_foreign_files():
                raise BackupError(f"{self.path} has other files and no backup -> choose an empty or a new folder")
            self._batches.mkdir(mode=0o700, exist_ok=True)
            try:
                self._remove_unused(manifest)
                yield manifest
            except BaseException:
                # The failure may have come before or after the manifest was replaced.
                with suppress(OSError):
                    self._remove_unused(self._read_manifest())
                raise

    def _has_foreign_files(self) -> bool:
        """Return whether the folder has anything but what an unfinished first run leaves."""
        names = set(os.listdir(self.path))
        if _NEW_MANIFEST in names:
            with (self.path / _NEW_MANIFEST).open("rb") as file:
                if not MAGIC.startswith(file.read(len(MAGIC)).rstrip(b"\0")):
                    return True
        if _BATCHES in names and not all(map(BATCH_FILE_NAME.fullmatch, os.listdir(self._batches))):
            return True
        return bool(names - {_BATCHES, _NEW_MANIFEST, "lost+found"})

    @contextmanager
    def _locked(self, mode: int) -> Iterator[None]:
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            try:
                fcntl.flock(descriptor, mode | fcntl.LOCK_NB)
            except BlockingIOError:
                raise BackupError(f"another backup or restore is using {self.path} -> wait until it ends") from None
            yield
        finally:
            os.close(descriptor)

    def _read_manifest(self) -> Manifest | None:
        path = self.path / _MANIFEST
        try:
            with path.open("rb") as file:
                return parse_manifest(file)
        except FileNotFoundError:
            return None
        except ValueError as error:
            raise BackupError(
                f"{path} cannot be used: {error} -> restore another copy, and back up into a new folder"
            ) from None

    def new_file(self) -> BatchWriter:
        return BatchWriter(self._batches)

    def commit(self, manifest: Manifest) -> None:
        """Make `manifest`, whose files are synced, the folder's backup."""
        _sync_directory(self._batches)
        with _create(self.path / _NEW_MANIFEST) as file:
            file.write(render_manifest(manifest))
            file.flush()
            sync_descriptor(file.fileno())
        (self.path / _NEW_MANIFEST).replace(self.path / _MANIFEST)
        self._remove_unused(manifest)

    def keep_deleted(self, manifest: Manifest) -> Path:
        """Make a backup of its own of `manifest`, whose files are in this folder, and return its path."""
        taken = datetime.fromtimestamp(manifest.taken_ms // 1000, UTC)
        return self._keep(manifest, self.deleted / f"{taken:%Y%m%dT%H%M%S}.{manifest.taken_ms % 1000:03}Z")

    def keep_complete(self, manifest: Manifest) -> None:
        """Like `keep_deleted`, until `remove_complete`."""
        self._keep(manifest, self.last_complete)

    def remove_complete(self) -> None:
        """If there is such a backup and a restore is using it, a later run removes it."""
        kept = Folder(self.last_complete)
        with suppress(BackupError, FileNotFoundError), kept._locked(fcntl.LOCK_EX):
            (kept.path / _MANIFEST).unlink(missing_ok=True)
            _sync_directory(kept.path)
            shutil.rmtree(kept.path)

    def _keep(self, manifest: Manifest, path: Path) -> Path:
        kept = Folder(path)
        with kept.for_writing():
            for name in _file_names(manifest):
                # A file that is missing here is reported when the kept backup is checked.
                if (self._batches / name).exists() and not (kept._batches / name).exists():
                    _link_or_copy(self._batches / name, kept._batches / name)
            kept.commit(manifest)
        return kept.path

    def _remove_unused(self, manifest: Manifest | None) -> None:
        """Remove the files that `manifest`, the folder's present one, does not name."""
        # After a power loss, an earlier manifest must not come back without its files.
        _sync_directory(self.path)
        (self.path / _NEW_MANIFEST).unlink(missing_ok=True)
        for name in set(os.listdir(self._batches)) - (set() if manifest is None else _file_names(manifest)):
            if BATCH_FILE_NAME.fullmatch(name):
                (self._batches / name).unlink()

    def has_files_of(self, copy: PartitionCopy) -> bool:
        """Return whether each file exists with its size. The contents are not read."""
        try:
            return all((self._batches / file.name).stat().st_size == file.size_bytes for file in copy.files)
        except FileNotFoundError:
            return False

    def read(self, copy: PartitionCopy, key: TopicPartition) -> Iterator[Chunk]:
        """Yield the batches of a partition. Damage in a file may be reported only after its last chunk."""
        end_offset = 0
        for file in copy.files:
            path = self._batches / file.name
            try:
                with path.open("rb") as source:
                    yield from _read_file(source, file, end_offset)
            except (FileNotFoundError, ValueError, KafkaError) as error:
                reason = "it is missing" if isinstance(error, FileNotFoundError) else str(error)
                raise BackupError(
                    f"{path}, with records of {key.topic}/{key.partition}, is corrupt: {reason} -> restore another "
                    "copy; while the cluster exists, repair this one with: blumfeld backup --full"
                ) from None
            end_offset = file.end_offset


def _read_file(source: BinaryIO, file: BatchFile, end_offset: int) -> Iterator[Chunk]:
    """Yield the batches of `file`, which follow `end_offset`. Raises ValueError and KafkaError."""
    size_bytes = os.fstat(source.fileno()).st_size
    if size_bytes != file.size_bytes:
        raise ValueError(f"it has {size_bytes:,} bytes instead of {file.size_bytes:,}")
    digest = hashlib.sha256()
    while data := _read_whole_batches(source):
        digest.update(data)
        batches = list(iterate_batches(data))
        for _, header in batches:
            if not end_offset <= header.base_offset < header.next_offset:
                raise ValueError(f"the batch after offset {end_offset - 1} is out of order")
            end_offset = header.next_offset
        yield Chunk(data, batches)
    if digest.hexdigest() != file.sha256 or end_offset != file.end_offset:
        raise ValueError("its checksum does not match")


def _read_whole_batches(source: BinaryIO) -> bytes:
    """Read the batches that fit into a chunk, and at least one unless the file has ended. Raises ValueError."""
    start = source.tell()
    data, end = source.read(CHUNK_BYTES), 0
    while end + LOG_OVERHEAD <= len(data):
        size = LOG_OVERHEAD + int.from_bytes(data[end + 8 : end + LOG_OVERHEAD], "big")
        if not HEADER_SIZE <= size <= _BATCH_BYTES_MAX:
            raise ValueError(f"the batch at byte {start + end:,} has an impossible length")
        if end + size > len(data):
            if end == 0:
                return data + source.read(size - len(data))
            break
        end += size
    if end == 0:
        return data
    source.seek(start + end)
    return data[:end]


def _file_names(manifest: Manifest) -> set[str]:
    return {file.name for copy in manifest.partitions.values() for file in copy.files}


def _link_or_copy(source: Path, target: Path) -> None:
    try:
        os.link(source, target)
    except OSError:
        # Some file systems have no hard links.
        with source.open("rb") as original, _create(target) as copy:
            shutil.copyfileobj(original, copy)
            copy.flush()
            sync_descriptor(copy.fileno())


def _make_directory(path: Path) -> None:
    """Durably create `path` and its missing parents."""
    for each in reversed((path, *path.parents)):
        if not each.is_dir():
            each.mkdir(mode=0o700, exist_ok=True)
            _sync_directory(each.parent)


def _create(path: Path) -> BinaryIO:
    return open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")


def _sync_directory(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        sync_descriptor(descriptor)
    finally:
        os.close(descriptor)
