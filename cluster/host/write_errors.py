"""Report a write error to every later sync of the same file.

Linux reports a failed write-back once for each open file, which duplicated descriptors share, and not at all to a file
that is opened after the first report. Another sync would succeed although the data is not on the disk.
"""

import os
import threading
from collections.abc import Callable
from contextlib import suppress


class WriteErrors:
    """The failed files of one disk, by device and inode. Thread-safe."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._busy: set[tuple[int, int]] = set()
        self._errors: dict[tuple[int, int], OSError] = {}

    def run(self, sync: Callable[[int], None], descriptor: int) -> None:
        """Call `sync` once no other one runs on the file. Raise its OSError, or that of an earlier one. Blocks."""
        status = os.fstat(descriptor)
        file = status.st_dev, status.st_ino
        with self._changed:
            while file in self._busy:
                self._changed.wait()
            if file in self._errors:
                raise OSError(*self._errors[file].args)
            self._busy.add(file)
        try:
            sync(descriptor)
        except OSError as error:
            self._errors[file] = error
            with suppress(OSError):
                os.dup(descriptor)  # never closed, so that no new file gets the inode and its error
            raise
        finally:
            with self._changed:
                self._busy.remove(file)
                self._changed.notify_all()
