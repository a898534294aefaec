"""Replaces a range of bytes in a segment's log file.

Bytes of the same length are overwritten in place: a crash can only leave the range damaged, as it was. Otherwise the
file is copied, synced and renamed over the old one.
"""

from collections.abc import Iterator

from broker.log import names
from broker.log.files import FileCache
from broker.log.scan import read_or_zeros
from broker.log.segment import Segment
from broker.log.steps import CHUNK_BYTES, SYNC_BYTES, Step, SyncDue, load
from cluster.storage import TEMPORARY_SUFFIX


class Splice:
    """Replaces the bytes from `start` to `end` of a sealed segment. Run `steps`, then call `install` or `abandon`."""

    def __init__(self, files: FileCache, segment: Segment, start: int, end: int, replacement: bytes) -> None:
        self.segment = segment
        self._files = files
        self._start = start
        self._end = end
        self._replacement = replacement
        self._path = segment.path(names.LOG_SUFFIX)
        self._temporary = self._path + TEMPORARY_SUFFIX
        self._new = files.disk.open(self._temporary, create=True)
        self.size = segment.size - (end - start) + len(replacement)

    def steps(self) -> Iterator[Step]:
        """Write the new file. The caller must stop if the segment changes between two steps."""
        self._new.truncate(0)
        yield from self._copy(0, self._start, 0)
        self._new.pwrite((self._replacement,), self._start)
        yield from self._copy(self._end, self.segment.size, self._start + len(self._replacement))
        yield SyncDue(files=(self._new,))

    def _copy(self, start: int, end: int, target: int) -> Iterator[Step]:
        for position in range(start, end, CHUNK_BYTES):
            length = min(CHUNK_BYTES, end - position)
            yield from load(self.segment, length, position)
            chunk = read_or_zeros(self.segment.file, length, position)
            self._new.pwrite((chunk,), target + position - start)
            is_sync_due = (position - start) % SYNC_BYTES == SYNC_BYTES - CHUNK_BYTES
            yield SyncDue(files=(self._new,)) if is_sync_due else None

    def install(self) -> None:
        """Durably replace the segment's file, which must not be held open. The indexes are rebuilt when needed."""
        self._new.close()
        self.segment.remove_indexes()
        self._files.discard(self._path)
        # The old file is missing if it was unlinked while the segment held it open.
        old = self._files.disk.open(self._path, create=True)
        try:
            self._files.disk.rename(self._temporary, self._path)
            self.segment.on_file_replaced(self.size)
            self._files.disk.fsync_dir(self._path.rpartition("/")[0])
            # A transfer to a slow client may keep the old file open, and with it its space.
            old.truncate(0)
        finally:
            old.close()

    def abandon(self) -> None:
        """Remove the new file unless it was installed."""
        self._new.close()
        if self._files.disk.exists(self._temporary):
            self._files.disk.unlink(self._temporary)
