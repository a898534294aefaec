"""The default partitioner, used when the application does not choose a record's partition, and librdkafka's.

A keyed record is partitioned by the key's murmur2 hash, exactly as in Kafka's Java producer, so both put equal keys in
the same partition. Records without a key stick to one partition for a batch's worth of bytes, which keeps batches full.
No I/O: the caller passes in the random number generator.

Source: the murmur2 hash of Austin Appleby as Kafka uses it (seed 0x9747b28c); KIP-794 (sticky by bytes).
"""

import zlib
from collections.abc import Sequence
from struct import Struct
from typing import Final

from cluster.seams import Rng

_SEED: Final = 0x9747B28C
_MULTIPLIER: Final = 0x5BD1E995
_ROTATION: Final = 24
_MASK: Final = 0xFFFFFFFF
_SIGN_BIT_MASK: Final = 0x7FFFFFFF
_WORD: Final = Struct("<I")
#: A grown batch has at most so many times the default batch.size.
_MISSED_TURNS_MAX: Final = 16


def murmur2(data: bytes) -> int:
    """Return the unsigned 32-bit murmur2 hash of `data`."""
    length = len(data)
    tail = length & ~3
    result = _SEED ^ length
    for (word,) in _WORD.iter_unpack(data[:tail]):
        word = word * _MULTIPLIER & _MASK
        word ^= word >> _ROTATION
        result = (result * _MULTIPLIER & _MASK) ^ (word * _MULTIPLIER & _MASK)
    if tail < length:
        result = (result ^ int.from_bytes(data[tail:], "little")) * _MULTIPLIER & _MASK
    result ^= result >> 13
    result = result * _MULTIPLIER & _MASK
    return result ^ result >> 15


def hash_key_in_python(key: bytes, /) -> int:
    """This is the reference for `_codec.c`."""
    return murmur2(key) & _SIGN_BIT_MASK


try:
    from cluster.records._codec import hash_key as hash_key
except ImportError:
    hash_key = hash_key_in_python


def partition_for_key(key: bytes, partition_count: int) -> int:
    """Return the partition for `key`, from 0 to `partition_count` - 1."""
    return hash_key(key) % partition_count


def crc32_partitioner(
    topic: str, key: bytes | None, partitions: Sequence[int], with_leader: Sequence[int]
) -> int | None:
    """A `Partitioner` that puts keys where librdkafka and confluent-kafka put them by default."""
    return None if key is None else zlib.crc32(key) % len(partitions)


def partition_by_name(name: str, key: bytes | None, partition_count: int) -> int | None:
    """Return the partition that librdkafka's partitioner `name` chooses, or None if any will do."""
    if name == "random" or (key is None and name.endswith("_random")) or (not key and name == "consistent_random"):
        return None
    if name.startswith("murmur2"):
        return partition_for_key(key or b"", partition_count)
    return (zlib.crc32(key or b"") if name.startswith("consistent") else _fnv1a(key or b"")) % partition_count


def _fnv1a(data: bytes) -> int:
    """Return the absolute value of the signed 32-bit FNV-1a hash."""
    result = 0x811C9DC5
    for byte in data:
        result = (result ^ byte) * 0x01000193 & _MASK
    return min(result, _MASK + 1 - result)


class StickyPartition:
    """Chooses partitions for one topic's records that have no key.

    A partition's turn lasts for `size_bytes` bytes, and then until its batch ends. The batches of a slow leader end
    late, so a partition misses one turn for each `size_bytes` that it has got in excess.
    """

    def __init__(self, size_bytes: int, rng: Rng) -> None:
        self._size_bytes = size_bytes
        self._rng = rng
        self._missed_turns: dict[int, int] = {}
        self.current = -1
        #: How much more `current` gets. A caller that sends a record there without `choose` subtracts its size.
        self.remaining_bytes = 0
        #: The open batch in which `remaining_bytes` has run out, if any. Such a caller sets this too.
        self.last_batch: Sequence[int] | None = None

    def choose(self, available: Sequence[int], size_bytes: int, *, open_batch: Sequence[int] | None = None) -> int:
        """Return the partition for a record of `size_bytes` bytes, chosen from the non-empty list `available`.

        `open_batch` identifies the open batch of `current`, if the record fits into it.
        """
        stays = self.remaining_bytes > 0 or (open_batch is not None and open_batch is self.last_batch)
        if not stays or self.current not in available:
            self._start_turn(available)
            open_batch = None
        self.last_batch = open_batch
        self.remaining_bytes -= size_bytes
        return self.current

    def _start_turn(self, available: Sequence[int]) -> None:
        chosen, missed_turns = self.current, self._missed_turns
        if (excess := -self.remaining_bytes // self._size_bytes) > 0:
            missed_turns[chosen] = min(excess, _MISSED_TURNS_MAX)
            available = [partition for partition in available if partition != chosen] or available
        while True:
            others = list(available)
            if len(others) > 1 and chosen in others:
                others.remove(chosen)
            chosen = others[self._rng.randint(0, len(others) - 1)]
            if not (turns := missed_turns.pop(chosen, 0)):
                break
            missed_turns[chosen] = turns - 1
        self.current, self.remaining_bytes = chosen, self._size_bytes
