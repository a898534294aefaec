"""The index of a segment in the object store: its blocks, and its aborted transactions. No I/O."""

from bisect import bisect_right
from struct import Struct
from typing import Final, NamedTuple

from broker.log.storage.txn_index import AbortedTxn
from cluster.bucket.blocks import Block, parse_blocks, render_blocks

_ABORTED: Final = Struct(">qqqq")


class SegmentIndex(NamedTuple):
    blocks: tuple[Block, ...]
    #: All that have records in the segment, wherever their markers are. So a reader needs no later segment.
    aborted: tuple[AbortedTxn, ...]

    def blocks_from(self, offset: int) -> tuple[Block, ...]:
        """Return the first block that ends after `offset`, and all later ones."""
        return self.blocks[bisect_right(self.blocks, offset, key=lambda block: block.next_offset) :]


def render_index(index: SegmentIndex) -> bytes:
    return b"".join([render_blocks(index.blocks), *(_ABORTED.pack(*each) for each in index.aborted)])


def parse_index(body: bytes) -> SegmentIndex:
    """`body` has passed its checksum."""
    blocks, aborted = parse_blocks(body)
    return SegmentIndex(blocks, tuple(map(AbortedTxn._make, _ABORTED.iter_unpack(aborted))))
