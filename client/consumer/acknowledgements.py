"""Which records the program has acknowledged, with acknowledgement.mode=explicit. No I/O.

Each record gets a ticket before it is returned. An acknowledgement only sets a flag in that ticket, so any thread may
make it, and it has no effect once the ticket is forgotten. Everything else runs on the event loop. Offsets without a
record have no ticket, so gaps block nothing.
"""

from collections import deque
from collections.abc import Callable, Iterable
from types import TracebackType
from typing import Any, Self

from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition


class Ticket:
    __slots__ = ("has_failed", "is_acknowledged", "offset", "on_acknowledged")

    def __init__(self, offset: int) -> None:
        self.offset = offset
        self.is_acknowledged = False
        #: Whether the record's last `with` block has raised. Nothing then waits for it.
        self.has_failed = False
        self.on_acknowledged: Callable[[], None] | None = None


class TrackedRecord(ConsumerRecord[Any, Any]):
    """A record with a ticket. `_replace` keeps the ticket, and a pickled copy is a plain record."""

    _ticket: Ticket

    def accept(self) -> None:
        ticket = self._ticket
        ticket.is_acknowledged = True
        if (notify := ticket.on_acknowledged) is not None:
            notify()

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


class Acknowledgements:
    """A partition's window has the tickets from its oldest unacknowledged record on, at most `window_records`.

    `on_full` gets a partition whose window is full, and the offset of that record. `on_room` is called when that record
    is acknowledged, in the thread that does so.
    """

    def __init__(
        self, window_records: int, on_full: Callable[[TopicPartition, int], None], on_room: Callable[[], None]
    ) -> None:
        self._window_records = window_records
        self._on_full = on_full
        self._on_room = on_room
        #: Offsets ascend within each window.
        self._windows: dict[tuple[str, int], deque[Ticket]] = {}

    def track(self, records: Iterable[ConsumerRecord]) -> list[ConsumerRecord]:
        """Return the records with tickets. Call `room` for their partitions first."""
        tracked: list[ConsumerRecord] = []
        for record in records:
            copy = tuple.__new__(TrackedRecord, record)
            copy._ticket = ticket = Ticket(record.offset)
            self._windows[record[:2]].append(ticket)
            tracked.append(copy)
        return tracked

    def room(self, partition: TopicPartition, position: int) -> int:
        """Return how many records from `position` on may be tracked. Those that are read again get new tickets."""
        window = self._windows.setdefault(partition, deque())
        self.forget(partition, position)
        while (oldest := self.oldest(partition)) is not None and len(window) >= self._window_records:
            oldest.on_acknowledged = self._on_room
            # Another thread may have acknowledged it before it had the callback.
            if not oldest.is_acknowledged:
                self._on_full(partition, oldest.offset)
                break
        return self._window_records - len(window)

    def oldest(self, partition: TopicPartition) -> Ticket | None:
        """Return the ticket of the first record that is not acknowledged."""
        window = self._windows.get(partition)
        while window and window[0].is_acknowledged:
            window.popleft()
        return window[0] if window else None

    def forget(self, partition: TopicPartition, first_offset: int) -> None:
        """Ignore the acknowledgements of the records from `first_offset` on."""
        window = self._windows.get(partition)
        while window and window[-1].offset >= first_offset:
            window.pop()

    def forget_partitions(self, partitions: Iterable[TopicPartition]) -> None:
        for partition in partitions:
            self._windows.pop(partition, None)
