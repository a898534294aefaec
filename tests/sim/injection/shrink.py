"""Shrinks a failing fault schedule to the faults that cause the violation.

Uses delta debugging (Zeller and Hildebrandt, 2002) on the faults of one seed. A smaller schedule is accepted if it
violates the same invariant.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final, TypeVar

from tests.sim.injection.schedule import Fault
from tests.sim.run import run
from tests.sim.scenario import Scenario

T = TypeVar("T")

RUNS_MAX: Final = 150


def shrink(scenario: Scenario, violation: str) -> tuple[Fault, ...]:
    """Return the smallest set of faults found with which `scenario` still violates the same invariant."""
    invariant = name_of(violation)

    def fails(faults: Sequence[Fault]) -> bool:
        found = run(replace(scenario, faults=tuple(faults))).violation
        return found is not None and name_of(found) == invariant

    return tuple(minimal(list(scenario.faults), fails, RUNS_MAX))


def name_of(violation: str) -> str:
    """Return the name of the invariant in a violation message."""
    return violation.partition(":")[0]


def minimal(items: list[T], fails: Callable[[Sequence[T]], bool], tries_max: int) -> list[T]:
    """Return the smallest failing subset of `items` that is found within `tries_max` tries."""
    tries = 0
    parts = 2
    if fails([]):
        return []
    while len(items) >= 2:
        size = -(-len(items) // parts)
        for start in range(0, len(items), size):
            if tries == tries_max:
                return items
            tries += 1
            rest = items[:start] + items[start + size :]
            if fails(rest):
                items, parts = rest, max(parts - 1, 2)
                break
        else:
            if parts >= len(items):
                return items
            parts = min(len(items), parts * 2)
    return items
