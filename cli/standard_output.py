"""Makes each write to the standard output complete, or fail.

With PYTHONUNBUFFERED, which the container image sets, Python makes one system call for a write, and drops the bytes
that this call has not taken. A signal, a closed pipe or a full disk would then cut the output without an error.
"""

import io
import sys
from typing import Any


class _FlushingWriter(io.BufferedWriter):
    def write(self, data: Any, /) -> int:
        size_bytes = super().write(data)
        self.flush()
        return size_bytes


def complete_each_write() -> None:
    """Unbuffered output still appears at once."""
    given = sys.__stdout__
    if given is not None and given is sys.stdout and isinstance(given.buffer, io.RawIOBase):
        sys.stdout = io.TextIOWrapper(_FlushingWriter(given.buffer), given.encoding, given.errors, write_through=True)
