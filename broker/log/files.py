"""A bounded LRU cache of the open files of sealed segments.

It never holds the file that is being written, and never syncs.
"""

from collections import OrderedDict
from typing import Final

from cluster.seams import Disk, File

#: Per log directory. A lookup in a sealed segment needs up to three files at a time.
OPEN_FILES_MAX: Final = 256


class SyncFailed(OSError):
    """A sync failed. The state of the disk is then unknown, even if the errno is only ENOSPC."""


class FileCache:
    """The open files of one disk, by path. Do not keep a file from `get`: the next `get` may close it."""

    def __init__(self, disk: Disk, capacity: int = OPEN_FILES_MAX) -> None:
        assert capacity >= 4
        self.disk = disk
        self._capacity = capacity
        self._files: OrderedDict[str, File] = OrderedDict()

    def __len__(self) -> int:
        return len(self._files)

    def get(self, path: str) -> File:
        """Return the open file at `path`. Raises FileNotFoundError."""
        file = self._files.get(path)
        if file is not None:
            self._files.move_to_end(path)
            return file
        file = self.disk.open(path)
        self._files[path] = file
        if len(self._files) > self._capacity:
            self._files.popitem(last=False)[1].close()
        return file

    def take(self, path: str) -> File | None:
        """Remove the file from the cache and return it, if it is open. The caller must close it."""
        return self._files.pop(path, None)

    def discard(self, path: str) -> None:
        """Close the file. Call this before its path is renamed, replaced or deleted."""
        file = self._files.pop(path, None)
        if file is not None:
            file.close()

    def discard_directory(self, directory: str) -> None:
        """Close every file in `directory`. Call this before the directory is renamed or deleted."""
        for path in [path for path in self._files if path.startswith(f"{directory}/")]:
            self.discard(path)

    def close(self) -> None:
        while self._files:
            self._files.popitem()[1].close()
