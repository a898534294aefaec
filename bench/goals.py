"""What Blumfeld should reach: ratios to Apache Kafka's figures on the same machine."""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Goal:
    """A ratio Blumfeld / Apache Kafka that is reached from `ratio` on, or up to it where less is better."""

    ratio: float
    at_least: bool

    def is_met(self, ratio: float) -> bool:
        return ratio >= self.ratio if self.at_least else ratio <= self.ratio

    def __str__(self) -> str:
        return f"{'>=' if self.at_least else '<='} {self.ratio:g}"


def _at_least(ratio: float) -> Goal:
    return Goal(ratio, at_least=True)


def _at_most(ratio: float) -> Goal:
    return Goal(ratio, at_least=False)


_LATENCIES = (("acknowledged_p50_ms", 0.5), ("acknowledged_p99_ms", 0.3), ("acknowledged_p99.9_ms", 0.3))

#: (workload, figure) -> what is expected.
GOALS: Mapping[tuple[str, str], Goal] = {
    ("write-1k", "mb_s"): _at_least(3),
    ("write-100b", "records_s"): _at_least(3),
    ("write-64k", "mb_s"): _at_least(3),
    ("write-lz4", "mb_s"): _at_least(3),
    ("write-acks1", "mb_s"): _at_least(4),
    ("write-idempotent", "mb_s"): _at_least(3),
    ("one-in-flight", "records_s"): _at_least(2),
    ("many-in-flight", "records_s"): _at_least(30),
    ("catch-up", "mb_s"): _at_least(1.5),
    ("transactions-1", "transactions_s"): _at_least(1),
    ("transactions-50", "transactions_s"): _at_least(1),
    **{
        (f"latency-{rate}", figure): _at_most(ratio) for rate in (1_000, 10_000, 50_000) for figure, ratio in _LATENCIES
    },
    ("kill", "silence_s"): _at_most(0.05),
    ("start", "first_record_s"): _at_most(0.1),
    ("start", "idle_mb"): _at_most(0.1),
}
