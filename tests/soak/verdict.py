"""Decides from the figures of all rounds whether something still grows after the warm-up. No I/O."""

from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from statistics import median
from typing import NamedTuple

from broker.log.read.reader import HINTS_MAX
from cluster.metadata.image import REMOVED_TOPIC_IDS_MAX, REMOVED_TOPICS_MAX
from controller.history.store import QUEUED_RECORDS_MAX, SIZE_BYTES_MAX
from controller.raft.settings import RaftSettings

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
#: A broker's caches and unfinished jobs keep a few earlier images of the metadata, each with its own containers.
_IMAGES_MAX = 10
#: These containers fill up, or are emptied, so seldom that they can rise through a whole run. They may, up to a limit.
LIMITS = {
    "Journal._entries": 2 * RaftSettings().snapshot_entries,
    "MetadataImage.removed_topics": _IMAGES_MAX * REMOVED_TOPICS_MAX,
    "MetadataImage.removed_topic_ids": _IMAGES_MAX * REMOVED_TOPIC_IDS_MAX,
    "Proxy.topic_names": 100_000,
    # The history describes entries only before a query or a snapshot.
    **{f"PendingEvents.{name}": QUEUED_RECORDS_MAX for name in ("_config_values", "_partitions", "_topic_names")},
    # The history is limited in bytes, of which a block takes more than 200.
    "History._blocks": SIZE_BYTES_MAX // 200,
    # A broker has 20 logs between rounds. Each remembers some positions of its readers.
    "LogReader._hints": 20 * HINTS_MAX,
    # A producer forgets deleted topics once they have 100 partitions together.
    **dict.fromkeys(("Accumulator._partitions", "Sender._topic_ids"), 200),
    # Their metadata and routes stay until the next refresh, which is at most 100 rounds with three partitions away.
    **dict.fromkeys(("MetadataCache.topics", "MetadataCache._names", "Intake._routes"), 100),
    **dict.fromkeys(("TopicMetadata.partitions", "_Routes.partitions", "_Routes.with_leader"), 300),
}
#: As in Kafka, a compacted log keeps an element for each change of its leader. A round moves three such leaders.
_EPOCHS, _EPOCHS_PER_ROUND_MAX = ("LeaderEpochs._epochs", "LeaderEpochs._starts"), 4
#: The first half of the rounds is the warm-up, and each third of the rest needs several.
ROUNDS_MIN = 18

#: The figures after one round, by subject and quantity.
Sample = Mapping[tuple[str, str], float]


class Trend(NamedTuple):
    subject: str
    quantity: str
    #: A level for each third of the rounds after the warm-up.
    levels: tuple[float, float, float]
    #: The level up to which a rise is expected.
    limit: float = 0

    @property
    def is_rising(self) -> bool:
        """A single step, as when a pool gets another thread, is no rise: both halves must have a part in it."""
        first, _, last = self.levels
        fraction, amount = TOLERANCES[self.quantity]
        tolerance = max(fraction * first, amount)
        return last - first > tolerance and all(b - a > tolerance / 4 for a, b in pairwise(self.levels))

    @property
    def is_growing(self) -> bool:
        return self.is_rising and self.levels[-1] > self.limit


def container_trends(censuses: Sequence[Mapping[str, float]], rounds: int) -> list[Trend]:
    """The censuses follow the warm-up. Each has lengths by process and holder, and lacks the empty containers.

    A level is the smallest length, which a leak raises, and a request that happens to be in progress does not.
    """
    first_epochs = max((length for name, length in censuses[0].items() if name.endswith(_EPOCHS)), default=0)
    limits = LIMITS | dict.fromkeys(_EPOCHS, first_epochs + _EPOCHS_PER_ROUND_MAX * rounds / 2)
    return [
        Trend(
            name,
            ELEMENTS,
            _levels([each.get(name, 0) for each in censuses], min),
            limits.get(name.partition(" ")[2], 0),
        )
        for name in sorted(set().union(*censuses))
    ]


def trends(samples: Sequence[Sample]) -> list[Trend]:
    """Raise ValueError if there are too few samples, or if a figure is missing from some of them."""
    if len(samples) < ROUNDS_MIN:
        raise ValueError(f"{len(samples)} rounds are too few for a verdict, which needs {ROUNDS_MIN}")
    keys = set().union(*samples)
    if missing := keys - keys.intersection(*samples):
        raise ValueError(f"some rounds lack {sorted(missing)}")
    judged = samples[len(samples) // 2 :]
    return [Trend(*key, _levels([each[key] for each in judged], median)) for key in sorted(keys)]


def _levels(values: Sequence[float], level_of: Callable[[Sequence[float]], float]) -> tuple[float, float, float]:
    size = len(values) // 3
    judged = values[-3 * size :]
    return tuple(level_of(judged[start : start + size]) for start in (0, size, 2 * size))
