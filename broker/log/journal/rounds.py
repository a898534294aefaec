"""The format of the journal's file: a ring of rounds, with zeros in between. No I/O.

A *round* is a header and copies of writes, padded to whole pages, so that no page with a synced round is written again.
Positions count all bytes since the journal was created; in the file they are taken modulo its size. Each header begins
with the journal's random id, so that no record and no earlier journal can pass for a round.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from struct import Struct
from typing import Final, NamedTuple

from crc32c import crc32c

from cluster.ids import ZERO_UUID, Uuid

PAGE_BYTES: Final = 4096
#: The journal's id, and the CRC-32C of the fields and the writes.
_PREFIX: Final = Struct(">16sI")
#: The fields of `Header`, and the length of the writes.
_FIELDS: Final = Struct(">QQQQI")
HEADER_BYTES: Final = _PREFIX.size + _FIELDS.size
#: The length of the path, the position in that file, and the length of the data.
_WRITE: Final = Struct(">HQI")
#: A path has the names of a directory and a file.
WRITE_OVERHEAD_BYTES_MAX: Final = _WRITE.size + 2 * 256


class Write(NamedTuple):
    """A copy of the bytes that the file at `path` has at `position`."""

    path: str
    position: int
    data: bytes


class Header(NamedTuple):
    position: int
    #: The rounds before this position are obsolete, because their files are synced.
    start: int
    #: The rounds before this position were synced when this round was written.
    synced: int
    file_size: int


class Replay(NamedTuple):
    writes: list[Write]
    #: False if a synced round is missing or corrupt. An incomplete end is normal.
    is_whole: bool


def size_of_write(write: Write) -> int:
    return _WRITE.size + len(write.path) + len(write.data)


def render_round(journal_id: Uuid, header: Header, writes: Iterable[Write]) -> bytes:
    parts: list[bytes] = []
    for path, position, data in writes:
        parts += (_WRITE.pack(len(path), position, len(data)), path.encode("ascii"), data)
    body = b"".join(parts)
    fields = _FIELDS.pack(*header, len(body))
    padding = bytes(-(HEADER_BYTES + len(body)) % PAGE_BYTES)
    return b"".join((_PREFIX.pack(journal_id, crc32c(body, crc32c(fields))), fields, body, padding))


def parse_journal(journal_id: Uuid, content: bytes) -> Replay:
    """Return the writes of the rounds that are not obsolete, oldest first."""
    rounds = {header.position: (header, body) for header, body in _intact_rounds(journal_id, content)}
    if not rounds:
        return Replay([], is_whole=False)
    newest = rounds[max(rounds)][0]
    writes: list[Write] = []
    expected, is_whole = newest.start, len(content) == newest.file_size
    for position in sorted(each for each in rounds if each >= newest.start):
        if position != expected:
            if expected >= newest.synced:
                break
            is_whole = False
        body = rounds[position][1]
        writes += _writes(body)
        size = HEADER_BYTES + len(body)
        expected = position + size + -size % PAGE_BYTES
    return Replay(writes, is_whole)


def likely_id(content: bytes) -> Uuid | None:
    """Return the most frequent id that has an intact round, for a journal whose id is lost."""
    starts = Counter(content[at : at + 16] for at in range(0, len(content), PAGE_BYTES))
    del starts[ZERO_UUID]
    ids = (Uuid(each) for each, _ in starts.most_common())
    return next((each for each in ids if any(_intact_rounds(each, content))), None)


def _intact_rounds(journal_id: Uuid, content: bytes) -> Iterator[tuple[Header, bytes]]:
    for at in range(0, len(content) - HEADER_BYTES, PAGE_BYTES):
        if content.startswith(journal_id, at):
            *fields, length = _FIELDS.unpack_from(content, at + _PREFIX.size)
            body = content[at + HEADER_BYTES : at + HEADER_BYTES + length]
            # The rest of a round at the end of the file is at its start.
            body += content[: length - len(body)]
            if _PREFIX.unpack_from(content, at)[1] == crc32c(body, crc32c(_FIELDS.pack(*fields, length))):
                yield Header(*fields), body


def _writes(body: bytes) -> Iterator[Write]:
    at = 0
    while at < len(body):
        path_length, position, length = _WRITE.unpack_from(body, at)
        data_at = at + _WRITE.size + path_length
        yield Write(body[at + _WRITE.size : data_at].decode("ascii"), position, body[data_at : data_at + length])
        at = data_at + length
