"""A topic as a table: the newest record of each key, as a complete compaction would leave it. No I/O."""

from collections.abc import Iterable
from typing import Final, Generic, TypeVar

from client.consumer.record_reader import ConsumerRecord
from client.wording import count

T = TypeVar("T")

#: What Python needs for a row, besides its key and its content.
_ROW_BYTES: Final = 300


class TableTooLarge(Exception):
    """The message names the cure."""


class LatestTable(Generic[T]):
    """Keeps a row for each key of a partition whose newest record matches the filters and is not a tombstone."""

    def __init__(self, size_bytes_max: int) -> None:
        self._size_bytes_max = size_bytes_max
        self._size_bytes = 0
        self._rows: dict[tuple[str, int, bytes], tuple[T, int]] = {}
        self._keyless = 0

    def __len__(self) -> int:
        return len(self._rows)

    def add(self, record: ConsumerRecord, row: T | None, size_bytes: int = 0) -> None:
        """Take every record, as it is stored. `row` is None unless the record matches. Raises TableTooLarge.

        A record that does not match removes its key, or an outdated value would match in its place.
        """
        if record.key is None:
            self._keyless += 1
            return
        place = (record.topic, record.partition, record.key)
        if (outdated := self._rows.pop(place, None)) is not None:
            self._size_bytes -= outdated[1]
        if row is None or record.value is None:
            return
        size_bytes += _ROW_BYTES + len(record.key)
        self._rows[place] = row, size_bytes
        self._size_bytes += size_bytes
        if self._size_bytes > self._size_bytes_max:
            raise TableTooLarge(
                f"the newest values of {count(len(self), 'key')} need more than {self._size_bytes_max >> 20} MiB "
                "-> add a filter, or read one partition at a time"
            )

    def rows(self) -> Iterable[T]:
        """Return the rows in the order in which their records were read."""
        return (row for row, _ in self._rows.values())

    def notes(self) -> list[str]:
        return [f"the table leaves out {count(self._keyless, 'record')} without a key"] if self._keyless else []
