"""The frame of every object that holds no records: `blumfeld <format> <CRC-32C> <name>`, a newline, and the body.

The checksum covers the name too, so an object that was copied over another is not taken for it. No I/O.
"""

import re
from typing import Final

from crc32c import crc32c

from cluster.seams import StoreError

_FORMAT: Final = 1
_HEADER: Final = re.compile(rb"blumfeld ([0-9]{1,9}) ([0-9a-f]{8}) ([^\n]{1,1024})\n")


class ObjectCorrupt(StoreError):
    def __init__(self, name: str) -> None:
        super().__init__(f"the object {name} is corrupt")


def frame(name: str, body: bytes) -> bytes:
    return b"blumfeld %d %08x %s\n%s" % (_FORMAT, crc32c(body, crc32c(name.encode())), name.encode(), body)


def unframe(name: str, content: bytes) -> bytes:
    """Return the body of the object `name`. Raises StoreError."""
    header = _HEADER.match(content)
    body = content[header.end() :] if header else b""
    if header is None or header[3] != name.encode() or int(header[2], 16) != crc32c(body, crc32c(header[3])):
        raise ObjectCorrupt(name)
    if int(header[1]) != _FORMAT:
        raise StoreError(f"the object {name} has format {int(header[1])}, and this release reads format {_FORMAT}")
    return body
