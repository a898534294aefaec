"""Reads the headers with which share groups, Spring, Kafka Connect and Kafka Streams mark a dead letter. No I/O."""

import re
from typing import Final, NamedTuple

from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition
from cluster.records.record import Headers

_ERROR_CHARS_MAX: Final = 300
_TOPIC_CHARS_MAX: Final = 250
#: The UUIDs and numbers in an error, which differ between records that failed for one reason.
_IDS: Final = re.compile(r"\b(?:[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|[0-9]+)\b")


class _Convention(NamedTuple):
    #: All its headers begin with this.
    prefix: str
    #: What stands between the prefix and `topic`, `partition` and `offset`.
    infix: str
    #: The parts of the error. Each is the first of its headers that the record has.
    error: tuple[tuple[str, ...], ...]
    has_binary_numbers: bool = False


_SHARE_GROUP: Final = _Convention("__dlq.errors.", "", (("exception", "message"),))
_CONVENTIONS: Final = (
    _SHARE_GROUP,
    _Convention("kafka_dlt-", "original-", (("exception-cause-fqcn", "exception-fqcn"), ("exception-message",)), True),
    _Convention("__connect.errors.", "", (("exception.class.name",), ("exception.message",))),
    _Convention("__streams.errors.", "", (("exception",), ("message",))),
)


class DeadLetter(NamedTuple):
    """What the headers say. Any writer of the topic can set them. A number that is missing or malformed is -1."""

    origin: TopicPartition
    offset: int
    #: The beginning of the error's first line.
    error: str
    #: The share group that gave the record up, or None for another kind of dead letter.
    share_group: str | None
    header_prefix: str

    @property
    def error_pattern(self) -> str:
        """The error with `#` in place of its numbers."""
        return _IDS.sub("#", self.error)

    def own_headers(self, record: ConsumerRecord) -> Headers:
        return tuple(header for header in record.headers if not header[0].startswith(self.header_prefix))

    def lacks_copy(self, record: ConsumerRecord) -> bool:
        """Return whether the dead letter only names its record."""
        return self.share_group is not None and record.key is None and record.value is None


def dead_letter_of(record: ConsumerRecord) -> DeadLetter | None:
    """Return None if no header names an origin."""
    headers = dict(record.headers)
    for convention in _CONVENTIONS:
        prefix, place = convention.prefix, convention.prefix + convention.infix
        if not (topic := headers.get(f"{place}topic")):
            continue
        partition, offset = (
            _number(headers.get(place + name) or b"", size_bytes if convention.has_binary_numbers else None)
            for name, size_bytes in (("partition", 4), ("offset", 8))
        )
        parts = (next(filter(None, (headers.get(prefix + name) for name in names)), b"") for names in convention.error)
        error = b": ".join(filter(None, parts))[:_ERROR_CHARS_MAX].decode(errors="replace").partition("\n")[0].strip()
        group = (headers.get(f"{prefix}group") or b"").decode(errors="replace") if convention is _SHARE_GROUP else None
        origin = TopicPartition(topic[:_TOPIC_CHARS_MAX].decode(errors="replace"), partition)
        return DeadLetter(origin, offset, error, group, prefix)
    return None


def _number(data: bytes, binary_size: int | None) -> int:
    if binary_size is not None:
        return max(-1, int.from_bytes(data, signed=True)) if len(data) == binary_size else -1
    return int(data) if data.isdigit() and len(data) < 19 else -1
