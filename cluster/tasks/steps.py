"""Long computations as generators that pause, so that their caller can serve others between the steps. No I/O."""

from collections.abc import Callable, Generator, Iterable
from heapq import merge
from itertools import islice
from typing import Any, Generic, TypeAlias, TypeVar

T = TypeVar("T")

#: How many units of work one step does. A unit is a few microseconds: one partition, or one array element in a codec.
WORK_PER_STEP = 1000

#: Yields at each pause, and returns its result.
Steps: TypeAlias = Generator[None, None, T]


def collect(items: Iterable[T | None], weight: int = 1) -> Steps[list[T]]:
    """Return the items that are not None. `items` is lazy, and each item costs `weight` units."""
    found: list[T] = []
    iterator, size = iter(items), max(WORK_PER_STEP // weight, 1)
    while True:
        chunk = list(islice(iterator, size))
        found += [item for item in chunk if item is not None]
        if len(chunk) < size:
            return found
        yield


class Budget:
    """Counts the work since the last pause: `if budget.spend(units): yield`."""

    def __init__(self) -> None:
        self._spent = 0

    def spend(self, units: int = 1) -> bool:
        """Return whether a pause is due."""
        self._spent += units
        if self._spent < WORK_PER_STEP:
            return False
        self._spent = 0
        return True


class SharedSteps(Generic[T]):
    """One computation that several callers want. Each waiting caller advances it. The result is not None."""

    def __init__(self, steps: Steps[T]) -> None:
        self._steps = steps
        self._result: T | None = None

    def result(self) -> Steps[T]:
        while self._result is None:
            try:
                next(self._steps)
            except StopIteration as end:
                if end.value is None:
                    raise RuntimeError("the computation has failed for another caller") from None
                self._result = end.value
            else:
                yield
        return self._result


def sort(items: Iterable[T], key: Callable[[T], Any] | None = None) -> Steps[list[T]]:
    """Like `sorted`, for items that are slow to compare."""
    iterator = iter(items)
    runs: list[list[T]] = []
    while run := sorted(islice(iterator, WORK_PER_STEP), key=key):  # type: ignore[type-var, arg-type]
        if runs:
            yield
        runs.append(run)
    return (yield from collect(merge(*runs, key=key)))  # type: ignore[arg-type]
