"""The headers with which a replayed dead letter names the only group that should handle it. No I/O.

Programs copy headers to the records that they send, and no group may pass over those. So the name counts only beside a
second header that matches the record's topic, key and value.
"""

from typing import Final
from zlib import crc32

from cluster.records.record import Headers

REPLAY_PREFIX: Final = "__replay."
_GROUP: Final = REPLAY_PREFIX + "group"
_RECORD: Final = REPLAY_PREFIX + "record"


def headers_for_group(group_id: str, topic: str, key: bytes | None, value: bytes | None) -> Headers:
    """Return the headers to add to a record of `topic`. Its other headers must not begin with `REPLAY_PREFIX`."""
    return (_GROUP, group_id.encode(errors="replace")), (_RECORD, _identity(topic, key, value))


def is_for_other_group(group_id: str, topic: str, key: bytes | None, value: bytes | None, headers: Headers) -> bool:
    """Return whether `run` in this group passes over a record. The key and the value are not deserialized."""
    for name, named_group in headers:
        if name == _GROUP:
            is_other = bool(named_group) and named_group != group_id.encode(errors="replace")
            return is_other and (_RECORD, _identity(topic, key, value)) in headers
    return False


def _identity(topic: str, key: bytes | None, value: bytes | None) -> bytes:
    return b"%s/%08x" % (topic.encode(), crc32(value or b"", crc32(key or b"")))
