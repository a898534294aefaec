"""The situations that a run of many seeds must reach for its result to be meaningful."""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from tests.sim import lost_files
from tests.sim.run import Result
from tests.sim.schedule import FaultKind

#: Coverage is required only from this many seeds on.
SEEDS_MIN: Final = 100

REQUIRED: Final = (
    *(f"fault {kind}" for kind in FaultKind),
    *(f"automatic moves {what}" for what in ("completed", "off a broker that is gone", "to a broker that joined")),
    *lost_files.COVERAGE,
    "chore configuration changed",
    "chore leader elected",
    "chore shifting topic written",
    "chore topic created",
    "chore topic deleted",
    "chore topic grown",
    "commands repeated after an unknown outcome",
    "copier CONCURRENT_TRANSACTIONS",
    "copier INVALID_PRODUCER_EPOCH",
    "copier PRODUCER_FENCED",
    "copier aborts",
    "copier commits",
    "copier runs that end with copies",
    *(f"copier strikes at {step}" for step in ("init", "produce", "end")),
    "commit NONE",
    "crashes in the middle of a step",
    "elections",
    "elections of controllers",
    "elections while a change of the ISR is in flight",
    "elr changes",
    "expands",
    "fail-stops",
    "fenced brokers that come back",
    "fetch FENCED_LEADER_EPOCH",
    "fetch NOT_LEADER_OR_FOLLOWER",
    "fetch OFFSET_NOT_AVAILABLE",
    *(f"groups coordinator gone during {step}" for step in ("join", "sync", "heartbeat", "reconciliation", "commit")),
    *(f"groups member {what}" for what in ("dies", "fenced", "joins", "leaves", "loses the network", "pauses")),
    "groups commit ILLEGAL_GENERATION",
    "groups commit NONE",
    "groups commit STALE_MEMBER_EPOCH",
    "groups loaded with members",
    "leaderless",
    "voters added",
    "voters removed",
    "produce KAFKA_STORAGE_ERROR",
    "produce NOT_ENOUGH_REPLICAS",
    "produce NOT_LEADER_OR_FOLLOWER",
    "produce REQUEST_TIMED_OUT",
    "recoveries",
    "recoveries with a torn tail",
    "share dead letters",
    "shrinks",
    "snapshots restored",
    "truncations",
    "truncations across segments",
    "unclean elections among different logs",
    "unsynced tails lost to power",
    "writes info",
    "writes known by a later one",
    "writes repeated after an unknown outcome",
)


def total(results: Iterable[Result]) -> Counter[str]:
    counted: Counter[str] = Counter()
    for result in results:
        counted.update(result.coverage)
    return counted


def missing(counted: Counter[str]) -> list[str]:
    """Return the required situations that never occurred."""
    return [what for what in REQUIRED if not counted[what]]
