"""The observer's view of the logs: a copy of each replica, and the committed log that all replicas must match.

Replica files are read directly from the simulated disk, not through the code under test. That code is only asked where
the log starts, ends and was truncated.
"""

from bisect import bisect_right
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, NamedTuple

from broker.log import names
from broker.log.catalog.edits import parse
from broker.log.checkpoints import parse_meta_properties
from broker.log.journal.rounds import parse_journal
from broker.log.partition_log import PartitionLog
from cluster.ids import TopicIdPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.records.batch import NO_PRODUCER_ID, BatchHeader, checksum_matches, parse_header
from tests.sim.simulator.disk import Inode, Medium
from tests.sim.simulator.loop import Violation


def stored_entry(medium: Medium, name):
    """Return the entry of a log in the durable content of the catalog's second file, which is written last."""
    inode = medium.root.durable.get(names.CATALOGS[-1])
    with suppress(ValueError):
        return parse(bytes(inode.durable))[0].logs.get(str(name)) if isinstance(inode, Inode) else None
    return None


def journaled_writes(medium: Medium):
    """Return the position and the data of the writes to each path that the durable content of the journal has."""
    meta, journal = (medium.root.durable.get(name) for name in (names.META_PROPERTIES, names.JOURNAL))
    if not (isinstance(meta, Inode) and isinstance(journal, Inode)):
        return {}
    return _writes_by_path(meta, journal, journal.changes - len(journal.pending))


@lru_cache(maxsize=8)
def _writes_by_path(meta: Inode, journal: Inode, _synced_changes: int):
    by_path: dict[str, list[tuple[int, bytes]]] = {}
    if meta.durable and (journal_id := parse_meta_properties(bytes(meta.durable)).journal_id) is not None:
        for path, position, data in parse_journal(journal_id, bytes(journal.durable)).writes:
            by_path.setdefault(path, []).append((position, data))
    return by_path


class StoredBatch(NamedTuple):
    """One batch of a replica, and its location on disk."""

    header: BatchHeader
    data: bytes
    path: str
    position: int
    #: The file that had `path` when the batch was read.
    file: Any


class Mirror:
    """The observer's copy of one replica's log."""

    def __init__(self, where: str, medium: Medium) -> None:
        self.where = where
        self.medium = medium
        self.batches: list[StoredBatch] = []
        #: The offset after each batch, strictly increasing.
        self.ends: list[int] = []
        #: (epoch, first offset) of each epoch that has records.
        self.epochs: list[tuple[int, int]] = []
        #: The copy is known to match the committed log below this offset.
        self.verified = 0
        #: Whether the log may contain batches whose truncation was lost in a power cut.
        self.suspect = False
        self._segment = ""
        self._position = 0

    @property
    def end(self) -> int:
        return self.ends[-1] if self.ends else 0

    def cut(self, end: int) -> None:
        """Drop the batches after `end`, which must be a batch boundary."""
        keep = bisect_right(self.ends, end)
        del self.batches[keep:]
        del self.ends[keep:]
        while self.epochs and self.epochs[-1][1] >= end:
            self.epochs.pop()
        self.verified = min(self.verified, end)
        self._segment = ""
        if self.end != end:
            raise Violation(f"S12: {self.where} was cut to {end}, which is inside of a batch or above its end")

    def follow(self, log: PartitionLog) -> None:
        """Copy the newly appended batches."""
        for segment in log._segments.from_offset(self.end):
            path = segment.path(names.LOG_SUFFIX)
            if path != self._segment:
                self._segment, self._position = path, 0
                if self.batches and self.batches[-1].path == path:
                    self._position = self.batches[-1].position + self.batches[-1].header.size
            fresh = self.medium.content(path, self._position)
            at = 0
            while self._position < segment.size and at < len(fresh):
                header = parse_header(fresh, at)
                data = fresh[at : at + header.size]
                if not checksum_matches(data, header):
                    raise Violation(f"S2: {self.where} holds a damaged batch at offset {header.base_offset}")
                self._add(StoredBatch(header, data, path, self._position, self.medium.find(path)))
                at += header.size
                self._position += header.size
        if self.end != log.log_end_offset:
            raise Violation(f"S23: {self.where} ends at {self.end} in its files and at {log.log_end_offset} in memory")

    def index_of(self, offset: int) -> int:
        """Return the index of the batch that contains `offset`."""
        return bisect_right(self.ends, offset)

    def is_durable(self, place: int) -> bool:
        """Return whether the batch at this index would survive a power cut, assuming that the earlier ones do."""
        batch, before = self.batches[place], self.batches[max(place - 1, 0)]
        # Leftover bytes after the end of a segment would hide the following segments from recovery.
        is_reached = before.path == batch.path or self.medium.durably_ends_at(before.path, self._segment_size(before))
        return is_reached and (
            self.medium.durable(batch.path, batch.position, len(batch.data)) == batch.data or self._is_journaled(batch)
        )

    def _is_journaled(self, batch: StoredBatch) -> bool:
        return any(
            position <= batch.position and data.startswith(batch.data, batch.position - position)
            for position, data in journaled_writes(self.medium).get(batch.path, ())
        )

    def _segment_size(self, last: StoredBatch) -> int:
        """Return the size of the segment that ends with `last`. A repair may have written the segment anew."""
        file = self.medium.find(last.path)
        if isinstance(file, Inode) and file is not last.file:
            return len(file.content)
        return last.position + len(last.data)

    def is_given_up(self, place: int) -> bool:
        """Return whether the batch at this index exists only in the page cache, after a failed sync."""
        batch = self.batches[place]
        return self.medium.gave_up(batch.path, batch.position, len(batch.data)) and not self._is_journaled(batch)

    def _add(self, batch: StoredBatch) -> None:
        header = batch.header
        if header.base_offset != self.end:
            raise Violation(f"gap: {self.where} goes on at {header.base_offset} after {self.end}")
        if self.epochs and header.leader_epoch < self.epochs[-1][0]:
            raise Violation(f"S5: {self.where}: epoch {header.leader_epoch} after {self.epochs[-1][0]}")
        if not self.epochs or header.leader_epoch > self.epochs[-1][0]:
            self.epochs.append((header.leader_epoch, header.base_offset))
        self.batches.append(batch)
        self.ends.append(header.next_offset)


@dataclass(slots=True)
class Committed:
    """The reference log of a partition: every batch that any high watermark has passed."""

    key: TopicIdPartition
    name: str
    batches: list[bytes] = field(default_factory=list)
    ends: list[int] = field(default_factory=list)
    #: (producer id, epoch) -> the sequence that must come next.
    sequences: dict[tuple[int, int], int] = field(default_factory=dict)
    producer_epochs: dict[int, int] = field(default_factory=dict)

    @property
    def end(self) -> int:
        return self.ends[-1] if self.ends else 0

    def index_of(self, offset: int) -> int:
        return bisect_right(self.ends, offset)

    def common_end(self, mirror: Mirror, start: int) -> int:
        """Return the offset up to which `mirror` matches the committed log. It is known to match up to `start`."""
        place = self.index_of(start)
        end = start
        while place < len(self.batches) and place < len(mirror.batches):
            if mirror.batches[place].data != self.batches[place]:
                break
            end = self.ends[place]
            place += 1
        return end

    def extend(self, batch: StoredBatch) -> None:
        """Append `batch`, which a high watermark has passed for the first time."""
        header = batch.header
        if header.base_offset != self.end:
            raise Violation(f"gap: {self.name} is committed from {header.base_offset} after {self.end}")
        if header.producer_id != NO_PRODUCER_ID:
            self._check_producer(header)
        self.batches.append(batch.data)
        self.ends.append(header.next_offset)

    def _check_producer(self, header: BatchHeader) -> None:
        epoch = self.producer_epochs.get(header.producer_id, -1)
        if header.producer_epoch < epoch:
            raise Violation(f"S16: {self.name}: producer epoch {header.producer_epoch} after {epoch}")
        self.producer_epochs[header.producer_id] = header.producer_epoch
        if header.is_control or self.name.startswith(CONSUMER_OFFSETS):
            # Coordinators write these batches, without sequence numbers.
            return
        key = (header.producer_id, header.producer_epoch)
        expected = self.sequences.get(key, 0)
        if header.base_sequence != expected:
            raise Violation(
                f"S15: {self.name}: sequence {header.base_sequence} of producer {key} at {header.base_offset}, "
                f"due is {expected}"
            )
        self.sequences[key] = (header.base_sequence + header.record_count) & 0x7FFFFFFF
