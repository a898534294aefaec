"""The batches of `run_batches`, and which of their records are finished. No I/O.

A ticket and a job for each record would cost several times as much as reading it. So the records that one poll has
returned of one partition form a `Stretch` with one ticket, and a batch consists of parts of stretches.
"""

from collections.abc import Collection, Hashable, Iterable, Sequence
from itertools import chain
from operator import itemgetter
from typing import Final, NamedTuple

from client.consumer.acknowledgements import TrackedRecord
from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.jobs import Job
from client.consumer.run.scheduler import HEADER_OVERHEAD_BYTES, RECORD_OVERHEAD_BYTES

_KEY, _VALUE, _HEADERS = (itemgetter(ConsumerRecord._fields.index(name)) for name in ("key", "value", "headers"))
_PARTITION: Final = itemgetter(0, 1)


class Stretch:
    """`records` begins with the one that has the ticket. `position` counts the partition's records before them."""

    def __init__(self, records: list[ConsumerRecord], position: int) -> None:
        head = records[0]
        assert isinstance(head, TrackedRecord)
        self._head = head
        # A handler must not acknowledge the whole stretch through its first record.
        self.records = [ConsumerRecord(*head), *records[1:]]
        self.partition: tuple[str, int] = _PARTITION(head)
        self.position, self.count = position, len(records)
        self.size_bytes = _size_bytes(records)
        #: The records before this index are finished, and so are those with these offsets.
        self._next_index = 0
        self._finished: set[int] = set()
        #: The offsets of the records that have needed a retry.
        self._retried: set[int] = set()
        #: Whether the partition was revoked, or the run has stopped. Only records that are running still count.
        self.is_dropped = False

    @property
    def is_finished(self) -> bool:
        return self._next_index == self.count

    def on_retried(self, records: Sequence[ConsumerRecord]) -> int:
        """Return how many of these records are retried for the first time."""
        count_before = len(self._retried)
        self._retried.update(record.offset for record in records)
        return len(self._retried) - count_before

    def finish(self, finished: Sequence[ConsumerRecord]) -> None:
        """Acknowledge some of the records, which are in order."""
        records, index = self.records, self._next_index
        if not self._finished and records[index + len(finished) - 1].offset == finished[-1].offset:
            index += len(finished)
        else:
            self._finished.update(record.offset for record in finished)
            while index < len(records) and records[index].offset in self._finished:
                self._finished.remove(records[index].offset)
                index += 1
        self._next_index = index
        if self.is_finished:
            self._head.accept()
            # The stretch may stay behind an unfinished one for long.
            self.records = []
            self._retried.clear()
        else:
            self._head.accept_before(records[index].offset)


class Part(NamedTuple):
    """Some records of a stretch, at least one, in order."""

    stretch: Stretch
    records: list[ConsumerRecord]

    def cut(self, count: int) -> tuple["Part", "Part"]:
        return Part(self.stretch, self.records[:count]), Part(self.stretch, self.records[count:])


class Batch(Job):
    """`partition` is that of the first record. `lane` is set while the batch has one record, which others wait for."""

    __slots__ = ("parts",)

    def __init__(self, parts: list[Part]) -> None:
        super().__init__(None, parts[0].stretch.partition, 0, None, 0)
        self.set_parts(parts)

    def set_parts(self, parts: list[Part]) -> None:
        """A batch without parts must not run. It keeps its last records for the threads that report it."""
        self.parts = parts
        if parts:
            self.item = parts[0].records if len(parts) == 1 else [*chain.from_iterable(part.records for part in parts)]

    @property
    def records(self) -> Sequence[ConsumerRecord]:
        records: list[ConsumerRecord] = self.item
        return records

    def is_in(self, partitions: Collection[tuple[str, int]]) -> bool:
        return any(part.stretch.partition in partitions for part in self.parts)


def kept(parts: Iterable[Part]) -> list[Part]:
    return [part for part in parts if not part.stretch.is_dropped]


def lane_of(record: ConsumerRecord, order: str) -> Hashable:
    return record.key if order == "key" else _PARTITION(record) if order == "partition" else None


def _size_bytes(records: list[ConsumerRecord]) -> int:
    size_bytes = RECORD_OVERHEAD_BYTES * len(records)
    for field in (_KEY, _VALUE):
        size_bytes += sum(map(len, filter(None, map(field, records))))
    for name, value in chain.from_iterable(filter(None, map(_HEADERS, records))):
        size_bytes += HEADER_OVERHEAD_BYTES + len(name) + len(value or b"")
    return size_bytes
