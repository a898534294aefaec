"""Verify a running voter's journal and snapshot in a job, while the rounds continue."""

from cluster.seams import Disk
from controller.raft.journal import Journal
from controller.raft.snapshot import SnapshotStore


class Scrub:
    """One verification, which starts at once. Create it, and ask for its result, between two rounds."""

    def __init__(self, disk: Disk, journal: Journal, store: SnapshotStore, *, has_snapshot: bool) -> None:
        self._journal = journal
        self._store = store
        self._versions = journal.rewrites, store.saves
        is_journal_intact = journal.file_check()
        self._job = disk.start(lambda: is_journal_intact() and (not has_snapshot or store.is_intact()))

    def is_done(self) -> bool:
        return self._job.done()

    def found_damage(self) -> bool:
        """Return the result, or False if a file was replaced while it was being read. Raises OSError."""
        return self._versions == (self._journal.rewrites, self._store.saves) and not self._job.finish()
