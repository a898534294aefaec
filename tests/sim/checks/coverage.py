"""The situations that a run of many seeds must reach for its result to be meaningful."""

from collections.abc import Sequence
from itertools import combinations, product
from typing import Final

from tests.sim.injection import file_faults
from tests.sim.injection.schedule import FILE_FAULTS, FaultKind
from tests.sim.replication import pipeliners
from tests.sim.run import Result
from tests.sim.tiering import tiering

#: Coverage is required only from this many seeds on. Fewer seeds miss a rare pair by chance.
SEEDS_MIN: Final = 200
#: From this many seeds on, any two workloads or faults must have met in one run. Fewer must cover `_STORAGE_PAIRS`.
ALL_PAIRS_SEEDS_MIN: Final = 5000

#: Each workload, and the counter which shows that it took effect in a run.
_STORAGE_WORKLOADS: Final = {
    "compaction": "reads after a purge",
    "transactions": "stored transactions",
    "retention": "reads after retention",
    "DeleteRecords": "records deleted",
    "giving up": "offsets given up",
}
WORKLOADS: Final = {
    **_STORAGE_WORKLOADS,
    "administration": "chore topic created",
    "balancing": "automatic moves completed",
    "committed offsets": "commit NONE",
    "consumer groups": "groups commit NONE",
    "copiers": "copier commits",
    "differing nodes": "nodes with wrong settings",
    "share groups": "share dead letters",
    "tiered storage": "reads from the store",
    "unclean elections": "unclean elections among different logs",
    "voter changes": "voters removed",
}
_COUNTERS: Final = WORKLOADS | {str(kind): f"fault {kind}" for kind in FaultKind}
_STORAGE_PAIRS: Final = (
    ("compaction", "transactions"),
    *product(_STORAGE_WORKLOADS, (*FILE_FAULTS, FaultKind.KILL_BROKER, FaultKind.STOP_BROKER)),
    *product(("compaction", "transactions"), (FaultKind.POWER, FaultKind.FILL_ALL)),
)

REQUIRED: Final = (
    *(f"fault {kind}" for kind in FaultKind),
    *(f"automatic moves {what}" for what in ("off a broker that is gone", "to a broker that joined")),
    *file_faults.COVERAGE,
    *tiering.COVERAGE,
    pipeliners.COMPARED,
    *WORKLOADS.values(),
    "runs in which a damaged leader hands over",
    "runs in which a follower fetches anew after a purge",
    "chore configuration changed",
    "chore leader elected",
    "chore shifting topic written",
    "chore topic deleted",
    "chore topic grown",
    "commands repeated after an unknown outcome",
    "copier CONCURRENT_TRANSACTIONS",
    "copier INVALID_PRODUCER_EPOCH",
    "copier PRODUCER_FENCED",
    "copier aborts",
    "copier runs that end with copies",
    *(f"copier strikes at {step}" for step in ("init", "produce", "end")),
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
    "groups commit STALE_MEMBER_EPOCH",
    "groups loaded with members",
    "leaderless",
    "nodes with a wrong clock",
    "all nodes with one wrong clock",
    "voters added",
    "produce KAFKA_STORAGE_ERROR",
    "produce NOT_ENOUGH_REPLICAS",
    "produce NOT_LEADER_OR_FOLLOWER",
    "produce REQUEST_TIMED_OUT",
    "recoveries",
    "recoveries with a torn tail",
    "shrinks",
    "snapshots restored",
    "truncations",
    "truncations across segments",
    "unsynced tails lost to power",
    "writes info",
    "writes known by a later one",
    "writes repeated after an unknown outcome",
)


def unmet_pairs(results: Sequence[Result]) -> list[tuple[str, str]]:
    """Return the pairs of workloads and faults that no run had both of."""
    runs = {name: {each.seed for each in results if counter in each.coverage} for name, counter in _COUNTERS.items()}
    pairs = [pair for pair in combinations(runs, 2) if pair != ("differing nodes", FaultKind.CLOCK_JUMP)]
    return [(first, second) for first, second in pairs if runs[first].isdisjoint(runs[second])]


def missing(results: Sequence[Result]) -> list[str]:
    """Return the required situations and pairs that never occurred."""
    pairs = [pair for pair in unmet_pairs(results) if pair in _STORAGE_PAIRS or len(results) >= ALL_PAIRS_SEEDS_MIN]
    unseen = [what for what in REQUIRED if not any(what in each.coverage for each in results)]
    return [*unseen, *map(" with ".join, pairs)]
