"""A topic as a table: the newest record of each key, as a complete compaction would leave it. No I/O."""

from collections.abc import Iterable
from typing import Final, Generic, TypeVar

from client.consumer.record_reader import ConsumerRecord
from client.wording import count

T = TypeVar("T")

#: What Python needs for a row, besides its key and its content.
_ROW_BYTES: Final = 300
_SEVERAL: Final = -1


class TableTooLarge(Exception):
    """The message names the cure."""


class LatestTable(Generic[T]):
    """Keeps a row for each key of a partition whose newest record matches the filters and is not a tombstone."""

    def __init__(self, size_bytes_max: int) -> None:
        self._size_bytes_max = size_bytes_max
        self._size_bytes = 0
        self._rows: dict[tuple[str, int, bytes], tuple[T, int]] = {}
        self._keyless = 0
        #: For the hash of each key with its topic, the key's partition, or `_SEVERAL`.
        self._partitions: dict[int, int] = {}
        self._keys_max = size_bytes_max // _ROW_BYTES
        self._has_split_keys = False

    def __len__(self) -> int:
        return len(self._rows)

    def add(self, record: ConsumerRecord, row: T | None, size_bytes: int = 0) -> None:
        """Take every record, as it is stored. `row` is None unless the record matches. Raises TableTooLarge.

        A record that does not match removes its key, or an outdated value would match in its place.
        """
        if record.key is None:
            self._keyless += 1
            return
        topic, partition, key = place = (record.topic, record.partition, record.key)
        if (known := self._partitions.get(identity := hash((topic, key)))) != partition:
            if known is not None:
                self._partitions[identity], self._has_split_keys = _SEVERAL, True
            elif len(self._partitions) < self._keys_max:
                self._partitions[identity] = partition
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

    def describe(self) -> str:
        if doubtful := self._doubtful_rows():
            return f"{count(len(self), 'row')}, of which {doubtful:,} may be outdated"
        return count(len(self), "key")

    def notes(self) -> list[str]:
        notes = [f"the table leaves out {count(self._keyless, 'record')} without a key"] if self._keyless else []
        if doubtful := self._doubtful_rows():
            notes.append(
                f"the key of {count(doubtful, 'row')} is also in another partition, as after partitions were added. "
                "That partition may have a newer value or a tombstone -> read the history of such a key"
            )
        if self._keys_max and len(self._partitions) == self._keys_max:
            notes.append(f"only the first {count(self._keys_max, 'key')} were checked for being in several partitions")
        return notes

    def _doubtful_rows(self) -> int:
        rows = self._rows if self._has_split_keys else ()
        return sum(self._partitions.get(hash((topic, key))) == _SEVERAL for topic, _, key in rows)
