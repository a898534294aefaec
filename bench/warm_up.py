"""Decides which runs of a workload count: the first rounds in which the JIT compiler is nearly idle."""

import time
from collections.abc import Callable, Sequence
from statistics import median

from results import COMPILING, COMPILING_MAX, WARM_UP_S, Figures

LIMIT_S = 600


def warm_rounds(
    clusters: Sequence[str],
    warm_up: Callable[[str], Figures],
    measure: Callable[[str], Figures],
    rounds: int,
    limit_s: float,
    now_s: Callable[[], float] = time.monotonic,
) -> dict[str, list[Figures]]:
    """Repeat `warm_up` until each cluster is warm, and then `measure` until all were so in the last `rounds` rounds.

    A round has one run of each cluster, so that a change in the speed of the machine affects all of them. Rounds that
    start after `limit_s` count in any case. The choice does not depend on the measured results.
    """
    started_s = now_s()
    for name in clusters:
        while warm_up(name)[COMPILING] >= COMPILING_MAX and now_s() - started_s < limit_s:
            pass
    last: list[dict[str, Figures]] = []
    while True:
        elapsed_s = now_s() - started_s
        last = [*last, {name: {WARM_UP_S: elapsed_s, **measure(name)} for name in clusters}][-rounds:]
        runs = {name: [each[name] for each in last] for name in clusters}
        is_warm = all(median(run[COMPILING] for run in each) < COMPILING_MAX for each in runs.values())
        if len(last) == rounds and (is_warm or last[0][clusters[0]][WARM_UP_S] >= limit_s):
            return runs
