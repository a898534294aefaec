"""Summaries of all logs, written at a clean shutdown so that the next start does not have to read each log.

The file is valid only for the start that follows the shutdown that wrote it. The broker epoch checks this, since
release 66422b8 can shut down cleanly and leave the file in place. A summary is only a cache: a log without one is
loaded from its directory.
"""

import json
from collections.abc import Mapping
from typing import Final, NamedTuple

from crc32c import crc32c

from cluster.ids import TopicPartition, Uuid

_VERSION: Final = 1


class ActiveSummary(NamedTuple):
    """The state of the active segment, which would otherwise be read from its indexes and last batches."""

    #: None while there is no batch.
    first_timestamp: int | None
    max_timestamp: int
    offset_of_max_timestamp: int
    bytes_since_entry: int
    #: How many entries the files of its two indexes hold.
    offset_entries: int
    time_entries: int


class SegmentSummary(NamedTuple):
    base_offset: int
    size: int
    has_txn_index: bool


class LogSummary(NamedTuple):
    topic_id: Uuid
    end_offset: int
    #: The contents of the leader epoch checkpoint.
    epochs: tuple[tuple[int, int], ...]
    segments: tuple[SegmentSummary, ...]
    active: ActiveSummary
    #: Whether there is a producer snapshot at the log end offset.
    has_producers: bool


def render_summaries(summaries: Mapping[TopicPartition, LogSummary], broker_epoch: int) -> bytes:
    """Render a checksum, a line with the version and the epoch, and one line of JSON for each log."""
    lines = [json.dumps([_VERSION, broker_epoch])]
    for (topic, number), summary in summaries.items():
        lines.append(json.dumps([topic, number, summary.topic_id.hex(), *summary[1:]], separators=(",", ":")))
    body = "\n".join(lines).encode("ascii")
    return b"%08x\n%s" % (crc32c(body), body)


def parse_summaries(content: bytes, broker_epoch: int) -> dict[TopicPartition, LogSummary]:
    """Parse the summaries of the shutdown under `broker_epoch`. Raises ValueError for another epoch or format."""
    checksum, _, body = content.partition(b"\n")
    if checksum != b"%08x" % crc32c(body):
        raise ValueError("the checksum does not match")
    first, *lines = body.split(b"\n")
    if json.loads(first) != [_VERSION, broker_epoch]:
        raise ValueError("the summaries are from another version or another shutdown")
    summaries = {}
    # One call for all lines is several times as fast as one for each.
    for topic, number, topic_id, end, epochs, segments, active, has_producers in json.loads(b"[%s]" % b",".join(lines)):
        summaries[TopicPartition(topic, number)] = LogSummary(
            Uuid(bytes.fromhex(topic_id)),
            end,
            tuple((epoch, start) for epoch, start in epochs),
            tuple(SegmentSummary(*segment) for segment in segments),
            ActiveSummary(*active),
            has_producers,
        )
    return summaries
