"""Says whether the producer state of one log is complete, and keeps the snapshots from which a replay restores it."""

from enum import Enum, auto
from functools import partial

from broker.log.epochs import LeaderEpochs
from broker.log.files import FileCache
from broker.log.producers import replay
from broker.log.producers.replay import Replay
from broker.log.producers.snapshot import render_snapshot
from broker.log.producers.state import ProducerStates
from broker.log.storage.segments import SegmentList
from broker.log.storage.unsynced import Unsynced
from cluster.storage import replace_file


class Completeness(Enum):
    COMPLETE = auto()
    #: The state lacks the batches of unavailable offsets. Appends that depend on it wait for the repair.
    UNDER_REPAIR = auto()
    #: No replica has those batches. Appends go on, but nothing is derived from the state.
    INCOMPLETE = auto()


class ProducerRecovery:
    """The state itself is the log's `producers`. Every method that uses a file raises OSError."""

    def __init__(
        self,
        files: FileCache,
        directory: str,
        segments: SegmentList,
        epochs: LeaderEpochs,
        unsynced: Unsynced,
        completeness: Completeness,
    ) -> None:
        self._files = files
        self._directory = directory
        self._segments = segments
        self._epochs = epochs
        self._unsynced = unsynced
        self.completeness = completeness

    def replay_towards(self, offset: int, running: Replay | None, *, start_offset: int, purge_offset: int) -> Replay:
        """Return the replay that is closest to `offset`: `running`, or one from a snapshot or the first segment."""
        if running is not None and running.is_complete and running.offset == offset:
            return running
        first_offset = self._segments.first.base_offset
        # In an older snapshot, a transaction may be open whose marker compaction has removed.
        snapshot = replay.newest_snapshot(self._files.disk, self._directory, max(first_offset, purge_offset), offset)
        states, snapshot_offset = snapshot or (ProducerStates(), first_offset)
        if running is not None and running.offset > snapshot_offset:
            return running
        return Replay(self._segments, self._epochs, start_offset, states, snapshot_offset)

    def on_replayed(self, replayed: Replay) -> None:
        """The log has taken the state of `replayed`."""
        if replayed.is_complete:
            self.completeness = Completeness.COMPLETE
        elif self.completeness is Completeness.COMPLETE:
            self.completeness = Completeness.UNDER_REPAIR

    def accept_incomplete(self) -> None:
        """Let producers append although batches that their state depends on are lost."""
        if self.completeness is not Completeness.COMPLETE:
            self.completeness = Completeness.INCOMPLETE

    def write_snapshot_beside(self, states: ProducerStates, end_offset: int) -> None:
        """Have a job write the state of a log that ends at `end_offset`, if that state is complete."""
        if self.completeness is Completeness.COMPLETE:
            path = replay.snapshot_path(self._directory, end_offset)
            self._unsynced.add_path(path)
            write = partial(replace_file, self._files.disk, path, render_snapshot(states), durable=False)
            self._files.defer(self._directory, (path,), write)

    def write_last_snapshot(self, states: ProducerStates, end_offset: int) -> None:
        """Blocks. The snapshot needs no sync: it has a checksum, and can be rebuilt from the log."""
        disk, is_needed = self._files.disk, self.completeness is Completeness.COMPLETE and bool(states.entries)
        if is_needed and not disk.exists(replay.snapshot_path(self._directory, end_offset)):
            replay.write_snapshot(disk, self._directory, end_offset, states)

    def remove_snapshots_above(self, offset: int) -> None:
        disk = self._files.disk
        for snapshot_offset in reversed(replay.snapshot_offsets(disk, self._directory)):
            if snapshot_offset > offset:
                disk.unlink(replay.snapshot_path(self._directory, snapshot_offset))
