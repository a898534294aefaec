"""Decides from the figures of all rounds whether something still grows after the warm-up. No I/O."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from statistics import median
from typing import NamedTuple

ELEMENTS, DESCRIPTORS, THREADS, FILES, SERIES, PROCESSOR = (
    "elements",
    "descriptors",
    "threads",
    "files",
    "metric series",
    "CPU time, in fixed loops",
)
#: For each quantity, the rise that is tolerated: a fraction of the first level, and at least an amount.
TOLERANCES = {
    ELEMENTS: (0.05, 40),
    DESCRIPTORS: (0.1, 8),
    THREADS: (0.1, 4),
    FILES: (0.1, 20),
    SERIES: (0.05, 10),
    PROCESSOR: (0.15, 2),
}
#: These containers fill up so slowly that they outlast any warm-up. docs/limits.md has their limits.
LIMITS = {"MetadataImage.removed_topic_ids": 10_000, "Proxy.topic_names": 100_000}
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
        if last <= LIMITS.get(self.subject.partition(" ")[2], -1):
            return False
        fraction, amount = TOLERANCES[self.quantity]
        tolerance = max(fraction * first, amount)
        return last - first > tolerance and all(b - a > tolerance / 4 for a, b in pairwise(self.levels))


def container_trends(censuses: Sequence[Mapping[str, float]]) -> list[Trend]:
    """The censuses follow the warm-up. Each has lengths by name, and lacks the containers that were empty."""
    names = set().union(*censuses)
    return [_trend((name, ELEMENTS), [each.get(name, 0) for each in censuses]) for name in sorted(names)]


def trends(samples: Sequence[Sample]) -> list[Trend]:
    """Raise ValueError if there are too few samples, or if a figure is missing from some of them."""
    if len(samples) < ROUNDS_MIN:
        raise ValueError(f"{len(samples)} rounds are too few for a verdict, which needs {ROUNDS_MIN}")
    keys = set().union(*samples)
    if missing := keys - keys.intersection(*samples):
        raise ValueError(f"some rounds lack {sorted(missing)}")
    return [_trend(key, [each[key] for each in samples[len(samples) // 2 :]]) for key in sorted(keys)]


def _trend(key: tuple[str, str], values: Sequence[float]) -> Trend:
    size = len(values) // 3
    judged = values[-3 * size :]
    return Trend(*key, tuple(median(judged[start : start + size]) for start in (0, size, 2 * size)))
