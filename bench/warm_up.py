"""Decides which runs of a workload count: the first rounds in which the JIT compiler has done its work."""

import time
from collections.abc import Callable, Sequence
from statistics import median

from results import COMPILING, COMPILING_MAX, COST, WARM_UP_S, Figures
from turns import in_turn

LIMIT_S = 600
#: The first workload of a JVM may warm up this many times as long, because it also compiles the code that all share.
FIRST_FACTOR = 4
#: A run that needs less than this share of the least processor time so far shows that the compiler still gains.
_FALLING = 0.95


def warm_rounds(
    clusters: Sequence[str],
    warm_up: Callable[[str], Figures],
    measure: Callable[[str], Figures],
    rounds: int,
    limit_s: float,
    now_s: Callable[[], float] = time.monotonic,
) -> dict[str, list[Figures]]:
    """Repeat `warm_up` until each cluster is warm, and then `measure` until all were so in the last `rounds` rounds.

    A round has one run of each cluster, so that a change in the speed of the machine affects all of them. The order
    rotates. Rounds that start after `limit_s` count in any case. The measured results do not affect the choice.
    """
    started_s = now_s()
    for name in clusters:
        earlier = [warm_up(name)]
        while not _is_warm(earlier) and now_s() - started_s < limit_s:
            earlier.append(warm_up(name))
    last: list[dict[str, Figures]] = []
    number = 0
    while True:
        elapsed_s, order = now_s() - started_s, in_turn(clusters, number)
        last = [*last, {name: {WARM_UP_S: elapsed_s, **measure(name)} for name in order}][-rounds:]
        runs = {name: [each[name] for each in last] for name in clusters}
        is_warm = all(median(run[COMPILING] for run in each) < COMPILING_MAX for each in runs.values())
        if len(last) == rounds and (is_warm or last[0][clusters[0]][WARM_UP_S] >= limit_s):
            return runs
        number += 1


def _is_warm(runs: Sequence[Figures]) -> bool:
    """Return whether the compiler was nearly idle in the last run, and the time for an operation no longer falls."""
    *earlier, last = runs
    if last[COMPILING] >= COMPILING_MAX:
        return False
    if COST not in last or not any(run[COMPILING] for run in runs):
        return True
    return bool(earlier) and last[COST] >= _FALLING * min(run[COST] for run in earlier)
