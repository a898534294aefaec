"""Repeats the writes of a journal after a crash, before anything reads a log. All functions block.

A replay can be interrupted and repeated. It changes only bytes beyond those that the catalog lists as synced, and the
recovery of each log then checks those bytes like any others.
"""

from collections.abc import Mapping
from contextlib import closing, suppress
from itertools import zip_longest

from broker.log import names
from broker.log.catalog.entry import LogEntry
from broker.log.checkpoints import META_PROPERTIES_SIZE_MAX, parse_meta_properties
from broker.log.journal.rounds import Write, likely_id, parse_journal
from broker.log.storage.scan import read_or_zeros
from cluster.seams import Disk
from cluster.storage import read_optional_file


def replay_journal(disk: Disk, logs: Mapping[str, LogEntry] | None) -> bool:
    """Durably repeat the writes, and return False if some may be missing. `logs` is None without a catalog."""
    try:
        meta = parse_meta_properties(read_optional_file(disk, names.META_PROPERTIES, META_PROPERTIES_SIZE_MAX) or b"")
    except ValueError:
        # Only `salvage` gets here. A broker refuses such a directory.
        content = _read(disk)
        journal_id = likely_id(content)
    else:
        journal_id = meta.journal_id
        content = b"" if journal_id is None else _read(disk)
    if journal_id is None:
        return True
    writes, is_whole = parse_journal(journal_id, content)
    by_path: dict[str, list[Write]] = {}
    for write in writes:
        by_path.setdefault(write.path, []).append(write)
    for path, file_writes in by_path.items():
        directory, _, name = path.partition("/")
        parsed = names.parse_segment_file(name)
        assert parsed is not None, f"the journal has a write to {path}"
        synced_size = 0 if logs is None else _synced_size(logs.get(directory), parsed[0])
        # The recovery reports a missing directory, file or end.
        if synced_size is not None and disk.is_dir(directory):
            _repeat(disk, path, file_writes, synced_size)
    return is_whole


def _read(disk: Disk) -> bytes:
    with suppress(FileNotFoundError), closing(disk.open(names.JOURNAL)) as file:
        file.sync_and_drop_cache()
        return read_or_zeros(file, file.size(), 0)
    return b""


def _synced_size(entry: LogEntry | None, base_offset: int) -> int | None:
    """Return how much of a segment is synced, or None if the segment is synced completely, or no part of a log."""
    if entry is None:
        return None
    for row, following in zip_longest(entry.segments, entry.segments[1:]):
        if row.base_offset == base_offset:
            return row.size if following is None or row.next_offset < following.base_offset else None
    return 0 if base_offset > entry.segments[-1].base_offset else None


def _repeat(disk: Disk, path: str, writes: list[Write], synced_size: int) -> None:
    is_new = not writes[0].position and not synced_size
    with suppress(FileNotFoundError), closing(disk.open(path, create=is_new)) as file:
        if file.size() >= synced_size:
            for _, position, data in writes:
                if position + len(data) > synced_size:
                    file.pwrite((data[max(synced_size - position, 0) :],), max(position, synced_size))
            file.sync()
            if is_new:
                disk.fsync_dir(path.partition("/")[0])
