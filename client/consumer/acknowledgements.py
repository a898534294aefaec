"""Which records the program has acknowledged, with acknowledgement.mode=explicit. No I/O.

Each record gets a ticket before it is returned. An acknowledgement only sets a flag in that ticket, so any thread may
make it, and it has no effect once the ticket is forgotten. Everything else runs on the event loop. Offsets without a
record have no ticket, so gaps block nothing.
"""

from collections import deque
from collections.abc import Callable, Iterable
from itertools import chain, groupby
from operator import itemgetter
from types import TracebackType
from typing import Any, Self

from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition


class Ownership:
    """The time for which a consumer owns a partition. All tickets of that time share it."""

    __slots__ = ("has_ended",)

    def __init__(self) -> None:
        self.has_ended = False


class Ticket:
    __slots__ = (
        "has_failed",
        "is_acknowledged",
        "is_sought_back",
        "offset",
        "on_acknowledged",
        "ownership",
        "replaced",
    )

    def __init__(self, offset: int, ownership: Ownership) -> None:
        self.offset = offset
        self.ownership = ownership
        self.is_acknowledged = False
        #: Whether the record's last `with` block has raised. Nothing then waits for it.
        self.has_failed = False
        self.on_acknowledged: Callable[[], None] | None = None
        #: Whether the position has gone back to the record or before it. The program may then have dropped the record.
        self.is_sought_back = False
        #: The record's earlier ticket, which counts again if this one is forgotten before its record is returned.
        self.replaced: Ticket | None = None


class TrackedRecord(ConsumerRecord[Any, Any]):
    """A record with a ticket. `_replace` keeps the ticket, and a pickled copy is a plain record."""

    _ticket: Ticket

    @property
    def is_revoked(self) -> bool:
        return self._ticket.ownership.has_ended

    def accept(self) -> None:
        ticket = self._ticket
        ticket.is_acknowledged = True
        if (notify := ticket.on_acknowledged) is not None:
            notify()

    def accept_before(self, offset: int) -> None:
        """For a ticket of `track_firsts`: acknowledge the records before `offset`, which one of the others has."""
        self._ticket.offset = offset

    def __enter__(self) -> Self:
        self._ticket.has_failed = False
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if exc_type is None:
            self.accept()
        else:
            self._ticket.has_failed = True

    def _replace(self, **fields: Any) -> Self:
        changed = super()._replace(**fields)
        changed._ticket = self._ticket
        return changed

    __replace__ = _replace

    def __reduce__(self) -> tuple[Any, ...]:
        return ConsumerRecord, tuple(self)


class _Window:
    """A partition's tickets, in the order of their offsets."""

    def __init__(self) -> None:
        #: Those before the position, from the oldest unacknowledged record on.
        self.read: deque[Ticket] = deque()
        #: Those that were unacknowledged when the position went back, until their records are read again.
        self.ahead: deque[Ticket] = deque()
        #: Whether the position has jumped since the last read. If not, it passes only records that the log has lost.
        self.has_jumped = False
        self.ownership = Ownership()

    def go_back(self, position: int) -> None:
        while self.read and self.read[-1].offset >= position:
            if not (ticket := self.read.pop()).is_acknowledged:
                ticket.is_sought_back, ticket.replaced = True, None
                self.ahead.appendleft(ticket)

    def read_from(self, position: int) -> None:
        self.go_back(position)
        while self.ahead and self.ahead[0].offset < position:
            ticket = self.ahead.popleft()
            if self.has_jumped:
                self.read.append(ticket)
        self.has_jumped = False

    def add(self, ticket: Ticket) -> None:
        while self.ahead and self.ahead[0].offset <= ticket.offset:
            if (earlier := self.ahead.popleft()).offset == ticket.offset:
                ticket.replaced = earlier
        self.read.append(ticket)

    def oldest(self) -> Ticket | None:
        for tickets in (self.read, self.ahead) if self.has_jumped else (self.read,):
            while tickets and tickets[0].is_acknowledged:
                tickets.popleft()
            if tickets:
                return tickets[0]
        return None


class Acknowledgements:
    """A partition returns at most `window_records` records from its oldest unacknowledged record on.

    `on_full` gets a partition whose window is full, and the offset of that record. `on_room` is called when that record
    is acknowledged, in the thread that does so. `on_skipped` gets a record that stops commits after a seek back to it
    and a seek past it.
    """

    def __init__(
        self,
        window_records: int,
        on_full: Callable[[TopicPartition, int], None],
        on_room: Callable[[], None],
        on_skipped: Callable[[TopicPartition, int], None],
    ) -> None:
        self._window_records = window_records
        self._on_full = on_full
        self._on_room = on_room
        self._on_skipped = on_skipped
        self._windows: dict[tuple[str, int], _Window] = {}

    def track(self, records: list[ConsumerRecord]) -> list[ConsumerRecord]:
        """Return the records with tickets. Call `room` for their partitions first."""
        tracked: list[ConsumerRecord] = []
        for run in split_by_partition(records):
            window = self._windows[run[0][:2]]
            add, ownership = window.add if window.ahead else window.read.append, window.ownership
            for record in run:
                copy = tuple.__new__(TrackedRecord, record)
                copy._ticket = ticket = Ticket(record.offset, ownership)
                add(ticket)
                tracked.append(copy)
        return tracked

    def track_firsts(self, records: list[ConsumerRecord]) -> list[ConsumerRecord]:
        """Like `track`, but only the first record of each partition gets a ticket, which stands for them all."""
        tracked: list[ConsumerRecord] = []
        for run in split_by_partition(records):
            tracked += self.track(run[:1]) + run[1:]
        return tracked

    def room(self, partition: TopicPartition, position: int) -> int:
        """Return how many records from `position` on may be tracked. Those that are read again get new tickets."""
        window = self._windows.get(partition) or self._windows.setdefault(partition, _Window())
        window.read_from(position)
        # Repeated seeks back must not collect a window each. One record is always allowed, so that the reading goes on.
        limit = max(1, min(self._window_records, 2 * self._window_records - len(window.ahead)))
        while (oldest := window.oldest()) is not None and len(window.read) >= limit:
            oldest.on_acknowledged = self._on_room
            # Another thread may have acknowledged it before it had the callback.
            if not oldest.is_acknowledged:
                self._on_full(partition, oldest.offset)
                return 0
        return limit - len(window.read)

    def oldest_before(self, partition: TopicPartition, offset: int) -> Ticket | None:
        """Return the ticket of the first record that is not acknowledged, if that record precedes `offset`."""
        window = self._windows.get(partition)
        if window is None or (ticket := window.oldest()) is None or ticket.offset >= offset:
            return None
        if ticket.is_sought_back:
            self._on_skipped(partition, ticket.offset)
        return ticket

    def peek_oldest_before(self, partition: TopicPartition, offset: int) -> int | None:
        """Return the offset of the ticket that `oldest_before` would. It changes nothing, so any thread may call it."""
        if (window := self._windows.get(partition)) is None:
            return None
        tickets = chain(window.read.copy(), window.ahead.copy() if window.has_jumped else ())
        oldest = next((ticket.offset for ticket in tickets if not ticket.is_acknowledged), offset)
        return oldest if oldest < offset else None

    def on_moved(self, partition: TopicPartition, position: int | None, *, may_skip: bool) -> None:
        """Note a new position, None if it is not known yet. `may_skip` says whether it can pass existing records."""
        if (window := self._windows.get(partition)) is not None:
            window.has_jumped = may_skip
            if position is not None:
                window.go_back(position)

    def forget(self, partition: TopicPartition, first_offset: int) -> None:
        """Undo `track` for the records from `first_offset` on, which were not returned."""
        window = self._windows.get(partition)
        while window and window.read and window.read[-1].offset >= first_offset:
            if (replaced := window.read.pop().replaced) is not None:
                window.ahead.appendleft(replaced)

    def forget_partitions(self, partitions: Iterable[TopicPartition]) -> None:
        for partition in partitions:
            if (window := self._windows.pop(partition, None)) is not None:
                window.ownership.has_ended = True

    def on_closed(self) -> None:
        """The tickets stay, because the program may still ask for `consumed()`."""
        for window in self._windows.values():
            window.ownership.has_ended = True


def split_by_partition(records: list[ConsumerRecord]) -> list[list[ConsumerRecord]]:
    """Split the records of one poll, which has those of each partition together. Most polls have one partition."""
    if records and records[0][:2] == records[-1][:2]:
        return [records]
    return [list(run) for _, run in groupby(records, itemgetter(0, 1))]
