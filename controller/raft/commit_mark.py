"""The file `committed`: how far the journal is known to reach.

A journal that was cut, or replaced by an older copy, is valid in itself. Only another file can show the loss. The mark
is written after the journal's sync and needs none itself: a stale, damaged or missing mark merely proves less.
"""

from contextlib import suppress
from struct import Struct
from typing import Final, NamedTuple

import crc32c

from cluster.seams import Disk, File
from cluster.storage import read_optional_file

_BODY: Final = Struct("<QQQ")
_CHECKSUM: Final = Struct("<I")
_SIZE: Final = _BODY.size + _CHECKSUM.size


class CommitMark(NamedTuple):
    """A voter's term and its last committed entry, both of which are synced in its journal."""

    term: int
    commit_index: int
    commit_term: int


class CommitMarkFile:
    """Reads the mark, and overwrites it in place."""

    def __init__(self, disk: Disk, path: str) -> None:
        self._disk = disk
        self.path = path
        self._file: File | None = None
        self._written: CommitMark | None = None

    def load(self) -> CommitMark | None:
        """Return the stored mark, or None if there is no intact one. Blocks."""
        data = read_optional_file(self._disk, self.path, _SIZE) or b""
        if len(data) != _SIZE:
            return None
        mark = CommitMark(*_BODY.unpack_from(data))
        return mark if _encode(mark) == data else None

    def write(self, mark: CommitMark) -> None:
        """Store `mark` if it has changed. After a failure, the next call tries again."""
        if mark != self._written:
            with suppress(OSError):
                if self._file is None:
                    self._file = self._disk.open(self.path, create=True)
                self._file.pwrite([_encode(mark)], 0)
                self._written = mark

    def close(self) -> None:
        """Close the file. A later `write` opens or creates it again."""
        if self._file is not None:
            self._file.close()
        self._file = self._written = None


def _encode(mark: CommitMark) -> bytes:
    body = _BODY.pack(*mark)
    return body + _CHECKSUM.pack(crc32c.crc32c(body))
