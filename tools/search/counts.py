"""Counts records by a value, in bounded memory. No I/O."""

from collections import Counter
from typing import Final

from client.wording import count

SIZE_BYTES_MAX = 32 * 2**20
#: What Python needs for an entry, besides its text.
_ENTRY_BYTES: Final = 150


class ValueCounts:
    """Every listed count is exact: a value that first appears after the limit is never listed."""

    def __init__(self) -> None:
        self._counts: Counter[str | None] = Counter()
        self._size_bytes = 0
        self._unlisted = 0

    def __len__(self) -> int:
        return len(self._counts)

    def add(self, value: str | None) -> None:
        """None stands for a record that lacks the path."""
        if value not in self._counts:
            if self._size_bytes >= SIZE_BYTES_MAX:
                self._unlisted += 1
                return
            self._size_bytes += _ENTRY_BYTES + len(value or "")
        self._counts[value] += 1

    def most_common(self, limit: int | None = None) -> list[tuple[str | None, int]]:
        return sorted(self._counts.items(), key=lambda item: (-item[1], item[0] is None, item[0]))[:limit]

    def notes(self) -> list[str]:
        problem = (
            f"only the first {count(len(self), 'value')} are counted, and {count(self._unlisted, 'record')} had others"
        )
        return [f"{problem} -> add a filter, or count by a field with fewer values"] if self._unlisted else []
