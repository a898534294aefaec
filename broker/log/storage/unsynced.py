"""Tracks which files and directories of one log may not be on disk yet, and plans the flushes that sync them.

Nothing is synced here. The log goes on changing while a plan is executed, so changes are numbered, and a plan covers
only those up to its own number.
"""

from dataclasses import dataclass
from typing import NamedTuple

from broker.log import names
from broker.log.journal.rounds import Write
from broker.log.storage.segment import Segment
from broker.log.storage.segments import SegmentList
from cluster.seams import File, Job


@dataclass(frozen=True, slots=True, kw_only=True)
class FlushPlan:
    """The jobs to wait for, and the files and directories to sync before `mark_flushed`, in the order of the fields.

    `files` stay open until then, or until the next plan is made. A file in `paths` is opened for its sync, and is
    skipped if it was removed meanwhile.
    """

    end_offset: int
    jobs: tuple[Job[None], ...]
    files: tuple[File, ...]
    paths: tuple[str, ...]
    directories: tuple[str, ...]
    #: The segments of `files`, each with its size and next offset when the plan was made.
    sizes: tuple[tuple[Segment, int, int], ...]
    #: Whether the plan leaves out the segment that was active when it was made.
    is_sealed_only: bool
    #: The number of file and directory changes that the plan covers.
    changes: int
    #: The log's generation when the plan was made. A truncation invalidates the plan.
    generation: int


class JournalPlan(NamedTuple):
    """The write that makes a log durable up to `end_offset`, once the journal has synced it."""

    write: Write
    segment: Segment
    end_offset: int
    #: As in `FlushPlan`.
    generation: int


class Unsynced:
    """What the next flush of the log in `directory` must sync."""

    def __init__(self, directory: str, segments: SegmentList) -> None:
        self._directory = directory
        self._segments = segments
        #: The sealed segments that may not be on disk yet. Their files are open.
        self.sealed: list[Segment] = []
        #: For each file or directory that needs a sync, the number of its last change.
        self.paths: dict[str, int] = {}
        self.directories: dict[str, int] = {}
        #: The same for Kafka's small files, which no acknowledgement needs once the catalog has the log.
        self.small_files: dict[str, int] = {}
        self._changes = 0
        #: The number of the last change that a replay of appends cannot repeat, or 0 once that change is flushed.
        self.unrepeatable_change = 0
        #: Whether the active segment's file was truncated since the last flush that included that segment.
        self.has_truncation = False
        #: Whether a flush plan is being executed. Its files must stay open, even those of removed segments.
        self.is_flushing = False
        self._files_to_close: list[File] = []

    # --- Changes

    def add_recovered(self, segments: tuple[Segment, ...], recovery_point: int, *, is_clean: bool) -> None:
        """Add what may be unsynced in a log that was just opened."""
        for segment in segments:
            if not segment.active:
                self.add_sealed(segment)
            for path in segment.checksums():
                self.add_path(path)
        if not is_clean:
            self.require_flush()
        if not recovery_point:
            self.add_directory(names.ROOT)
            self.add_directory(self._directory)
            self.add_small_file(f"{self._directory}/{names.PARTITION_METADATA}")
        elif not is_clean:
            self.add_directory(self._directory)
            # It may have been truncated to the recovery point and sealed, without a sync in between.
            last_synced = self._segments.floor(recovery_point - 1)
            if not last_synced.active:
                self.add_path(last_synced.path(names.LOG_SUFFIX))

    def on_truncation(self) -> None:
        self.has_truncation = True
        self.require_flush()

    def require_flush(self) -> None:
        """Keep later appends out of the journal until the log has been flushed."""
        self._changes += 1
        self.unrepeatable_change = self._changes

    def add_sealed(self, segment: Segment) -> None:
        self.require_flush()
        self.sealed.append(segment)
        self.add_indexes(segment)

    def add_indexes(self, segment: Segment) -> None:
        for path in segment.companion_paths():
            self.add_path(path)

    def add_path(self, path: str) -> None:
        """Mark the file at `path`, and the log's directory, as needing a sync."""
        self._changes += 1
        self.paths[path] = self._changes
        self.directories[self._directory] = self._changes

    def add_small_file(self, path: str) -> None:
        self._changes += 1
        self.small_files[path] = self._changes

    def add_directory(self, directory: str) -> None:
        self._changes += 1
        self.directories[directory] = self._changes

    def discard_sealed(self, segment: Segment) -> None:
        if segment in self.sealed:
            self.sealed.remove(segment)

    def close_file(self, segment: Segment) -> None:
        """Close the log file of `segment` without a sync: now, or when the running flush ends."""
        self.discard_sealed(segment)
        file = segment.detach()
        if file is not None:
            self._files_to_close.append(file)
        if not self.is_flushing:
            self.end_flush()

    def forget(self, segment: Segment) -> None:
        """Stop tracking the files of `segment`, which are about to be removed."""
        self.close_file(segment)
        for suffix in names.ALL_SUFFIXES:
            self.paths.pop(segment.path(suffix), None)
        self.add_directory(self._directory)

    # --- Flushing

    def begin_flush(self) -> None:
        """Keep all files open until `end_flush`. The previous plan is no longer in use."""
        self.end_flush()
        self.is_flushing = True

    def plan(
        self, end_offset: int, jobs: tuple[Job[None], ...], generation: int, *, sealed_only: bool, records_only: bool
    ) -> FlushPlan:
        """`records_only` leaves out what the catalog has made durable: the small files' facts and the log's name."""
        active = () if sealed_only else (self._segments.active,)
        paths, directories = dict(self.paths), dict(self.directories)
        if records_only:
            directories.pop(names.ROOT, None)
        elif self.small_files:
            paths |= self.small_files
            directories[self._directory] = self._changes
        return FlushPlan(
            end_offset=end_offset,
            jobs=jobs,
            files=tuple([segment.keep_open() for segment in (*self.sealed, *active)]),
            paths=tuple(paths),
            directories=tuple(directories),
            sizes=tuple((segment, segment.size, segment.next_offset) for segment in (*self.sealed, *active)),
            is_sealed_only=sealed_only,
            changes=self._changes,
            generation=generation,
        )

    def end_flush(self) -> None:
        self.is_flushing = False
        while self._files_to_close:
            self._files_to_close.pop().close()

    def on_flushed(self, plan: FlushPlan) -> None:
        """Forget what `plan` has synced. The log must not have been truncated since the plan was made."""
        if not plan.is_sealed_only:
            self.has_truncation = False
            if self.unrepeatable_change <= plan.changes:
                self.unrepeatable_change = 0
        synced = {*plan.paths, *plan.directories}
        for waiting in (self.paths, self.small_files, self.directories):
            for path in [path for path, change in waiting.items() if change <= plan.changes and path in synced]:
                del waiting[path]
        for segment, size, next_offset in plan.sizes:
            segment.on_synced(size, next_offset)
            # A segment may have grown after its sync began.
            if segment in self.sealed and segment.next_offset == next_offset:
                self.sealed.remove(segment)
                segment.release()

    # --- Writing back

    @property
    def unwritten_bytes(self) -> int:
        """The size of the batches that are not known to have been written to the device."""
        active = self._segments.active
        return self.unwritten_sealed_bytes + active.size - active.written_back

    @property
    def unwritten_sealed_bytes(self) -> int:
        return sum(segment.size - segment.written_back for segment in self.sealed)

    def oldest_unwritten(self) -> Segment | None:
        return next((each for each in (*self.sealed, self._segments.active) if each.written_back < each.size), None)
