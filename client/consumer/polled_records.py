"""The list that `poll` returns in the default mode. A loop over it shows who processes the records, and how far."""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain
from typing import Any, TypeVar

ItemT = TypeVar("ItemT")


class PolledRecords(list[ItemT]):
    """Calls `on_loop(False)` when a loop over the list begins, and `on_loop(True)` when one has reached the end."""

    def __init__(self, records: Iterable[ItemT] = (), on_loop: Callable[[bool], None] = lambda _: None) -> None:
        super().__init__(records)
        self._on_loop = on_loop

    def __iter__(self) -> Iterator[ItemT]:
        self._on_loop(False)
        # The second iterator makes its call and yields nothing. A generator would cost time for each record.
        return chain(super().__iter__(), iter(partial(self._on_loop, True), None))

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (self[:],)
