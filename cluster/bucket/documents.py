"""The frame of every object that holds no records: `blumfeld <format> <CRC-32C> <name>`, a newline, and the body.

The checksum covers the name too, so an object that was copied over another is not taken for it. No I/O.
"""

import re
from typing import Final

from crc32c import crc32c

from cluster.seams import StoreError

FORMAT: Final = 1
#: The format of a manifest with pages. A reader without pages refuses it, and never takes their segments for garbage.
PAGED_FORMAT: Final = 2
_HEADER: Final = re.compile(rb"blumfeld ([0-9]{1,9}) ([0-9a-f]{8}) ([^\n]{1,1024})\n")


class ObjectCorrupt(StoreError):
    def __init__(self, name: str) -> None:
        super().__init__(f"the object {name} is corrupt")


def frame(name: str, body: bytes, version: int = FORMAT) -> bytes:
    return b"blumfeld %d %08x %s\n%s" % (version, crc32c(body, crc32c(name.encode())), name.encode(), body)


def unframe(name: str, content: bytes) -> bytes:
    """Return the body of the object `name`. Raises StoreError."""
    header = _HEADER.match(content)
    body = content[header.end() :] if header else b""
    if header is None or header[3] != name.encode() or int(header[2], 16) != crc32c(body, crc32c(header[3])):
        raise ObjectCorrupt(name)
    if int(header[1]) not in (FORMAT, PAGED_FORMAT):
        raise StoreError(f"the object {name} has format {int(header[1])}, and this release reads up to {PAGED_FORMAT}")
    return body
