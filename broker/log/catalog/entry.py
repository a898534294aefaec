"""What the catalog records about one log. Values only.

Every other file of a log is checked against its entry, or is made again from files that are.
"""

from itertools import pairwise
from typing import Final, NamedTuple

from crc32c import crc32c

from cluster.ids import Uuid
from cluster.seams import Buffer


class Checksum(NamedTuple):
    """The size and the CRC-32C of a file's content."""

    size: int
    crc: int

    def extended(self, data: Buffer) -> "Checksum":
        return Checksum(self.size + len(data), crc32c(data, self.crc))


EMPTY: Final = Checksum(0, 0)


class Damage(NamedTuple):
    """The bytes of a segment from `start` to `end` are corrupt or missing, so their offsets are unavailable.

    `end` and `next_offset` are exclusive.
    """

    start: int
    end: int
    first_offset: int
    next_offset: int

    @property
    def size(self) -> int:
        return self.end - self.start

    @property
    def has_offsets(self) -> bool:
        return self.first_offset < self.next_offset


class Timestamps(NamedTuple):
    """The timestamps of a segment, so that retention and lookups by time need not read it."""

    #: None if the segment is empty, or its first batch has not been read.
    first: int | None
    largest: int
    #: The last offset of the first batch with the largest timestamp.
    offset_of_largest: int
    #: False if the header of that batch may understate its records, as in an imported log.
    is_exact: bool


class SegmentEntry(NamedTuple):
    """The synced part of a segment: its first `size` bytes hold the offsets below `next_offset`. None is unknown."""

    base_offset: int
    next_offset: int
    size: int
    #: The number in the names of the staged files that became this segment, or 0 if appends wrote it.
    version: int = 0
    txn_index: Checksum | None = EMPTY
    gap_index: Checksum | None = EMPTY
    timestamps: Timestamps | None = None
    #: The number of entries in the files of the offset index and the time index.
    index_entries: tuple[int, int] | None = None
    #: Offsets that were unavailable when the file was written. Zeros stand in their place.
    holes: tuple[Damage, ...] = ()


class Purge(NamedTuple):
    """Compaction has removed tombstones or transaction markers below `offset`.

    Batches from before that removal must not be combined with batches from after it: a deleted key or an aborted
    record would be back. `stamp` differs after each removal. A replica that fetches the whole log inherits both.
    """

    offset: int
    stamp: int


NO_PURGE: Final = Purge(0, 0)


class Span(NamedTuple):
    """Offsets that one leader wrote. `next_offset` is exclusive."""

    leader_epoch: int
    first_offset: int
    next_offset: int


class SyncState(NamedTuple):
    """What a power cut cannot take from a replica. It decides which replicas an election after a crash waits for."""

    #: The replica acknowledges only synced records, and has synced all that it acknowledged before.
    is_flushed: bool = False
    #: The log was synced after these replicas had left the ISR.
    outdated_replicas: tuple[int, ...] = ()


NOT_SYNCED: Final = SyncState()
NOTHING_LOST: Final = -1


class Arrival(NamedTuple):
    """All offsets below `end_offset` had arrived by the running time `running_ms`."""

    end_offset: int
    running_ms: int


class FinalStart(NamedTuple):
    """A log start offset that a client has requested or a leader has sent, in the leader epoch `leader_epoch`.

    No replica may serve a record again that is below `offset` and not of a later epoch.
    """

    offset: int
    leader_epoch: int

    def limited_to(self, offset: int) -> "FinalStart":
        return FinalStart(min(self.offset, offset), self.leader_epoch)


NO_FINAL_START: Final = FinalStart(0, 0)


class LogEntry(NamedTuple):
    topic_id: Uuid
    #: Never empty. The name of each file is durable, unless the log has no offsets.
    segments: tuple[SegmentEntry, ...]
    start_offset: int = 0
    #: It may lie above the recovery point, and after a power loss above the log end offset.
    high_watermark: int = 0
    #: (leader epoch, start offset) for all offsets below `known_end_offset`.
    epochs: tuple[tuple[int, int], ...] = ()
    #: False if the producer state at the recovery point is known to be empty.
    has_producers: bool = True
    #: Everything below was compacted.
    clean_end_offset: int = 0
    purge: Purge = NO_PURGE
    #: The offsets that the operator has given up, and those among them that this replica may still have.
    given_up: tuple[Span, ...] = ()
    to_remove: tuple[Span, ...] = ()
    #: If a start has found that the log ends below its high watermark, that high watermark, until the log is in sync.
    lost_until: int = NOTHING_LOST
    #: A higher start offset that the importer has read from a single file without a checksum, or 0.
    #: `broker/replication/imported_start.py` settles it.
    unconfirmed_start_offset: int = 0
    sync_state: SyncState = NOT_SYNCED
    #: See `broker/log/arrivals.py`.
    arrivals: tuple[Arrival, ...] = ()
    #: Its offset is at most `start_offset`.
    final_start: FinalStart = NO_FINAL_START

    @property
    def claimed_start_offset(self) -> int:
        return max(self.start_offset, self.unconfirmed_start_offset)

    @property
    def recovery_point(self) -> int:
        """Everything below is on disk."""
        for segment, following in pairwise(self.segments):
            if segment.next_offset < following.base_offset:
                return segment.next_offset
        return self.segments[-1].next_offset

    @property
    def known_end_offset(self) -> int:
        """The offset that the log is known to have reached."""
        return max(self.segments[-1].next_offset, self.high_watermark)

    def check(self) -> None:
        """Assert the invariants of an entry."""
        assert 0 <= self.segments[0].base_offset <= self.start_offset, f"no segment has the log start: {self}"
        for segment in self.segments:
            assert segment.base_offset <= segment.next_offset, segment
            for hole in segment.holes:
                assert 0 <= hole.start < hole.end <= segment.size, segment
                assert segment.base_offset <= hole.first_offset < hole.next_offset <= segment.next_offset, segment
        for segment, following in pairwise(self.segments):
            assert segment.base_offset < following.base_offset >= segment.next_offset, f"{segment} overlaps {following}"
        for (epoch, start), (next_epoch, next_start) in pairwise(self.epochs):
            assert epoch < next_epoch, self.epochs
            assert start < next_start, self.epochs
        assert all(span in self.given_up for span in self.to_remove), self
