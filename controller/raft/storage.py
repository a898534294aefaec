"""The files of one Raft voter: its journal, its snapshot, its commit mark and its founding id.

This module recovers them at the start, and replaces them if they are damaged. It knows nothing of peers or messages.
"""

from collections.abc import Generator
from typing import Final

from cluster.seams import Disk, StateMachine
from cluster.storage import read_file, read_optional_file, replace_file
from controller.raft import quarantine
from controller.raft.barrier import (
    JOIN_ADVICE,
    SALVAGE_ADVICE,
    Barrier,
    FileJob,
    StorageCorrupt,
    StorageDamaged,
    recovery_advice,
    rename_into_place,
    sync_each,
    write_temporary,
)
from controller.raft.commit_mark import CommitMark, CommitMarkFile
from controller.raft.journal import FIRST_INDEX, Identity, Journal, VoterMembership
from controller.raft.scrub import Scrub
from controller.raft.settings import RaftSettings
from controller.raft.snapshot import Snapshot, SnapshotStore
from controller.raft.voter_set import VoterHistory, initial_set

FOUNDING_ID_BYTES_MAX: Final = 64


def voter_history(journal: Journal, snapshot: Snapshot | None) -> VoterHistory:
    """Return the sets of voters in a snapshot and in the journal that continues it."""
    stored = None if snapshot is None else snapshot.voters
    return VoterHistory(journal, stored or initial_set(journal.identity.voters))


class VoterStorage:
    """A voter's directory, and the state machine that is restored from it. Call `open` first."""

    def __init__(self, identity: Identity, disk: Disk, machine: StateMachine, settings: RaftSettings) -> None:
        self._identity = identity
        self._disk = disk
        self._machine = machine
        self._settings = settings
        #: Whether the configuration knows no other controller, from which lost data could be copied.
        self._is_configured_alone = set(identity.voters) == {identity.node_id}
        self._founding_id_path = f"{settings.directory}/founding"
        self._mark = CommitMarkFile(disk, f"{settings.directory}/committed")
        #: The size of the journal when it was opened or last rewritten.
        self._journal_bytes_trimmed = 0
        #: `open` replaces this object if the files are damaged.
        self.journal = Journal(disk, f"{settings.directory}/journal", identity)
        self.snapshots = SnapshotStore(disk, f"{settings.directory}/snapshot", settings.snapshot_bytes_max)
        #: The founding id (the random id chosen when the cluster was bootstrapped) stored on disk; empty if none.
        self.founding_id = b""
        #: Whether `founding_id` has been checked against the state machine.
        self.is_founding_id_confirmed = False
        #: Describes the damaged files that `open` set aside; empty if there were none.
        self.damage_at_start = ""

    # Opening and closing

    def open(self) -> Snapshot | None:
        """Recover from the disk, and return the snapshot, if any. Blocks. Raises StorageCorrupt or StorageFailed."""
        directory = self._settings.directory
        quarantine.finish_replacement(self._disk, directory)
        self._disk.mkdir(directory)
        self._disk.fsync_dir(directory.rpartition("/")[0])
        try:
            snapshot = self._recover()
        except StorageDamaged as error:
            if self._is_configured_alone:
                raise
            self.damage_at_start = f"{error.damage}; the files are kept in {self._replace_damaged_files()}"
            snapshot = self._recover()
        self.founding_id = read_file(self._disk, self._founding_id_path, FOUNDING_ID_BYTES_MAX) or b""
        self._journal_bytes_trimmed = self.journal.size_bytes
        return snapshot

    def _recover(self) -> Snapshot | None:
        """Load the snapshot and journal, check that they are consistent, and restore the state machine."""
        journal, settings = self.journal, self._settings
        directory, advice = (
            self._disk.full_path(settings.directory),
            recovery_advice(self._disk, f"{settings.directory}/journal"),
        )
        has_journal = self._disk.exists(f"{settings.directory}/journal")
        if has_journal:
            journal.recover()
        snapshot, mark = self.snapshots.load(), self._mark.load()
        if not has_journal:
            if snapshot is not None:
                raise StorageDamaged(f"{directory} holds a snapshot but no journal", advice)
            if mark is not None and mark.term:
                raise StorageDamaged(f"{directory} has lost its journal", advice)
            if not settings.initial and self._is_configured_alone:
                raise StorageCorrupt(
                    f"the cluster metadata is missing from {directory}, and there is no other controller to copy it "
                    f"from, so this node's data cannot be identified. Nothing was changed. {JOIN_ADVICE}. Otherwise "
                    f"{SALVAGE_ADVICE}"
                )
            may_bootstrap = settings.initial and self._identity.voters
            journal.create(VoterMembership.BLANK if may_bootstrap else VoterMembership.OBSERVER)
        covered = FIRST_INDEX if snapshot is None else snapshot.last_index
        if journal.first.index > covered:
            raise StorageDamaged(f"{directory}: the log begins at {journal.first.index}, after {covered}", advice)
        if mark is not None:
            self._apply_mark(mark, covered, advice)
        if snapshot is not None:
            if journal.term_at(covered) != snapshot.last_term:
                # The installation of this snapshot was interrupted, or the entries that it covers were never synced.
                if journal.commit_index >= covered:
                    raise StorageDamaged(f"{directory}: log and snapshot disagree about entry {covered}", advice)
                sync_each(journal.reset(covered, snapshot.last_term))
            self.restore(snapshot)
        return snapshot

    def _apply_mark(self, mark: CommitMark, snapshot_index: int, advice: str) -> None:
        """Advance the commit index to `mark`. Raises StorageDamaged if the files do not reach that far."""
        journal = self.journal
        has_entry = journal.term_at(mark.commit_index) == mark.commit_term
        if journal.term < mark.term or not (has_entry or mark.commit_index <= snapshot_index):
            raise StorageDamaged(
                f"{self._disk.full_path(self._settings.directory)}: the journal was cut or replaced by an older copy: "
                f"it ends at entry {journal.last.index} in term {journal.term}, but had reached entry "
                f"{mark.commit_index} in term {mark.term}",
                f"to continue without the lost changes, delete {self._disk.full_path(self._mark.path)}. Or {advice}",
            )
        if has_entry:
            journal.commit_index = max(journal.commit_index, mark.commit_index)

    def mark_committed(self) -> None:
        """Note how far the journal reaches. The journal must be synced."""
        committed = self.journal.last_committed
        self._mark.write(CommitMark(self.journal.term, committed.index, committed.term))

    def _replace_damaged_files(self) -> str:
        """Continue as an observer with an empty log, and return the full path of the damaged directory. Blocks.

        The voter may have lost votes and entries, so the rules for an empty disk apply. It keeps its founding id, and
        so never copies from a quorum that was bootstrapped again.
        """
        disk, directory = self._disk, self._settings.directory
        self.journal.close()
        replacement = quarantine.replacement_of(directory)
        disk.mkdir(replacement)
        journal = Journal(disk, f"{replacement}/journal", self._identity)
        journal.create(VoterMembership.OBSERVER)
        journal.close()
        if founding_id := read_optional_file(disk, self._founding_id_path, FOUNDING_ID_BYTES_MAX):
            replace_file(disk, f"{replacement}/founding", founding_id)
        kept = quarantine.replace_damaged(disk, directory)
        self.journal = Journal(disk, f"{directory}/journal", self._identity)
        return disk.full_path(kept)

    def close(self) -> None:
        """Sync and close the journal. The final record lets the next start know how much was synced. Blocks."""
        sync_each(self.journal.barrier())
        self.journal.write_commit_hint()
        sync_each(self.journal.barrier())
        self.journal.close()
        self._mark.close()

    # The founding id

    @property
    def founding_id_file(self) -> str:
        """The full path of the file that holds `founding_id`."""
        return self._disk.full_path(self._founding_id_path)

    def store_founding_id(self) -> Barrier:
        """Store the founding id, so that voters with a different one are rejected immediately after a restart.

        The file has no checksum. It is a copy of the id in the journal, and is rewritten if the two differ.
        """
        founding_id = self._machine.founding_id
        if not founding_id or self.is_founding_id_confirmed:
            return
        self.is_founding_id_confirmed = True
        # With the commit index on disk, the first round after a restart replays the bootstrap and checks the file.
        self.journal.write_commit_hint()
        yield from self.journal.barrier()
        if founding_id != self.founding_id:
            yield from write_temporary(self._disk, self._founding_id_path, [founding_id])
            yield from rename_into_place(self._disk, self._founding_id_path)
            self.founding_id = founding_id

    # Snapshots and the journal

    def serialize_state(self) -> Generator[FileJob, None, bytes]:
        """Serialize the state machine beside the event loop, which a large state would block for seconds."""
        job = self._disk.start(self._machine.capture())
        yield FileJob(f"{self._settings.directory}/snapshot", job)
        return job.finish()

    def restore(self, snapshot: Snapshot) -> None:
        """Replace the state of the state machine. Raises StorageCorrupt."""
        try:
            self._machine.restore(snapshot.state)
        except ValueError as error:
            raise StorageCorrupt(
                f"the snapshot that ends at {snapshot.last_index} is intact but cannot be decoded: {error}: run the "
                "version that wrote it, or a newer one"
            ) from error

    @property
    def is_journal_large(self) -> bool:
        """Whether the journal has grown so much that a snapshot is due, however few entries it has."""
        return self.journal.size_bytes - self._journal_bytes_trimmed >= self._settings.snapshot_journal_bytes

    def on_journal_rewritten(self) -> None:
        self._journal_bytes_trimmed = self.journal.size_bytes

    def start_scrub(self, *, has_snapshot: bool) -> Scrub:
        self._mark.close()  # the next round writes the mark again, whatever has happened to its file
        return Scrub(self._disk, self.journal, self.snapshots, has_snapshot=has_snapshot)
