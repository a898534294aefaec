"""Sets aside the segments that retention or the deletion of a topic removes, so that a mistake can be undone.

A segment's log file is renamed into one directory, and its new name says all that is known of it. So a crash
leaves no half-made entry. A rename or a note (`notes.py`) that fails never prevents the deletion.
"""

import re
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from typing import Final, Literal, NamedTuple, cast

from broker.log import names
from broker.log.deletion.erasures import Erasures
from broker.log.deletion.notes import NOTES_MAX, Note, append_notes
from broker.log.deletion.policy import DeletionPolicy
from broker.log.storage.removal import Renames
from cluster.ids import TopicIdPartition, TopicPartition, Uuid
from cluster.seams import Disk, Job
from cluster.storage import DELETED_SEGMENTS, SEGMENT_SUFFIX, read_optional_file

Cause = Literal["retention", "deletion"]

HOUR_MS: Final = 3_600_000
RUNNING_TIME_FILE: Final = f"{DELETED_SEGMENTS}/running-ms"
_NAME: Final = re.compile(
    r"([a-zA-Z0-9._-]+)-([0-9]+)\.([0-9a-f]{32})\.(retention|deletion)\.([0-9]+(?:-[0-9]+){6,7})" + SEGMENT_SUFFIX
)


class DeletedSegment(NamedTuple):
    """The parts of a file's name. A very long topic name is truncated."""

    partition: TopicPartition
    topic_id: Uuid
    cause: Cause
    #: The broker's running time and wall time at the deletion. The wall time is only shown.
    running_ms: int
    wall_ms: int
    #: The number of partitions that the topic had, or 0 if that is unknown.
    partition_count: int
    #: The file has the offsets from `base_offset` to `next_offset`. Those below `first_offset` are deleted for good,
    #: and those from `committed_offset` on were not known to be committed.
    base_offset: int
    first_offset: int
    committed_offset: int
    next_offset: int
    #: The size that the file had, or 0 if that is unknown. It tells lost batches at the end from a gap of compaction.
    size_bytes: int = 0

    @property
    def key(self) -> TopicIdPartition:
        return TopicIdPartition(self.topic_id, self.partition.partition)

    @property
    def path(self) -> str:
        numbers = "-".join(map(str, self[3:] if self.size_bytes else self[3:-1]))
        suffix = f"-{self.partition.partition}.{self.topic_id.hex()}.{self.cause}.{numbers}{SEGMENT_SUFFIX}"
        return f"{DELETED_SEGMENTS}/{self.partition.topic[: names.DIRECTORY_NAME_MAX - len(suffix)]}{suffix}"

    def starting_at(self, offset: int) -> "DeletedSegment | None":
        """Return what remains once the records below `offset` are deleted for good."""
        if offset >= self.next_offset:
            return None
        return self._replace(
            first_offset=max(self.first_offset, offset), committed_offset=max(self.committed_offset, offset)
        )


def parse_name(name: str) -> DeletedSegment | None:
    if (match := _NAME.fullmatch(name)) is None:
        return None
    partition, topic_id = TopicPartition(match[1], int(match[2])), Uuid(bytes.fromhex(match[3]))
    return DeletedSegment(partition, topic_id, cast(Cause, match[4]), *map(int, match[5].split("-")))


def list_segments(disk: Disk) -> dict[DeletedSegment, int]:
    """Return the size of each segment that is set aside. Blocks."""
    return sizes_of(disk, disk.listdir(DELETED_SEGMENTS) if disk.is_dir(DELETED_SEGMENTS) else ())


def sizes_of(disk: Disk, paths: Iterable[str]) -> dict[DeletedSegment, int]:
    """Return the sizes of those of the segments that exist. Blocks."""
    sizes = {}
    for each in filter(None, (parse_name(path.rpartition("/")[2]) for path in paths)):
        with suppress(FileNotFoundError):
            sizes[each] = disk.file_size(each.path)
    return sizes


def read_running_ms(disk: Disk, entries: Iterable[DeletedSegment | Note]) -> int:
    """Return the running time that is known to have passed. Blocks."""
    saved = read_optional_file(disk, RUNNING_TIME_FILE, 19) or b""
    return max([int(saved) if saved.isdigit() else 0, *(each.running_ms for each in entries)])


class Origin(NamedTuple):
    """A log whose segments are being deleted."""

    partition: TopicPartition
    topic_id: Uuid
    #: The offsets that may be recovered: they are committed, and no client has asked to delete them.
    offsets: range
    cause: Cause
    partition_count: int = 0


class DeletedSegments:
    """The segments of one log directory."""

    def __init__(self, disk: Disk, policy: DeletionPolicy) -> None:
        self._disk = disk
        self._policy = policy
        #: Advances only while a broker runs on this directory.
        self.running_ms = 0
        #: The total size of the files, which counts as free space.
        self.size_bytes = 0
        #: The paths of the files that `SegmentKeeper` has not seen.
        self.new_paths: list[str] = []
        self.erasures = Erasures()
        #: Whether there are notes that `SegmentKeeper` has not synced.
        self.has_new_notes = False
        self._unwritten: deque[Note] = deque(maxlen=NOTES_MAX)
        #: For each partition that still exists, the last note in this hour of running time.
        self._hour = 0
        self._noted: dict[TopicIdPartition, Note] = {}

    def add_erasure(self, key: TopicIdPartition, offset: int) -> None:
        if offset > self.erasures.offset_of(key):
            self.erasures.add(key, offset)
            self._policy.on_erasure()

    def add_note(self, note: Note) -> None:
        """Call this before the log changes. One note stands for all that retention removes from a log in an hour."""
        if (hour := note.running_ms // HOUR_MS) != self._hour:
            self._hour, self._noted = hour, {}
        note = note._replace(first_offset=max(note.first_offset, self.erasures.offset_of(note.key)))
        last = self._noted.get(note.key)
        if last is None or last != note._replace(running_ms=last.running_ms, first_offset=last.first_offset):
            self._noted[note.key] = note
            self._unwritten.append(note)
            self.write_notes()
        if note.is_topic_deleted:
            del self._noted[note.key]

    def write_notes(self) -> None:
        """The notes wait in memory while the metadata is unknown or the disk is full, and after a failed write."""
        if self._unwritten and self._policy.may_write_notes():
            self.has_new_notes = True
            self._disk.start_in_order(self._append_unwritten)

    def _append_unwritten(self) -> None:
        if notes := [self._unwritten.popleft() for _ in range(len(self._unwritten))]:
            try:
                append_notes(self._disk, notes)
            except OSError:
                self._unwritten.extend(notes)

    def renames(self, origin: Origin, segments: Iterable[tuple[range, int]]) -> Renames:
        """Return how to set aside the segments with these offsets and sizes."""
        if not self._policy.segments_bytes_max():
            return []
        renames: Renames = []
        stamp = (origin.partition, origin.topic_id, origin.cause, self.running_ms, max(self._policy.wall_ms(), 0))
        for offsets, size in (each for each in segments if each[0]):
            base, end = offsets.start, offsets.stop
            whole = DeletedSegment(
                *stamp, origin.partition_count, base, base, min(max(origin.offsets.stop, base), end), end, size
            )
            if kept := whole.starting_at(max(origin.offsets.start, self.erasures.offset_of(whole.key))):
                source = f"{names.partition_directory(origin.partition)}/{names.segment_file(base, names.LOG_SUFFIX)}"
                renames.append((source, kept.path))
        return renames

    def watch(self, job: Job[None], renames: Renames) -> None:
        """Take note of the files that `job` sets aside."""
        if renames:
            job.on_done(lambda: self.new_paths.extend(target for _, target in renames))


def move_segments(disk: Disk, renames: Renames) -> None:
    """Set segments aside, once the catalog no longer lists them. Blocks."""
    for source, target in renames:
        with suppress(OSError):
            disk.mkdir(DELETED_SEGMENTS)
            disk.rename(source, target)
