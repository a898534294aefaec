"""Writes a missing segment again, from batches that other replicas have sent.

The new files have a temporary suffix until they are complete and synced. If they cover only the first offsets of the
missing segment, the caller first splits off the rest as another missing segment.
"""

from contextlib import suppress
from functools import partial
from typing import Final

from broker.log import names, replay
from broker.log.damage import Copy, StoredLog
from broker.log.files import FileCache
from broker.log.producer_state import ProducerStates
from broker.log.segment import RELATIVE_MAX, Segment
from broker.log.steps import SyncDue
from cluster.records.batch import iterate_batches
from cluster.records.record import decode_records
from cluster.seams import Disk
from cluster.storage import TEMPORARY_SUFFIX

#: A new segment ends with the copy that reaches this size, so that an interruption costs little.
SEGMENT_BYTES: Final = 128 * 2**20


class SegmentRebuild:
    """Rebuilds `missing` in `directory`. Call `append`, then `seal` and `install`, and in any case `abandon`.

    `transactions` is that of the rebuild that ended where this one begins, if there is one.
    """

    def __init__(
        self, files: FileCache, directory: str, missing: Segment, transactions: ProducerStates | None = None
    ) -> None:
        self._files = files
        self._directory = directory
        self._new = missing.sibling(missing.base_offset, TEMPORARY_SUFFIX)
        self._missing = missing
        self._is_installed = False
        #: The producer state at `next_offset`, once a transactional batch has needed it.
        self.transactions = transactions
        #: The offsets below it are rebuilt.
        self.next_offset = missing.base_offset
        #: The offset after the last batch, and its leader epoch.
        self.batches_end_offset = missing.base_offset
        self.leader_epoch = -1
        self.has_gaps = False
        self.is_full = False
        self._new.create()

    @property
    def size(self) -> int:
        return self._new.size

    def append(self, stored: StoredLog, copy: Copy) -> None:
        """Append the verified batches of `copy`, which starts at `next_offset`, as far as they fit."""
        new, view, next_offset = self._new, memoryview(copy.batches), copy.next_offset
        for position, header in iterate_batches(copy.batches):
            if header.last_offset - new.base_offset > RELATIVE_MAX:
                self.is_full, next_offset = True, header.base_offset
                break
            self.has_gaps |= header.base_offset != self.batches_end_offset
            new.append(view[position : position + header.size])
            new.index_batch(header, header.last_offset)
            self.batches_end_offset, self.leader_epoch = header.next_offset, header.leader_epoch
            if header.is_transactional:
                states = self._transactions_in(stored)
                read_records = partial(decode_records, copy.batches, header, position)
                replay.index_completed(
                    new, states, replay.apply_batch(states, header, header.base_offset, read_records)
                )
        self.next_offset = next_offset
        self.has_gaps |= next_offset != self.batches_end_offset
        self.is_full |= new.size >= SEGMENT_BYTES

    def _transactions_in(self, stored: StoredLog) -> ProducerStates:
        if self.transactions is None:
            files, directory, base_offset = self._files, self._directory, self._new.base_offset
            files.settle(directory)
            snapshots = [offset for offset in replay.snapshot_offsets(files.disk, directory) if offset <= base_offset]
            self.transactions = replay.restore_producers(
                files, directory, stored.segments, base_offset, snapshots=snapshots, skips_missing=True
            )
        return self.transactions

    def unsynced(self) -> SyncDue:
        return SyncDue(files=(self._new.file,))

    def seal(self) -> SyncDue:
        new = self._new
        indexes = self._files.defer(self._directory, new.index_paths(), new.seal_in_memory())
        return SyncDue(jobs=(indexes,), files=(new.file,), paths=new.companion_paths())

    def install(self, stored: StoredLog) -> None:
        """Put the synced segment in the place of the missing one. Its directory must be synced afterwards."""
        new, missing = self._new, self._missing
        new.release()
        new.dense = missing.dense
        new.written_back = new.size
        renames = new.change_suffix("")
        if not new.txn_index.exists:
            # An index that has survived still names the aborted transactions that began in earlier segments.
            new.txn_index = missing.txn_index
        stored.segments.replace([missing], new)
        self._is_installed = True
        paths = [path for pair in renames for path in pair]
        self._files.defer(self._directory, paths, partial(_rename_all, self._files.disk, renames))

    def abandon(self) -> None:
        """Remove the new files unless they were installed."""
        if not self._is_installed:
            self._new.release()
            paths = (self._new.path(names.LOG_SUFFIX), *self._new.companion_paths())
            self._files.defer(self._directory, paths, partial(_unlink_all, self._files.disk, paths))


def _rename_all(disk: Disk, renames: list[tuple[str, str]]) -> None:
    for source, target in renames:
        disk.rename(source, target)


def _unlink_all(disk: Disk, paths: tuple[str, ...]) -> None:
    for path in paths:
        with suppress(FileNotFoundError):
            disk.unlink(path)


def split_missing(stored: StoredLog, missing: Segment, offset: int) -> None:
    """Split a missing segment in two at `offset`, which lies inside it."""
    rest = missing.sibling(offset)
    rest.mark_missing(missing.damage[0].next_offset)
    missing.damage = [missing.damage[0]._replace(next_offset=offset)]
    stored.segments.insert_after(missing, rest)


def add_missing_after(stored: StoredLog, segment: Segment, first_offset: int, next_offset: int) -> None:
    """Record the offsets that a sealed segment lacks at its end as a missing segment."""
    if first_offset == segment.base_offset:
        segment.release()
        segment.mark_missing(next_offset)
        stored.segments.is_listed = False
        return
    missing = segment.sibling(first_offset)
    missing.mark_missing(next_offset)
    stored.segments.insert_after(segment, missing)
