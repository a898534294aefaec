"""The index of a segment in the object store: its blocks, and its aborted transactions. No I/O."""

from bisect import bisect_right
from struct import Struct
from typing import Final, NamedTuple

from broker.log.storage.txn_index import AbortedTxn

_COUNT: Final = Struct(">I")
_BLOCK: Final = Struct(">qqIIII")
_ABORTED: Final = Struct(">qqqq")


class Block(NamedTuple):
    """Whole batches, which are read and verified together. Unlike a batch's checksum, `crc` covers all their bytes."""

    next_offset: int
    max_timestamp: int
    #: The number of the object, and the place in it.
    part: int
    position: int
    size: int
    crc: int


class SegmentIndex(NamedTuple):
    blocks: tuple[Block, ...]
    #: All that have records in the segment, wherever their markers are. So a reader needs no later segment.
    aborted: tuple[AbortedTxn, ...]

    def blocks_from(self, offset: int) -> tuple[Block, ...]:
        """Return the first block that ends after `offset`, and all later ones."""
        return self.blocks[bisect_right(self.blocks, offset, key=lambda block: block.next_offset) :]


def render_index(index: SegmentIndex) -> bytes:
    blocks = (_BLOCK.pack(*each) for each in index.blocks)
    return b"".join([_COUNT.pack(len(index.blocks)), *blocks, *(_ABORTED.pack(*each) for each in index.aborted)])


def parse_index(body: bytes) -> SegmentIndex:
    """`body` has passed its checksum."""
    end = _COUNT.size + _COUNT.unpack_from(body)[0] * _BLOCK.size
    return SegmentIndex(
        tuple(map(Block._make, _BLOCK.iter_unpack(body[_COUNT.size : end]))),
        tuple(map(AbortedTxn._make, _ABORTED.iter_unpack(body[end:]))),
    )
