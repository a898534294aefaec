"""Reads the headers of dead letters from share groups, `Consumer.run`, Spring, Connect and Streams. No I/O."""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final, NamedTuple

from client.consumer.record_reader import ConsumerRecord
from client.replay_headers import REPLAY_PREFIX
from cluster.ids import TopicPartition
from cluster.records.record import Headers

_ERROR_CHARS_MAX: Final = 1000
_TOPIC_CHARS_MAX: Final = 250
#: The UUIDs and numbers in an error, which differ between records that failed for one reason. A unit may follow.
_IDS: Final = re.compile(
    r"\b(?:[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}\b|[0-9]+(?:\.[0-9]+)*(?=[a-zA-Zµ]{0,3}\b))"
)
#: The codes that name a reason: after a word such as `HTTP` or `errno`, or an HTTP status before its phrase.
_CODES: Final = re.compile(
    r"(?i:\b(?:HTTP(?:/[0-9.]+)?|status|code|errno|error|SQLSTATE|ORA)\b[-_ :=(\[]{1,3}[0-9]{1,5}\b(?![-.]\w))"
    r"|\b[45][0-9]{2}(?= [A-Z][a-z])"
)
_CODES_OR_IDS: Final = re.compile(f"({_CODES.pattern})|{_IDS.pattern}")
#: With this digit in every place, an error has all the codes that it could have with other digits.
_ALL_FOURS: Final = bytes.maketrans(b"0123456789", b"4" * 10)
_CACHED_MAX: Final = 1024
_LAYOUTS_MAX: Final = 32
#: What Spring writes before the message of the cause.
_LISTENER: Final = re.compile(rb"\A(?:Listener (?:method '[^']*' threw exception|failed); )+")


class _Convention(NamedTuple):
    #: The headers that are read begin with this.
    prefix: str
    #: What stands between the prefix and `topic`, `partition` and `offset`.
    infix: str
    #: The parts of the error. Each is the first of its headers that the record has.
    error: tuple[tuple[str, ...], ...]
    #: The headers that can name the group or the connector that has failed.
    group: tuple[str, ...]
    has_binary_numbers: bool = False
    #: The beginnings of all headers that the writer adds, unless that is the prefix.
    added: tuple[str, ...] = ()
    #: What stands before that name in the id of the group that reads the origin.
    group_prefix: str = ""


class _Layout(NamedTuple):
    """Where a list of headers has those of a convention. The index -1 is that of an empty header at its end."""

    convention: _Convention
    topic: int
    partition: int
    offset: int
    error: tuple[tuple[int, ...], ...]
    group: tuple[int, ...]
    is_share_group: bool
    header_prefixes: tuple[str, ...]


_SHARE_GROUP: Final = _Convention("__dlq.errors.", "", (("exception", "message"),), ("group", "consumer.group"))
#: `Consumer.run` writes the same headers, with this one in place of `group`.
_CONSUMER_GROUP: Final = "__dlq.errors.consumer.group"
_SPRING_ERROR: Final = (
    ("exception-cause-fqcn", "exception-fqcn", "key-exception-fqcn"),
    ("exception-message", "key-exception-message"),
)
_SPRING_GROUP: Final = ("original-consumer-group", "dlt-original-consumer-group")
#: With `retry_topic-attempts`, a record that is sent back would get no further retries.
_SPRING_ADDED: Final = ("kafka_dlt-", "kafka_original-", "kafka_exception-", "kafka_key-exception-", "retry_topic-")
_CONVENTIONS: Final = (
    _SHARE_GROUP,
    # DeadLetterPublishingRecoverer, and @RetryableTopic.
    _Convention("kafka_dlt-", "original-", _SPRING_ERROR, _SPRING_GROUP, True, _SPRING_ADDED),
    _Convention("kafka_", "original-", _SPRING_ERROR, _SPRING_GROUP, True, _SPRING_ADDED),
    _Convention(
        "__connect.errors.",
        "",
        (("exception.class.name",), ("exception.message",)),
        ("connector.name",),
        group_prefix="connect-",
    ),
    _Convention("__streams.errors.", "", (("exception",), ("message",)), ()),
)


class OriginLog(NamedTuple):
    """The log that had the record when Blumfeld's share group gave the record up."""

    cluster_id: str
    topic_id: str
    #: A record of a later epoch was written after the dead letter.
    leader_epoch: int


class DeadLetter(NamedTuple):
    """What the headers say. Any writer of the topic can set them. A number that is missing or malformed is -1."""

    origin: TopicPartition
    offset: int
    #: The beginning of the error's first line, without the signature of Spring's listener.
    error: str
    #: The share group that gave the record up, or None for another kind of dead letter.
    share_group: str | None
    header_prefixes: tuple[str, ...]
    whole_error: bytes = b""
    log: OriginLog | None = None
    #: The group or the connector that has failed, or empty if no header names one.
    group: str = ""
    #: The whole id of the group that has failed, or empty. A sink connector reads as the group `connect-NAME`.
    reading_group: str = ""

    @property
    def error_pattern(self) -> str:
        """The error with `#` in place of its numbers, except its status and error codes."""
        # Most errors differ only in numbers that become `#`, so they share an entry of the cache.
        pattern = _cached_pattern(self.error.encode().translate(_ALL_FOURS))
        return _cached_pattern(self.error.encode()) if "4" in pattern else pattern

    def has_error(self, part: str) -> bool:
        """Return whether the error has this text, as it is shown or anywhere in its whole text."""
        if part in self.error or part in self.error_pattern:
            return True
        whole = self.whole_error.decode(errors="replace")
        return part in whole or ("#" in part and (part in _pattern(whole) or part in _IDS.sub("#", whole)))

    def own_headers(self, record: ConsumerRecord) -> Headers:
        """Return the record's headers without those of its failure, and those of an earlier replay."""
        prefixes = (*self.header_prefixes, REPLAY_PREFIX)
        return tuple([header for header in record.headers if not header[0].startswith(prefixes)])

    def lacks_copy(self, record: ConsumerRecord) -> bool:
        """Return whether the dead letter only names its record."""
        return self.share_group is not None and record.key is None and record.value is None


def _pattern(text: str) -> str:
    return _CODES_OR_IDS.sub(lambda found: found[1] or "#", text)


@lru_cache(_CACHED_MAX)
def _cached_pattern(text: bytes) -> str:
    return _pattern(text.decode())


def dead_letter_of(record: ConsumerRecord) -> DeadLetter | None:
    """Return None if no header names an origin."""
    if not record.headers:
        return None
    names, values = zip(*record.headers, ("", None), strict=True)
    for convention, topic, partition, offset, errors, groups, is_share_group, prefixes in _layouts(names):
        if not values[topic]:
            continue
        binary = convention.has_binary_numbers
        origin = _origin(values[topic][:_TOPIC_CHARS_MAX], _number(values[partition], 4 if binary else None))
        parts = [part for places in errors if (part := _first(values, places))]
        shown = whole = b": ".join(parts)
        if b"Listener " in whole:
            shown = b": ".join(_LISTENER.sub(b"", part) for part in parts)
        error = shown[:_ERROR_CHARS_MAX].decode(errors="replace").partition("\n")[0].strip()
        share_group, log = _share_group(dict(record.headers)) if is_share_group else (None, None)
        failed = _first(values, groups).decode(errors="replace")
        number, reading_group = (
            _number(values[offset], 8 if binary else None),
            failed and convention.group_prefix + failed,
        )
        return DeadLetter(
            origin, number, error, share_group, prefixes, whole, log, failed[:_TOPIC_CHARS_MAX], reading_group
        )
    return None


@lru_cache(_LAYOUTS_MAX)
def _layouts(names: tuple[str, ...]) -> list[_Layout]:
    """Find the dead-letter headers by name. If a name is repeated, use its last header.

    The result is cached, because most records of a topic have the same header names.
    """
    indexes, layouts = {name: index for index, name in enumerate(names)}, []
    for convention in _CONVENTIONS:
        prefix = convention.prefix
        topic, partition, offset = (
            indexes.get(prefix + convention.infix + name, -1) for name in ("topic", "partition", "offset")
        )
        *error, group = (
            tuple(indexes[prefix + name] for name in choices if prefix + name in indexes)
            for choices in (*convention.error, convention.group)
        )
        if topic >= 0:
            is_share_group = convention is _SHARE_GROUP and _CONSUMER_GROUP not in indexes
            prefixes = convention.added or (prefix,)
            layouts.append(_Layout(convention, topic, partition, offset, tuple(error), group, is_share_group, prefixes))
    return layouts


@lru_cache(_CACHED_MAX)
def _origin(topic: bytes, partition: int) -> TopicPartition:
    return TopicPartition(topic.decode(errors="replace"), partition)


def _first(values: tuple[bytes | None, ...], indexes: tuple[int, ...]) -> bytes:
    for index in indexes:
        if value := values[index]:
            return value
    return b""


def _share_group(headers: Mapping[str, bytes | None]) -> tuple[str, OriginLog | None]:
    group, cluster_id, topic_id, epoch = (
        headers.get(_SHARE_GROUP.prefix + name) or b"" for name in ("group", "cluster.id", "topic.id", "leader.epoch")
    )
    log = OriginLog(cluster_id.decode(errors="replace"), topic_id.decode(errors="replace"), _number(epoch, None))
    return group.decode(errors="replace"), log if log.topic_id and log.leader_epoch >= 0 else None


def _number(data: bytes | None, binary_size: int | None) -> int:
    if not data:
        return -1
    if binary_size is not None:
        return max(-1, int.from_bytes(data, signed=True)) if len(data) == binary_size else -1
    return int(data) if data.isdigit() and len(data) < 19 else -1
