"""The latest offset of each key in the part of a log that is being compacted, and the records that it lets stay.

Memory is bounded. As in Kafka, keys are stored as 16-byte digests, and collisions are assumed not to happen.
`OffsetMap` is the reference. `CompiledOffsetMap` is much faster, and is used if `_compaction.c` could be compiled. The
methods for a batch are generators that yield where the caller may pause.
"""

from collections.abc import Generator
from hashlib import blake2s
from typing import Final

from broker.log.cleaner.records import KeptRecords, iterate_keyed
from broker.log.storage.steps import STEP_RECORDS
from cluster.errors import KafkaError
from cluster.records.batch import BatchHeader
from cluster.seams import Buffer

try:
    from cluster.records._compaction import keep_latest, move_keys, put_keys

    IS_COMPILED = True
except ImportError:
    IS_COMPILED = False

#: The memory for one key: digest, offset, and its share of the dict while that grows.
ENTRY_BYTES: Final = 176
_DIGEST_BYTES: Final = 16
_SLOT_BYTES: Final = 24
#: Python hashes bytes under a key that is random in each process. No result depends on these numbers.
_SECRET: Final = (hash(b"first half") % 2**64, hash(b"second half") % 2**64)


class OffsetMap:
    """Covers the records below `end_offset`. The map is full at `limit` keys, which must be at least 1."""

    def __init__(self, limit: int) -> None:
        assert limit >= 1
        self._limit = limit
        self._latest: dict[bytes, int] = {}
        #: Exclusive. Records at or above it have not been read.
        self.end_offset = 0

    @staticmethod
    def of_size(size_bytes: int) -> "OffsetMap":
        """Return the fastest kind of map, for as many keys as fit in `size_bytes`."""
        return (CompiledOffsetMap if IS_COMPILED else OffsetMap)(max(size_bytes // ENTRY_BYTES, 1))

    def following(self) -> "OffsetMap":
        """Return an empty map that begins where this one ends, for as many keys as this one has left."""
        following = type(self)(max(self._limit - len(self), 1))
        following.end_offset = self.end_offset
        return following

    def __len__(self) -> int:
        return len(self._latest)

    @property
    def full(self) -> bool:
        """Whether no further batch may be added. Batches are added whole, so the map may exceed its limit."""
        return len(self) >= self._limit

    def put_batch(self, header: BatchHeader, payload: Buffer, start_offset: int) -> Generator[None, None, None]:
        """Record the offsets of a batch's keys, from `start_offset` on. Batches must be added in ascending order.

        A batch whose records cannot be decoded supersedes no key.
        """
        found = {}
        try:
            for number, record in enumerate(iterate_keyed(payload, header.record_count), 1):
                if not number % STEP_RECORDS:
                    yield
                if record.key is not None and header.base_offset + record.offset_delta >= start_offset:
                    found[_digest(record.key)] = header.base_offset + record.offset_delta
        except KafkaError:
            return
        self._latest.update(found)

    def keep_latest(
        self, header: BatchHeader, payload: Buffer, *, keeps_tombstones: bool, keeps_keyless: bool = False
    ) -> Generator[None, None, KeptRecords | None]:
        """Return the records of a batch that stay, or None if its records cannot be decoded."""
        kept, view = [], memoryview(payload)
        try:
            for number, record in enumerate(iterate_keyed(payload, header.record_count), 1):
                if not number % STEP_RECORDS:
                    yield
                offset = header.base_offset + record.offset_delta
                if record.key is None:
                    stays = keeps_keyless
                else:
                    is_latest = self._latest.get(_digest(record.key), -1) <= offset
                    stays = is_latest and (record.has_value or keeps_tombstones)
                if stays or offset >= self.end_offset:
                    kept.append(record)
        except KafkaError:
            return None
        return KeptRecords(
            b"".join([view[record.start : record.end] for record in kept]),
            len(kept),
            any(record.key is not None and not record.has_value for record in kept),
            max((record.timestamp_delta for record in kept), default=0),
        )


class CompiledOffsetMap(OffsetMap):
    """Does the work for a whole batch without a pause."""

    def __init__(self, limit: int) -> None:
        super().__init__(limit)
        self._table = bytearray()
        self._key_count = 0

    def __len__(self) -> int:
        return self._key_count

    def put_batch(self, header: BatchHeader, payload: Buffer, start_offset: int) -> Generator[None, None, None]:
        key_count_max = self._key_count + min(max(header.record_count, 0), len(payload))
        if 4 * key_count_max > 3 * len(self._table) // _SLOT_BYTES:
            table = bytearray(3 * key_count_max * _SLOT_BYTES)
            move_keys(self._table, table)
            self._table = table
            yield
        self._key_count += put_keys(
            self._table, _SECRET, payload, header.record_count, header.base_offset, start_offset
        )

    def keep_latest(
        self, header: BatchHeader, payload: Buffer, *, keeps_tombstones: bool, keeps_keyless: bool = False
    ) -> Generator[None, None, KeptRecords | None]:
        yield from ()
        count, base_offset = header.record_count, header.base_offset
        kept = keep_latest(
            self._table, _SECRET, payload, count, base_offset, self.end_offset, keeps_tombstones, keeps_keyless
        )
        return None if kept is None else KeptRecords(*kept)


def _digest(key: bytes) -> bytes:
    return blake2s(key, digest_size=_DIGEST_BYTES).digest()
