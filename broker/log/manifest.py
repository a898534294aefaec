"""The manifest: one file that lists the segments of all logs with records, so that a missing file is noticed.

Without it, a missing first segment looks like retention, and any missing segment of a compacted log like compaction.
The manifest follows the logs with a short delay. It lists a segment only once the segment's name is durable, and
`removal` explains the listed segments that were removed on purpose since.
"""

import json
from collections.abc import Mapping
from typing import Final, NamedTuple

from crc32c import crc32c

from broker.log.segments import SegmentList
from cluster.ids import TopicPartition, Uuid

_VERSION: Final = 1


class ListedSegment(NamedTuple):
    """The least that a segment's files hold, unless a later removal in its log shows that they were changed."""

    base_offset: int
    #: 0 while the segment is active.
    size: int
    txn_index_size: int


class ListedLog(NamedTuple):
    topic_id: Uuid
    #: The log end offset when its segments were listed.
    end_offset: int
    segments: tuple[ListedSegment, ...]


class Manifest(NamedTuple):
    #: The number of the last removal that `logs` reflects.
    removals: int
    logs: Mapping[TopicPartition, ListedLog]


def render_manifest(manifest: Manifest) -> bytes:
    """Render a checksum, a line with the version and the number of removals, and one line of JSON for each log."""
    lines = [json.dumps([_VERSION, manifest.removals])]
    for (topic, number), listed in manifest.logs.items():
        lines.append(json.dumps([topic, number, listed.topic_id.hex(), *listed[1:]], separators=(",", ":")))
    body = "\n".join(lines).encode("ascii")
    return b"%08x\n%s" % (crc32c(body), body)


def parse_manifest(content: bytes) -> Manifest:
    """The inverse of `render_manifest`. Raises ValueError."""
    checksum, _, body = content.partition(b"\n")
    if checksum != b"%08x" % crc32c(body):
        raise ValueError("the checksum does not match")
    (version, removals), *lines = json.loads(b"[%s]" % body.replace(b"\n", b","))
    if version != _VERSION:
        raise ValueError(f"unknown version {version!r}")
    logs = {
        TopicPartition(topic, number): ListedLog(
            Uuid(bytes.fromhex(topic_id)), end, tuple(map(ListedSegment._make, rows))
        )
        for topic, number, topic_id, end, rows in lines
    }
    return Manifest(removals, logs)


def relist(listed: ListedLog | None, topic_id: Uuid, end_offset: int, segments: SegmentList) -> ListedLog | None:
    """Return the entry of a log that had the entry `listed`. A log that never had a record gets none."""
    if not end_offset and not segments.first.is_missing:
        return None
    # A shortened segment stays listed as longer than its file, so that the next start notices it too. The last segment
    # gets no size even if its log is not loaded, because recovery may still remove a torn tail.
    rows = (
        ListedSegment(
            each.base_offset, 0 if each is segments.active else each.size + each.is_shortened, each.txn_index.size
        )
        for each in segments
    )
    new = ListedLog(topic_id, end_offset, tuple(rows))
    has_only_grown = listed is not None and listed.end_offset <= end_offset and listed.segments == new.segments
    return listed if listed is not None and has_only_grown and listed.topic_id == topic_id else new
