"""The list that `poll` returns in the default mode. It knows how far the `for` loops over it have got."""

from collections.abc import Iterable, Iterator
from itertools import chain
from operator import length_hint
from typing import Any, TypeVar

ItemT = TypeVar("ItemT")


class PolledRecords(list[ItemT]):
    def __init__(self, records: Iterable[ItemT] = ()) -> None:
        super().__init__(records)
        #: The last loop that has begun since a loop reached the end.
        self._open_loop: Iterator[ItemT] | None = None
        self._has_ended = False

    def __iter__(self) -> Iterator[ItemT]:
        self._open_loop = super().__iter__()
        # The second iterator makes its call and yields nothing. A generator would cost time for each record.
        return chain(self._open_loop, iter(self._on_end, None))

    def _on_end(self) -> Any:
        self._open_loop, self._has_ended = None, True

    @property
    def has_begun(self) -> bool:
        return self._has_ended or self._open_loop is not None

    @property
    def is_finished(self) -> bool:
        """Whether a loop has ended, and no later one has stopped before the last record."""
        return self._has_ended and not self.unreached

    @property
    def unreached(self) -> list[ItemT]:
        if self._open_loop is not None:
            return self[len(self) - length_hint(self._open_loop) :]
        return [] if self._has_ended else self[:]

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (self[:],)
