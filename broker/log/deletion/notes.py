"""Notes which offsets have left each log, so that `salvage undo` can tell what existed from what it finds.

The notes are lines of one file. They last for a day, also if their segments are removed earlier or were never set
aside. All functions block.
"""

import re
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import Final, NamedTuple

from cluster.ids import TopicIdPartition, Uuid
from cluster.seams import Disk
from cluster.storage import DELETED_SEGMENTS, read_optional_file, replace_file

NOTES_FILE: Final = f"{DELETED_SEGMENTS}/deleted-offsets"
NOTES_MAX: Final = 100_000
_FILE_BYTES_MAX: Final = 2**28
_LINE: Final = re.compile(rb"([0-9a-f]{32})((?: -?[0-9]{1,19}){9})\n")


class Note(NamedTuple):
    """The offsets from `first_offset` on have begun to leave a log at the broker's running time `running_ms`."""

    key: TopicIdPartition
    running_ms: int
    first_offset: int
    #: False if the replica may have missed records. The deletion may then have begun later, and have ended later.
    was_in_sync: bool
    #: Whether the log may have had offsets without a record, as after compaction.
    has_gaps: bool
    #: The rest is noted only at the deletion of the topic. The counts are 0 if they are unknown.
    high_watermark: int = -1
    log_end_offset: int = -1
    partition_count: int = 0
    replication_factor: int = 0

    @property
    def is_topic_deleted(self) -> bool:
        return self.log_end_offset >= 0


def read_notes(disk: Disk) -> list[Note]:
    """Leave out a line that a crash has torn."""
    notes = []
    for topic_id, numbers in _LINE.findall(read_optional_file(disk, NOTES_FILE, _FILE_BYTES_MAX) or b""):
        partition, running_ms, first_offset, was_in_sync, has_gaps, *rest = map(int, numbers.split())
        key = TopicIdPartition(Uuid(bytes.fromhex(topic_id.decode())), partition)
        notes.append(Note(key, running_ms, first_offset, bool(was_in_sync), bool(has_gaps), *rest))
    return notes


def append_notes(disk: Disk, notes: Iterable[Note]) -> None:
    disk.mkdir(DELETED_SEGMENTS)
    with closing(disk.open(NOTES_FILE, create=True)) as file:
        file.pwrite((_render(notes),), file.size())


def sync_notes(disk: Disk) -> None:
    with suppress(FileNotFoundError), closing(disk.open(NOTES_FILE)) as file:
        file.sync()
        disk.fsync_dir(DELETED_SEGMENTS)


def forget_notes(disk: Disk, until_ms: int) -> bool:
    """Remove the notes up to a running time, and the oldest beyond `NOTES_MAX`. Return whether any are left."""
    notes = read_notes(disk)
    if (left := [each for each in notes if each.running_ms > until_ms][-NOTES_MAX:]) != notes:
        replace_file(disk, NOTES_FILE, _render(left))
    return bool(left)


def _render(notes: Iterable[Note]) -> bytes:
    line = b"%b" + b" %d" * 9 + b"\n"
    return b"".join(line % (each.key.topic_id.hex().encode(), each.key.partition, *each[1:]) for each in notes)
