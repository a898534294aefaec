"""Counts the free bytes of buffer.memory, which the event loop and the appends to open batches both use.

Such an append may run in any thread. No lock is needed, because each of the two writes only its own numbers.
"""

from array import array
from typing import Final

#: The indexes of `totals`, as in `_codec.c`. The loop writes the first number. The other two only grow.
ALLOWED_BYTES, APPENDED_BYTES, APPENDED_RECORDS = range(3)
#: Leaves the totals room to grow within 64 bits.
_SIZE_BYTES_MAX: Final = 2**62


class BufferMemory:
    def __init__(self, size_bytes: int) -> None:
        self.size_bytes = min(size_bytes, _SIZE_BYTES_MAX)
        self.totals = array("q", (self.size_bytes, 0, 0))

    @property
    def free_bytes(self) -> int:
        return self.totals[ALLOWED_BYTES] - self.totals[APPENDED_BYTES]

    def take(self, size_bytes: int) -> None:
        self.totals[ALLOWED_BYTES] -= size_bytes

    def release(self, size_bytes: int) -> None:
        self.totals[ALLOWED_BYTES] += size_bytes
