"""The leader's sending side of replication: missing entries, heartbeats and snapshot chunks.

Each call sends at most `batches_max` messages to a peer, and the caller skips peers whose queue is full. The library
counts the acknowledgements.
"""

from collections.abc import Callable
from dataclasses import dataclass

from cluster.rpc.raft_pb2 import AppendEntries, Entry, Message, SnapshotChunk, WaitingForDisk
from cluster.seams import File, Job
from controller.raft.barrier import StorageFailed
from controller.raft.divergence import command_checksum
from controller.raft.journal import FIRST_INDEX, Journal
from controller.raft.overlay import ControllerRaft
from controller.raft.settings import RaftSettings
from controller.raft.snapshot import SnapshotStore


@dataclass(slots=True)
class _SnapshotTransfer:
    """A snapshot transfer to one peer."""

    file: File
    size: int
    last_index: int
    last_term: int
    offset: int = 0
    loading: Job[None] | None = None


class Replication:
    """Builds AppendEntries and snapshot messages, and passes them to `send`."""

    def __init__(
        self,
        raft: ControllerRaft,
        journal: Journal,
        store: SnapshotStore,
        settings: RaftSettings,
        send: Callable[[int, Message], None],
    ) -> None:
        self._raft = raft
        self._journal = journal
        self._store = store
        self._settings = settings
        self._send = send
        self._transfers: dict[int, _SnapshotTransfer] = {}
        #: Index and term of the last entry in the stored snapshot; None if there is no snapshot.
        self.snapshot_last: tuple[int, int] | None = None
        #: Peer -> log index, for the voters that have lost their disks; they are not the learners of `voter`. Such a
        #: peer is not counted in a majority until the others have committed the entry at that index.
        self.observers: dict[int, int] = {}

    def send_to(self, peer: int) -> None:
        """Send `peer` its missing entries or snapshot chunks, up to the limit, or else a heartbeat."""
        raft, journal = self._raft, self._journal
        budget = self._settings.batches_max
        while budget and raft.next_index(peer) <= journal.first.index and journal.first.index > FIRST_INDEX:
            if not self._send_chunk(peer):
                self._send(peer, Message(waiting_for_disk=WaitingForDisk()))
                return
            budget -= 1
        is_heartbeat = budget == self._settings.batches_max
        while budget and (is_heartbeat or raft.next_index(peer) <= journal.last.index):
            self._send_entries(peer)
            is_heartbeat = False
            budget -= 1

    def lacks_entries(self, peer: int) -> bool:
        return self._raft.next_index(peer) <= self._journal.last.index

    def rewind(self, peer: int, index: int) -> None:
        """Move the next index of `peer` back to `index` after a log mismatch, clamped to the log."""
        self._raft.set_next_index(peer, max(FIRST_INDEX + 1, min(index, self._journal.last.index + 1)))

    def cancel(self, peer: int) -> None:
        """Cancel the snapshot transfer to `peer`. A new transfer starts from the first chunk."""
        transfer = self._transfers.pop(peer, None)
        if transfer is not None:
            transfer.file.close()

    def cancel_all(self) -> None:
        for peer in sorted(self._transfers):
            self.cancel(peer)

    def _send_entries(self, peer: int) -> None:
        next_index = self._raft.next_index(peer)
        entries = self._journal.batch(next_index, self._settings.batch_bytes_max)
        prev_term = self._journal.term_at(next_index - 1)
        assert prev_term is not None, f"entry {next_index - 1} is not in the log"
        message = AppendEntries(
            term=self._raft.term(),
            commit_index=self._raft.commit_index(),
            prev_log_index=next_index - 1,
            prev_log_term=prev_term,
            entries=[Entry(term=entry.term, command=entry.command) for entry in entries],
            observer_index=self.observers.get(peer, 0),
            command_checksum=command_checksum(self._journal, next_index - 1),
        )
        self._raft.set_next_index(peer, next_index + len(entries))
        self._send(peer, Message(append_entries=message))

    def _send_chunk(self, peer: int) -> bool:
        """Send the next chunk, or return False while it is being read into the page cache."""
        transfer = self._transfers.get(peer)
        if transfer is None:
            transfer = self._transfers[peer] = self._begin_transfer()
        size = self._settings.snapshot_chunk_bytes
        try:
            if transfer.loading is None or transfer.loading.done():
                transfer.loading = transfer.file.load(size, transfer.offset)
            if transfer.loading is not None:
                return False
            data = transfer.file.pread(size, transfer.offset)
        except OSError as error:
            raise StorageFailed(f"reading {transfer.file.path}: {error}") from error
        chunk = SnapshotChunk(
            term=self._raft.term(),
            commit_index=self._raft.commit_index(),
            last_index=transfer.last_index,
            last_term=transfer.last_term,
            offset=transfer.offset,
            size=transfer.size,
            data=data,
        )
        transfer.offset += len(data)
        if transfer.offset >= transfer.size:
            self.cancel(peer)
            self._raft.set_next_index(peer, transfer.last_index + 1)
        self._send(peer, Message(snapshot_chunk=chunk))
        return True

    def _begin_transfer(self) -> _SnapshotTransfer:
        assert self.snapshot_last is not None, "entries were trimmed without a snapshot"
        file = self._store.open()
        last_index, last_term = self.snapshot_last
        return _SnapshotTransfer(file=file, size=file.size(), last_index=last_index, last_term=last_term)
