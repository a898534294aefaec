"""The header compression of one HTTP/2 connection (RFC 7541, by `hpack`), which remembers repeated blocks. No I/O.

Calls between nodes repeat the same few headers. From the second call on, each field is an index into a table. Such a
block changes no table, and so has the same meaning until another block does.
"""

from collections.abc import Iterable, Mapping
from typing import Final, cast

from hpack import Decoder, Encoder

Headers = Mapping[str, str]
HeaderList = tuple[tuple[str, str], ...]

#: The limits on the number of remembered blocks in each direction, and on their fields.
_BLOCKS_MAX: Final = 32
_FIELDS_MAX: Final = 16
#: An indexed field that takes one byte (RFC 7541, 6.1).
_SHORT_INDEXES: Final = bytes(range(0x81, 0xFF))


class HeaderCodec:
    def __init__(self, size_bytes_max: int) -> None:
        self._encoder = Encoder()
        self._decoder = Decoder(max_header_list_size=size_bytes_max)
        self._encoded: dict[HeaderList, bytes] = {}
        self._decoded: dict[bytes, Headers] = {}

    def encode(self, headers: HeaderList) -> bytes:
        block = self._encoded.get(headers)
        if block is None:
            block = self._encoder.encode(headers)
            if _is_repeatable(block) and len(self._encoded) < _BLOCKS_MAX:
                self._encoded[headers] = block
            else:
                self._encoded.clear()
        return block

    def decode(self, block: bytes) -> Headers:
        """Raises HPACKError."""
        headers = self._decoded.get(block)
        if headers is None:
            headers = dict(cast("Iterable[tuple[str, str]]", self._decoder.decode(block)))
            if _is_repeatable(block) and len(self._decoded) < _BLOCKS_MAX:
                self._decoded[block] = headers
            else:
                self._decoded.clear()
        return headers

    def set_peer_table_size(self, size_bytes: int) -> None:
        self._encoder.header_table_size = size_bytes
        self._encoded.clear()


def _is_repeatable(block: bytes) -> bool:
    return len(block) <= _FIELDS_MAX and not block.strip(_SHORT_INDEXES)
