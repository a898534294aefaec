"""One log's entry in the catalog, and the changes of its files that wait for that entry.

Appends and rolls reach the catalog later, through `put`. Whatever removes or replaces bytes reaches it first, through
`commit`.
"""

from collections.abc import Iterable, Mapping
from functools import partial
from typing import NamedTuple

from broker.log import names
from broker.log.catalog.catalog import Catalog
from broker.log.catalog.entry import LogEntry
from broker.log.deletion.deleted_segments import move_segments
from broker.log.files import FileCache
from broker.log.storage.removal import Renames, rename_present, shorten_present
from broker.log.storage.segment import Segment
from cluster.seams import Disk, Job

#: The generation of a log, the base offset of its active segment, its recovery point, and whether it has a committed
#: record. The entry is put again whenever one of these changes.
Progress = tuple[int, int, int, bool]


class Truncation(NamedTuple):
    """A truncation to `size` bytes of `segment` that waits for the catalog. An append cancels it."""

    segment: Segment
    size: int
    end_offset: int
    from_end_offset: int


class Listing:
    """`removed` are the files that an earlier process removed, and that are still to be unlinked."""

    def __init__(self, catalog: Catalog, files: FileCache, directory: str, removed: Iterable[str]) -> None:
        self.catalog = catalog
        self._files = files
        self._directory = directory
        #: The progress of the log when its entry was last put. None makes the next check put it again.
        self.progress: Progress | None = None
        self.truncation: Truncation | None = None
        #: Whether the log was started at a new offset, which the catalog must have before the next append.
        self.is_restarting = False
        #: The paths of removed files, each with the job that gives the files these names.
        self._removed: list[tuple[str, Job[None] | None]] = [(path, None) for path in removed]

    def put(self, entry: LogEntry, progress: Progress, *, has_unsynced_names: bool, syncs_names: bool) -> None:
        """Set the entry, which the catalog's next commit writes. A listed file has a durable name."""
        old = self.catalog.get(self._directory)
        if entry.known_end_offset and has_unsynced_names:
            has_same_segment = old is not None and old.segments[-1].base_offset == entry.segments[-1].base_offset
            syncs_names |= not (has_same_segment and old is not None and old.known_end_offset)
        self.catalog.put(self._directory, entry, [self._directory] if syncs_names else [])
        self.progress = progress

    def has_high_watermark(self, high_watermark: int) -> bool:
        entry = self.catalog.get(self._directory)
        return entry is None or entry.high_watermark == high_watermark

    def commit(
        self, renames: Renames, kept: Renames | None = None, sizes: Mapping[str, int] | None = None
    ) -> Job[None]:
        """Write the entry beside the loop, and then rename files. Any use of their paths waits for that.

        `kept` sets some of these files aside instead, as far as that works. The files in `sizes` are then cut to those.
        """
        paths = [*(path for pair in renames for path in pair), *(sizes or ())]
        change = partial(_change_files, self._files.disk, kept or [], renames, sizes or {})
        job = self.catalog.commit(change, after=partial(self._files.journal.release, paths))
        self._files.deleted_segments.watch(job, kept or [])
        self._removed += [(target, job) for _, target in renames if target.endswith(names.DELETED_SUFFIX)]
        return self._files.track(self._directory, paths, job)

    def may_claim_more_than(self, truncation: Truncation) -> bool:
        """Return whether a start could find an entry that claims bytes which `truncation` removes."""
        end = (truncation.segment.base_offset, truncation.size)
        return any(
            entry.known_end_offset > truncation.end_offset
            or (entry.segments[-1].base_offset, entry.segments[-1].size) > end
            for entry in self.catalog.possible(self._directory)
        )

    def await_restart(self) -> None:
        """Raise WouldBlock until the catalog has the offset at which the log was started anew."""
        if self.is_restarting:
            self._files.require_settled(self._directory)
            self.is_restarting = False

    def remove_unlisted(self, renames: Renames) -> None:
        """Remove files that the catalog does not list. Blocks."""
        for source, target in renames:
            self._files.discard(source)
            self._removed.append((target, None))
        rename_present(self._files.disk, renames)

    def take_removed_files(self) -> list[str]:
        """Return and clear the paths of removed files, which are to be unlinked after `file_delete_delay_ms`."""
        due: list[str] = []
        for path, job in self._removed:
            if job is not None and not job.done():
                break
            due.append(path)
        del self._removed[: len(due)]
        return due


def _change_files(disk: Disk, kept: Renames, renames: Renames, sizes: Mapping[str, int]) -> None:
    move_segments(disk, kept)
    rename_present(disk, renames)
    shorten_present(disk, sizes)
