"""Compares the keys of a compacted partition whose copy may have missed tombstones or transaction markers.

The time of a pause cannot decide that, because `delete.retention.ms` may have had another value meanwhile.
"""

from collections.abc import Mapping
from hashlib import blake2b
from typing import Final

from client.offsets import EARLIEST
from cluster.ids import TopicPartition, Uuid
from tools.copying.calls import BackupAdmin
from tools.copying.records import RecordReader
from tools.mirror.errors import at_source
from tools.mirror.ledger import Item, Kind, Written

#: A partition with more keys is read several times, for a share of its keys each.
_KEYS_IN_MEMORY: Final = 1_000_000

#: The offset of the last committed record of each key's hash, and whether that record has a value.
_Latest = Mapping[int, tuple[int, bool]]


def uncompared_below(written: Written, copy_id: Uuid, partition: int) -> int:
    """Return the offset up to which the keys of a partition must be compared, or 0."""
    gap, compared = (
        max(int(each or 0) for each in written.get(Item(kind, copy_id.hex(), (partition,)), (None,)))
        for kind in (Kind.GAP, Kind.COMPARED)
    )
    return gap if gap > compared else 0


async def count_differing_keys(
    source: BackupAdmin, destination: BackupAdmin, key: TopicPartition, *, source_id: Uuid, copy_id: Uuid, below: int
) -> int:
    """Count the keys that have another value in the mirrored partition, and no record from the offset `below` on.

    `below` must be stable in the mirrored partition. Raises BackupError and KafkaError.
    """
    differing, shares = 0, [(1, 0)]
    while shares:
        modulus, remainder = share = shares.pop()
        ours = await _latest(RecordReader(destination, key, copy_id), *share)
        with at_source():
            theirs = None if ours is None else await _latest(RecordReader(source, key, source_id), *share)
            start_offset = (await source.offsets_at([key], EARLIEST))[key].offset
        if ours is None or theirs is None:
            shares += [(2 * modulus, remainder), (2 * modulus, remainder + modulus)]
            continue
        for digest in ours.keys() | theirs.keys():
            both = [side.get(digest, (-1, False)) for side in (ours, theirs)]
            live = {offset if has_value and offset >= start_offset else -1 for offset, has_value in both}
            differing += len(live) > 1 and all(offset < below for offset, _ in both)
    return differing


async def _latest(reader: RecordReader, modulus: int, remainder: int) -> _Latest | None:
    """Return None if too many keys have a hash with this remainder."""
    latest: dict[int, tuple[int, bool]] = {}
    async for record in reader.read():
        if record.key is not None:
            digest = int.from_bytes(blake2b(record.key, digest_size=12).digest())
            if digest % modulus == remainder:
                latest[digest] = max(latest.get(digest, (-1, False)), (record.offset, record.value is not None))
                if len(latest) > _KEYS_IN_MEMORY:
                    return None
    return latest
