"""Decides which runs of a workload count: the first ones in which the JIT compiler is nearly idle."""

import time
from collections.abc import Callable
from statistics import median

from results import COMPILING, COMPILING_MAX, WARM_UP_S, Figures

LIMIT_S = 600


def warm_rounds(
    warm_up: Callable[[], Figures],
    measure: Callable[[], Figures],
    rounds: int,
    limit_s: float,
    now_s: Callable[[], float] = time.monotonic,
) -> list[Figures]:
    """Repeat `warm_up` until the cluster is warm, and then `measure` until it was so in the last `rounds` runs.

    Runs that start after `limit_s` count in any case. The choice does not depend on the measured results.
    """
    started_s = now_s()
    while warm_up()[COMPILING] >= COMPILING_MAX and now_s() - started_s < limit_s:
        pass
    last: list[Figures] = []
    while True:
        last = [*last, {WARM_UP_S: now_s() - started_s, **measure()}][-rounds:]
        is_warm = median(each[COMPILING] for each in last) < COMPILING_MAX
        if len(last) == rounds and (is_warm or last[0][WARM_UP_S] >= limit_s):
            return last
