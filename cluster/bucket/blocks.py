"""The blocks of a segment, with which its index begins. No I/O."""

from collections.abc import Sequence
from struct import Struct
from typing import Final, NamedTuple

_COUNT: Final = Struct(">I")
_BLOCK: Final = Struct(">qqIIII")


class Block(NamedTuple):
    """Whole batches, which are read and verified together. Unlike a batch's checksum, `crc` covers all their bytes."""

    next_offset: int
    max_timestamp: int
    #: The number of the object, and the place in it.
    part: int
    position: int
    size: int
    crc: int


def render_blocks(blocks: Sequence[Block]) -> bytes:
    return b"".join([_COUNT.pack(len(blocks)), *(_BLOCK.pack(*each) for each in blocks)])


def parse_blocks(body: bytes) -> tuple[tuple[Block, ...], bytes]:
    """Also return the rest of `body`, which has passed its checksum."""
    end = _COUNT.size + _COUNT.unpack_from(body)[0] * _BLOCK.size
    return tuple(map(Block._make, _BLOCK.iter_unpack(body[_COUNT.size : end]))), body[end:]
