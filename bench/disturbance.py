"""Runs during which a virtual machine's host gave its processors to others, and what is done about them."""

from collections.abc import Callable
from operator import itemgetter

from results import Figures

#: The figure that says which share of the processor time that a run wanted was taken by the host.
STOLEN = "stolen_share"
#: Beyond it, requests that wait for each other become much slower.
STOLEN_MAX = 0.05
TRIES_MAX = 3


def least_disturbed(run: Callable[[], Figures]) -> Figures:
    """The first run that was not disturbed, or else the least disturbed one, with the number of `tries`.

    What a run measured plays no part.
    """
    tries = [run()]
    while tries[-1][STOLEN] > STOLEN_MAX and len(tries) < TRIES_MAX:
        tries.append(run())
    return {**min(tries, key=itemgetter(STOLEN)), "tries": len(tries)}
