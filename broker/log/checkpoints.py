"""Renders and parses the small text files next to the logs, in Kafka's formats. No I/O.

Every parser raises ValueError for content that does not match its format exactly. Callers then treat the file as
absent. Source: KIP-101 (leader epochs), KIP-516 (partition.metadata), KIP-858 and KIP-966 (meta.properties, clean
shutdown).
"""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from cluster.ids import TopicPartition, Uuid, format_uuid, parse_uuid
from cluster.structures.value_class import value_class

#: A limit for reading, far above the size of any real checkpoint.
CHECKPOINT_SIZE_MAX: Final = 64 * 1024 * 1024
META_PROPERTIES_SIZE_MAX: Final = 64 * 1024

_VERSION: Final = "0"
_META_VERSION: Final = "1"
#: An extra key in meta.properties. Kafka ignores unknown keys.
_FOUNDING_ID_KEY: Final = "blumfeld.founding.id"
#: The line that names the journal. It has no "=", so the releases without a journal refuse the directory, and quote the
#: line. Kafka reads it as an unknown key.
_JOURNAL_LINE: Final = "blumfeld.journal: {} (before a downgrade, start this node with 0.15.0 and stop it cleanly)"
_JOURNAL_ID: Final = re.compile(r"blumfeld\.journal: (\S+) .*")


def render_offsets(offsets: Mapping[TopicPartition, int]) -> bytes:
    """Render a version, a count, and one line `topic partition offset` for each partition."""
    return _render_lines(
        f"{partition.topic} {partition.partition} {offset}" for partition, offset in sorted(offsets.items())
    )


def parse_offsets(content: bytes) -> dict[TopicPartition, int]:
    """The inverse of `render_offsets`. Raises ValueError."""
    offsets = {}
    for line in _parse_lines(content):
        topic, partition, offset = line.split(" ")
        offsets[TopicPartition(topic, _parse_unsigned(partition))] = _parse_unsigned(offset)
    return offsets


def render_epochs(entries: Sequence[tuple[int, int]]) -> bytes:
    """Render a version, a count, and one line `epoch start-offset` for each epoch."""
    return _render_lines(f"{epoch} {start_offset}" for epoch, start_offset in entries)


def parse_epochs(content: bytes) -> list[tuple[int, int]]:
    """The inverse of `render_epochs`. Raises ValueError, also unless epochs and offsets both increase."""
    entries: list[tuple[int, int]] = []
    for line in _parse_lines(content):
        epoch, start_offset = (_parse_unsigned(field) for field in line.split(" "))
        if entries and (epoch <= entries[-1][0] or start_offset <= entries[-1][1]):
            raise ValueError(f"epoch {epoch} at {start_offset} does not follow {entries[-1]}")
        entries.append((epoch, start_offset))
    return entries


def _render_lines(lines: Iterable[str]) -> bytes:
    body = list(lines)
    return "\n".join([_VERSION, str(len(body)), *body, ""]).encode("ascii")


def _parse_lines(content: bytes) -> list[str]:
    text = content.decode("ascii")
    if not text.endswith("\n"):
        raise ValueError("the last line is truncated")
    version, count, *body = text[:-1].split("\n")
    if version != _VERSION:
        raise ValueError(f"unknown version {version!r}")
    if len(body) != _parse_unsigned(count):
        raise ValueError(f"{len(body)} lines, but the header says {count}")
    return body


def _parse_unsigned(text: str) -> int:
    if not text.isdecimal() or len(text) > 19:
        raise ValueError(f"not a number: {text!r}")
    return int(text)


def render_partition_metadata(topic_id: Uuid) -> bytes:
    return f"version: {_VERSION}\ntopic_id: {format_uuid(topic_id)}\n".encode("ascii")


def parse_partition_metadata(content: bytes) -> Uuid:
    """Return the topic id. Raises ValueError."""
    lines = content.decode("ascii").splitlines()
    fields = dict(line.split(": ", 1) for line in lines if ": " in line)
    if fields.get("version") != _VERSION or "topic_id" not in fields:
        raise ValueError("the version or topic id is missing")
    return parse_uuid(fields["topic_id"])


@value_class(frozen=True, slots=True, kw_only=True)
class MetaProperties:
    """The cluster and node that a log directory belongs to."""

    cluster_id: str
    node_id: int
    directory_id: Uuid
    #: A random id chosen when the cluster was bootstrapped. None if the file lacks it, or the broker
    #: never served.
    founding_id: Uuid | None = None
    #: The id of the journal that must be replayed before any log is read. None after a clean shutdown.
    journal_id: Uuid | None = None


def render_meta_properties(meta: MetaProperties) -> bytes:
    fields = {
        "cluster.id": meta.cluster_id,
        "directory.id": format_uuid(meta.directory_id),
        "node.id": str(meta.node_id),
        "version": _META_VERSION,
    }
    if meta.founding_id is not None:
        fields[_FOUNDING_ID_KEY] = format_uuid(meta.founding_id)
    lines = [f"{key}={value}" for key, value in fields.items()]
    if meta.journal_id is not None:
        lines.append(_JOURNAL_LINE.format(format_uuid(meta.journal_id)))
    return "".join(f"{line}\n" for line in lines).encode("ascii")


def parse_meta_properties(content: bytes) -> MetaProperties:
    """Parse Java properties without escapes or continuation lines. Raises ValueError."""
    fields, journal_id = {}, None
    for line in content.decode("ascii").splitlines():
        if match := _JOURNAL_ID.fullmatch(line):
            journal_id = parse_uuid(match[1])
        elif line and not line.startswith(("#", "!")):
            key, separator, value = line.partition("=")
            if not separator:
                raise ValueError(f"not a property: {line!r}")
            fields[key.strip()] = value.strip()
    try:
        if fields["version"] != _META_VERSION:
            raise ValueError(f"unknown version {fields['version']!r}")
        return MetaProperties(
            cluster_id=fields["cluster.id"],
            node_id=_parse_unsigned(fields["node.id"]),
            directory_id=parse_uuid(fields["directory.id"]),
            founding_id=parse_uuid(fields[_FOUNDING_ID_KEY]) if _FOUNDING_ID_KEY in fields else None,
            journal_id=journal_id,
        )
    except KeyError as error:
        raise ValueError(f"no {error.args[0]}") from error


def render_clean_shutdown(broker_epoch: int) -> bytes:
    return json.dumps({"version": 0, "brokerEpoch": broker_epoch}, separators=(",", ":")).encode("ascii")


def parse_clean_shutdown(content: bytes) -> int:
    """Return the broker epoch at the time of the shutdown. Raises ValueError."""
    fields = json.loads(content)
    if not isinstance(fields, dict) or fields.get("version") != 0 or not isinstance(fields.get("brokerEpoch"), int):
        raise ValueError("the version or broker epoch is missing")
    epoch = fields["brokerEpoch"]
    assert isinstance(epoch, int)
    return epoch
