"""The latest offset of each key in the part of a log that is being compacted.

Memory is bounded. As in Kafka, keys are stored as 16-byte digests, and collisions are assumed not to happen.
"""

from hashlib import blake2s
from typing import Final

#: The memory for one key: digest, offset, and its share of the dict while that grows.
ENTRY_BYTES: Final = 176
_DIGEST_BYTES: Final = 16


class OffsetMap:
    """Covers the records below `end_offset`. The map is full at `limit` keys, which must be at least 1."""

    def __init__(self, limit: int) -> None:
        assert limit >= 1
        self._limit = limit
        self._latest: dict[bytes, int] = {}
        #: Exclusive. Records at or above it have not been read.
        self.end_offset = 0

    @classmethod
    def of_size(cls, size_bytes: int) -> "OffsetMap":
        """Return a map for as many keys as fit in `size_bytes`."""
        return cls(max(size_bytes // ENTRY_BYTES, 1))

    def __len__(self) -> int:
        return len(self._latest)

    @property
    def full(self) -> bool:
        """Whether no further batch may be added. Batches are added whole, so the map may exceed its limit."""
        return len(self._latest) >= self._limit

    def put(self, key: bytes, offset: int) -> None:
        """Record an offset for `key`. The offsets of one key must be added in ascending order."""
        self._latest[blake2s(key, digest_size=_DIGEST_BYTES).digest()] = offset

    def is_latest(self, key: bytes, offset: int) -> bool:
        """Return whether the map has no later offset for the key."""
        return self._latest.get(blake2s(key, digest_size=_DIGEST_BYTES).digest(), -1) <= offset
