"""Repeats benchmark runs during which the hypervisor stole too much CPU time."""

from collections.abc import Callable
from operator import itemgetter

from results import Figures

#: The name of the figure for the fraction of CPU time that was stolen during a run.
STOLEN = "stolen_share"
#: Above this fraction, requests that depend on each other become much slower.
STOLEN_MAX = 0.05
TRIES_MAX = 3


def least_disturbed(run: Callable[[], Figures]) -> Figures:
    """Return the first undisturbed run, or else the least disturbed one, with the number of `tries`.

    The choice does not depend on the measured results.
    """
    tries = [run()]
    while tries[-1][STOLEN] > STOLEN_MAX and len(tries) < TRIES_MAX:
        tries.append(run())
    return {**min(tries, key=itemgetter(STOLEN)), "tries": len(tries)}
