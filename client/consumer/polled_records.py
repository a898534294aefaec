"""The list that `poll` returns in the default mode. It knows how far the `for` loops over it have got.

Nothing shows which loop does the work, and which only writes a log line. So no loop makes up for an unfinished one.
"""

from collections.abc import Iterable, Iterator
from functools import partial
from itertools import chain, count
from operator import length_hint
from typing import Any, TypeVar

ItemT = TypeVar("ItemT")


class PolledRecords(list[ItemT]):
    def __init__(self, records: Iterable[ItemT] = ()) -> None:
        super().__init__(records)
        #: The loops that have not reached the end, by the order in which they have begun.
        self._open_loops: dict[int, Iterator[ItemT]] = {}
        self._numbers = count()
        self._has_first_ended = False

    def __iter__(self) -> Iterator[ItemT]:
        number = next(self._numbers)
        self._open_loops[number] = loop = super().__iter__()
        # The second iterator makes its call and yields nothing. A generator would cost time for each record.
        return chain(loop, iter(partial(self._on_end, number), None))

    def _on_end(self, number: int) -> Any:
        del self._open_loops[number]
        self._has_first_ended |= number == 0

    @property
    def has_begun(self) -> bool:
        return self._has_first_ended or bool(self._open_loops)

    @property
    def is_finished(self) -> bool:
        """Whether the first loop has ended, and the others have reached the last record, as `zip` does."""
        return self._has_first_ended and not self.unreached

    @property
    def unreached(self) -> list[ItemT]:
        if not self.has_begun:
            return self[:]
        return self[len(self) - max(map(length_hint, self._open_loops.values()), default=0) :]

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (self[:],)
