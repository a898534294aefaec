"""Decides from the figures of all rounds whether something still grows after the warm-up. No I/O."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from statistics import median
from typing import NamedTuple

MEMORY, DESCRIPTORS, THREADS, FILES, SERIES, PROCESSOR = (
    "memory in MB",
    "descriptors",
    "threads",
    "files",
    "metric series",
    "processor ms for a round",
)
#: For each quantity, the rise that is tolerated: a fraction of the first level, and at least an amount.
TOLERANCES = {
    MEMORY: (0, 2),
    DESCRIPTORS: (0.1, 8),
    THREADS: (0.1, 4),
    FILES: (0.1, 20),
    SERIES: (0.05, 10),
    PROCESSOR: (0.15, 20),
}
#: The first half of the rounds is the warm-up, and each third of the rest needs several.
ROUNDS_MIN = 18

#: The figures after one round, by subject and quantity.
Sample = Mapping[tuple[str, str], float]


class Trend(NamedTuple):
    subject: str
    quantity: str
    #: The median of each third of the rounds after the warm-up.
    levels: tuple[float, float, float]

    @property
    def is_growing(self) -> bool:
        """A single step, as when a pool gets another thread, is no growth: both halves must have a part in the rise."""
        first, _, last = self.levels
        fraction, amount = TOLERANCES[self.quantity]
        tolerance = max(fraction * first, amount)
        return last - first > tolerance and all(b - a > tolerance / 4 for a, b in pairwise(self.levels))


def trends(samples: Sequence[Sample]) -> list[Trend]:
    """Raise ValueError if there are too few samples, or if a figure is missing from some of them."""
    if len(samples) < ROUNDS_MIN:
        raise ValueError(f"{len(samples)} rounds are too few for a verdict, which needs {ROUNDS_MIN}")
    keys = set().union(*samples)
    if missing := keys - keys.intersection(*samples):
        raise ValueError(f"some rounds lack {sorted(missing)}")
    size = len(samples) // 6
    judged = samples[-3 * size :]
    thirds = [judged[start : start + size] for start in (0, size, 2 * size)]
    return [Trend(*key, tuple(median(each[key] for each in third) for third in thirds)) for key in sorted(keys)]
