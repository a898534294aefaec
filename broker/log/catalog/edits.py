"""The format of a catalog file: one edit on each line, as a CRC-32C and JSON, followed by zeros. No I/O.

The first edit leads from an empty catalog to a whole one. Each later edit has the next sequence number, the logs that
have changed, and of their segments only those that have changed. A log's row may be followed by a row with its sync
state, and by a row with its arrivals and its final start if those have changed. One row has the running time, and one
the scrubber's progress. Each of these is one string, which a release without that row takes for the removal of an
unknown log. So does this release with the arrivals of 0.8.0, which were wall times.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from crc32c import crc32c

from broker.log.catalog.entry import (
    NO_FINAL_START,
    NOT_SYNCED,
    Arrival,
    Checksum,
    Damage,
    FinalStart,
    LogEntry,
    Purge,
    SegmentEntry,
    Span,
    SyncState,
    Timestamps,
)
from cluster.ids import Uuid

_VERSION: Final = 1
#: The JSON encoder holds the interpreter lock, so a job encodes only this many logs in one call.
_LOGS_PER_CALL: Final = 200


class Contents(NamedTuple):
    """A catalog after the edit with the number `sequence`."""

    sequence: int
    #: By the name of the log's directory.
    logs: Mapping[str, LogEntry]
    #: The broker epoch, if this edit was the last before a clean shutdown.
    clean_epoch: int | None = None
    #: For how long brokers had run on this log directory.
    running_ms: int = 0
    #: The running time up to which the scrubber had read all files that were due. None if it is not stored.
    scrubbed_until_ms: int | None = None


NOTHING: Final = Contents(0, {})


def render_line(body: bytes) -> bytes:
    return b"%08x %s\n" % (crc32c(body), body)


def parse_line(line: bytes) -> bytes | None:
    """Return the body of a line, given without its newline, or None if the checksum does not match."""
    body = line[9:]
    return body if body and line[:9] == b"%08x " % crc32c(body) else None


def render_whole(contents: Contents) -> bytes:
    return render_edit(NOTHING, contents, contents.logs)


def render_edit(old: Contents, new: Contents, changed: Iterable[str]) -> bytes:
    """Return the line that turns `old` into `new`, which differ at most in the logs `changed`."""
    rows: list[object] = [_VERSION, new.sequence, new.clean_epoch]
    rows += [[f"@{new.running_ms}"]] if new.running_ms != old.running_ms else []
    rows += [[f"~{new.scrubbed_until_ms}"]] if new.scrubbed_until_ms != old.scrubbed_until_ms else []
    rows += [row for name in changed for row in _rows(name, old.logs.get(name), new.logs.get(name))]
    parts = (rows[at : at + _LOGS_PER_CALL] for at in range(0, len(rows), _LOGS_PER_CALL))
    text = ",".join(json.dumps(part, separators=(",", ":"))[1:-1] for part in parts)
    return render_line(f"[{text}]".encode("ascii"))


def parse(content: bytes) -> tuple[Contents, int]:
    """Return the catalog and the position of its next edit. An incomplete last edit is ignored. Raises ValueError."""
    lines = content.split(b"\n")[:-1]
    bodies = list(map(parse_line, lines))
    while bodies and bodies[-1] is None:
        bodies.pop()
    if not bodies:
        raise ValueError("the first edit is corrupt")
    logs: dict[str, LogEntry] = {}
    contents, running_ms, scrubbed_until_ms = NOTHING, 0, None
    for body in bodies:
        if body is None:
            raise ValueError("an edit before the last is corrupt")
        version, sequence, clean_epoch, *rows = json.loads(body)
        if version != _VERSION or (contents is not NOTHING and sequence != contents.sequence + 1):
            raise ValueError(f"edit {sequence} of version {version} does not follow edit {contents.sequence}")
        for name, *fields in rows:
            if fields:
                logs[name] = _entry(logs.get(name), fields)
            elif name.startswith("["):
                directory, is_flushed, outdated = json.loads(name)
                logs[directory] = logs[directory]._replace(sync_state=SyncState(is_flushed, tuple(outdated)))
            elif name.startswith("+"):
                directory, final_start, notes = json.loads(name[1:])
                arrivals = tuple(map(Arrival._make, notes))
                logs[directory] = logs[directory]._replace(arrivals=arrivals, final_start=FinalStart(*final_start))
            elif name.startswith("@"):
                running_ms = int(name[1:])
            elif name.startswith("~"):
                scrubbed_until_ms = int(name[1:])
            else:
                logs.pop(name, None)
        contents = Contents(sequence, logs, clean_epoch, running_ms, scrubbed_until_ms)
    return contents, sum(len(line) + 1 for line in lines[: len(bodies)])


def _rows(name: str, old: LogEntry | None, new: LogEntry | None) -> list[object]:
    if new is None:
        return [[name]]
    before = set(() if old is None else old.segments)
    removed = sorted(each.base_offset for each in before.difference(new.segments))
    row = [name, new.topic_id.hex(), removed, [each for each in new.segments if each not in before], *new[2:-3]]
    rows: list[object] = [row]
    if new.sync_state != NOT_SYNCED:
        rows.append([json.dumps([name, *new.sync_state])])
    if (new.final_start, new.arrivals) != ((NO_FINAL_START, ()) if old is None else (old.final_start, old.arrivals)):
        rows.append(["+" + json.dumps([name, new.final_start, new.arrivals], separators=(",", ":"))])
    return rows


def _entry(old: LogEntry | None, fields: list[Any]) -> LogEntry:
    topic_id, removed, added, start, high_watermark, epochs, has_producers, clean_end, *rest = fields
    purge, given_up, to_remove, lost_until, unconfirmed_start = rest
    segments = list(map(_segment, added))
    if old is not None:
        gone = set(removed)
        segments = sorted([each for each in old.segments if each.base_offset not in gone] + segments)
    return LogEntry(
        Uuid(bytes.fromhex(topic_id)),
        tuple(segments),
        start,
        high_watermark,
        tuple(map(tuple, epochs)),
        has_producers,
        clean_end,
        Purge(*purge),
        tuple(map(Span._make, given_up)),
        tuple(map(Span._make, to_remove)),
        lost_until,
        unconfirmed_start,
        arrivals=() if old is None else old.arrivals,
        final_start=NO_FINAL_START if old is None else old.final_start,
    )


def _segment(fields: list[Any]) -> SegmentEntry:
    base_offset, next_offset, size, version, txn_index, gap_index, timestamps, index_entries, holes = fields
    return SegmentEntry(
        base_offset,
        next_offset,
        size,
        version,
        txn_index and Checksum(*txn_index),
        gap_index and Checksum(*gap_index),
        timestamps and Timestamps(*timestamps),
        index_entries and tuple(index_entries),
        tuple(map(Damage._make, holes)),
    )
