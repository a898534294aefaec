"""Rebuilds producer state from a snapshot and the batches after it, and manages the snapshot files.

Sequences are not checked here: whatever is in the log is applied.
"""

from collections.abc import Iterator

from broker.log import names
from broker.log.catalog.entry import Damage
from broker.log.epochs import LeaderEpochs
from broker.log.producers.snapshot import SNAPSHOT_SIZE_MAX, parse_snapshot, render_snapshot
from broker.log.producers.state import ProducerStates
from broker.log.storage.segments import SegmentList
from broker.log.storage.steps import Batch, Step, read_batches
from broker.log.storage.txn_index import AbortedTxn
from cluster.records.batch import BatchHeader
from cluster.records.record import read_end_txn_marker
from cluster.seams import Buffer, Disk
from cluster.storage import read_optional_file, replace_file


class Replay:
    """Applies the batches of a log from `offset` on to `states`. The log starts at `start_offset`."""

    def __init__(
        self, segments: SegmentList, epochs: LeaderEpochs, start_offset: int, states: ProducerStates, offset: int
    ) -> None:
        self._segments = segments
        self._epochs = epochs
        self._start_offset = start_offset
        self.states = states
        self.offset = offset
        #: The aborted transactions whose markers were applied.
        self.aborted: list[AbortedTxn] = []
        #: False once unavailable offsets were passed over.
        self.is_complete = True

    def run(self, end_offset: int) -> Iterator[Step]:
        """Apply the batches below `end_offset`. Raises LogCorrupt at damage that is not recorded yet."""
        while self.offset < end_offset:
            segment = self._segments.floor(self.offset)
            for item in read_batches(segment, self._epochs, self.offset):
                if isinstance(item, Batch):
                    if self.offset <= item.header.base_offset < end_offset:
                        self.apply(item.header, item.data)
                    if item.header.next_offset >= end_offset:
                        break
                elif not isinstance(item, Damage):
                    yield item
                elif item.first_offset >= end_offset:
                    break
                elif item.has_offsets and item.next_offset > self.offset:
                    self._pass_over(item)
            self.offset = min(segment.next_offset, end_offset)

    def apply(self, header: BatchHeader, data: Buffer) -> None:
        aborted = apply_batch(self.states, header, header.base_offset, data)
        if aborted is not None:
            self.aborted.append(aborted)

    def _pass_over(self, damage: Damage) -> None:
        # Deleted records are never repaired. A transaction that is still open begins anew with its next batch.
        self.is_complete = damage.next_offset <= self._start_offset
        if self.is_complete:
            self.states = ProducerStates()


def apply_batch(
    states: ProducerStates, header: BatchHeader, base_offset: int, data: Buffer, position: int = 0
) -> AbortedTxn | None:
    """Apply the batch at `position` of `data`, which has `base_offset` in the log. Return the transaction it aborts."""
    if not header.is_control:
        states.update(header, base_offset)
        return None
    marker = read_end_txn_marker(data, header, position) if header.producer_id >= 0 else None
    completed = None if marker is None else states.end_transaction(header, marker, base_offset)
    if completed is None or not completed.aborted:
        return None
    return AbortedTxn(*completed[:3], states.last_stable_offset_after(completed))


def snapshot_path(directory: str, offset: int) -> str:
    return f"{directory}/{names.segment_file(offset, names.SNAPSHOT_SUFFIX)}"


def write_snapshot(disk: Disk, directory: str, offset: int, states: ProducerStates) -> str:
    """Write the state of a log that ends at `offset`, without syncing. Return the path."""
    path = snapshot_path(directory, offset)
    replace_file(disk, path, render_snapshot(states), durable=False)
    return path


def snapshot_offsets(disk: Disk, directory: str) -> list[int]:
    """Return the offsets of the snapshots, in ascending order."""
    parsed = (names.parse_segment_file(name) for name in disk.listdir(directory))
    return [found[0] for found in parsed if found is not None and found[1] == names.SNAPSHOT_SUFFIX]


def newest_snapshot(disk: Disk, directory: str, offset_min: int, offset_max: int) -> tuple[ProducerStates, int] | None:
    """Return the newest intact snapshot within these offsets, and its offset."""
    if (states := load_snapshot(disk, directory, offset_max) if offset_min <= offset_max else None) is not None:
        return states, offset_max
    for offset in reversed(snapshot_offsets(disk, directory)):
        if offset_min <= offset < offset_max and (states := load_snapshot(disk, directory, offset)) is not None:
            return states, offset
    return None


def load_snapshot(disk: Disk, directory: str, offset: int) -> ProducerStates | None:
    """Return the state at `offset`, or None without a valid snapshot. The caller can then replay from an older one."""
    path = snapshot_path(directory, offset)
    content = read_optional_file(disk, path, SNAPSHOT_SIZE_MAX)
    if content is None:
        return None
    try:
        return parse_snapshot(content)
    except ValueError:
        disk.unlink(path)
        return None
