"""The latest offset of each key in the part of a log that is being compacted.

Owns the bound on memory. Keys are remembered by a digest of 16 bytes, as in Kafka: that two keys share one is not
going to happen. Pure.
"""

from hashlib import blake2s
from typing import Final

#: Memory that one key takes: digest, offset and their share of the table while it grows.
ENTRY_BYTES: Final = 176
_DIGEST_BYTES: Final = 16


class OffsetMap:
    """Of the records below `end_offset`; `limit` is how many keys it holds before it is full, at least one."""

    def __init__(self, limit: int) -> None:
        assert limit >= 1
        self._limit = limit
        self._latest: dict[bytes, int] = {}
        #: Exclusive. What lies at or above it was not looked at.
        self.end_offset = 0

    @classmethod
    def of_size(cls, size_bytes: int) -> "OffsetMap":
        """As many keys as fit `size_bytes` of memory."""
        return cls(max(size_bytes // ENTRY_BYTES, 1))

    def __len__(self) -> int:
        return len(self._latest)

    @property
    def full(self) -> bool:
        """Whether no further batch may come. The one that filled it came whole, so it may hold somewhat more."""
        return len(self._latest) >= self._limit

    def put(self, key: bytes, offset: int) -> None:
        """Offsets of one key must come in ascending order."""
        self._latest[blake2s(key, digest_size=_DIGEST_BYTES).digest()] = offset

    def is_latest(self, key: bytes, offset: int) -> bool:
        """Whether no record of the key above `offset` is known."""
        return self._latest.get(blake2s(key, digest_size=_DIGEST_BYTES).digest(), -1) <= offset
