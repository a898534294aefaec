"""The entries of the replay ledger, which says which records were sent where. No I/O.

Most entries have one bit for each offset of a block:

    key    SOURCE/SOURCE ID/DESTINATION ID/PARTITION/BLOCK/LEADER EPOCH    no destination for a dead letter's origin
    value  the bits, little-endian

With `reported` in place of a destination, `group redrive` has said that these dead letters lack their originals.

A log that lost its end gives the same offsets to new records, but never in the same leader epoch. Release 0.8.0 wrote
keys without an epoch. Those entries still count, and are still written, so that 0.8.0 repeats nothing either.

The other entries are facts about a topic, with the key TOPIC/TOPIC ID/FACT.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from cluster.ids import Uuid, format_uuid
from cluster.metadata.remote_log import EpochStart
from cluster.records.record import Record

BLOCK_OFFSETS: Final = 4096
NO_EPOCH: Final = b""

#: The ids that the topic had before it was restored or mirrored, separated by spaces.
FORMER_IDS: Final = b"former"
#: Entries may be missing for records up to this time, in ms since the Unix epoch, little-endian.
LOST_UNTIL: Final = b"lost"
#: The topic may be a copy of the earlier topics with its name, whose entries no restore or mirror has translated.
UNTRANSLATED: Final = b"untranslated"

_BLOCK_KEY: Final = re.compile(rb"([^/]+/[^/]+/)([^/]*)/([0-9]{1,10})/([0-9]{1,19})(?:/(-?[0-9]{1,10}))?")


class BlockKey(NamedTuple):
    #: The `topic_prefix` of the source.
    prefix: bytes
    destination: bytes
    partition: int
    block: int
    epoch: bytes

    def encode(self) -> bytes:
        return (b"%s%s/%d/%d/%s" % self).removesuffix(b"/")


class LedgerEntries:
    """The newest value of each key, and its timestamp."""

    def __init__(self) -> None:
        self.values: dict[bytes, bytes] = {}
        self.timestamps: dict[bytes, int] = {}

    def add(self, record: Record) -> None:
        key = record.key or b""
        self.values[key], self.timestamps[key] = record.value or b"", record.timestamp

    def blocks(self) -> dict[str, dict[BlockKey, int]]:
        """Return the blocks that have bits, by the name of their source."""
        found: dict[str, dict[BlockKey, int]] = {}
        for key, value in self.values.items():
            if (block := parse_block_key(key)) is not None and (bits := decode_number(value)):
                found.setdefault(key.partition(b"/")[0].decode(errors="replace"), {})[block] = bits
        return found


def parse_block_key(key: bytes) -> BlockKey | None:
    match = _BLOCK_KEY.fullmatch(key)
    return None if match is None else BlockKey(match[1], match[2], int(match[3]), int(match[4]), match[5] or NO_EPOCH)


def topic_prefix(name: str, topic_id: Uuid) -> bytes:
    return f"{name}/{format_uuid(topic_id)}/".encode()


def encode_number(number: int) -> bytes:
    return number.to_bytes((number.bit_length() + 7) // 8, "little")


def decode_number(value: bytes | None) -> int:
    return int.from_bytes(value or b"", "little")


def noted_offsets(blocks: Mapping[BlockKey, int]) -> range:
    """Return the offsets from the first to the last that has a bit. Each block has some."""
    return range(
        min(key.block * BLOCK_OFFSETS + (bits & -bits).bit_length() - 1 for key, bits in blocks.items()),
        max(key.block * BLOCK_OFFSETS + bits.bit_length() for key, bits in blocks.items()),
    )


def translate(
    blocks: Mapping[BlockKey, int], offsets: range, old_epochs: Sequence[EpochStart], new_epochs: Sequence[EpochStart]
) -> Iterator[tuple[BlockKey, int]]:
    """Yield the entries of one partition for its copy, which has the same records at `offsets` in other epochs.

    The bit of a record that the original log has lost is dropped, because its offset now belongs to another record.
    """
    by_place: dict[BlockKey, dict[bytes, int]] = {}
    for key, bits in blocks.items():
        by_place.setdefault(key._replace(epoch=NO_EPOCH), {})[key.epoch] = bits
    for place, by_epoch in by_place.items():
        old_masks, sent = _masks(place.block, offsets, old_epochs), 0
        only_offsets = by_epoch.pop(NO_EPOCH, 0) & _mask(place.block, offsets)
        for epoch, bits in by_epoch.items():
            sent |= bits & old_masks.get(epoch, 0)
            only_offsets &= ~bits
        for epoch, mask in _masks(place.block, offsets, new_epochs).items():
            yield place._replace(epoch=epoch), sent & mask
        yield place, sent | only_offsets


def _masks(block: int, offsets: range, epochs: Sequence[EpochStart]) -> dict[bytes, int]:
    masks, end_offset = dict[bytes, int](), offsets.stop
    for epoch, start_offset in reversed(epochs):
        name = b"%d" % epoch
        masks[name] = masks.get(name, 0) | _mask(block, range(max(start_offset, offsets.start), end_offset))
        end_offset = min(end_offset, start_offset)
    return masks


def _mask(block: int, offsets: range) -> int:
    first, end = (min(max(each - block * BLOCK_OFFSETS, 0), BLOCK_OFFSETS) for each in (offsets.start, offsets.stop))
    return (1 << end) - (1 << first) if first < end else 0
