"""An incident's sentence says what the test load measured, and calls the rest unknown."""

import pytest

from tools.console.incidents import describe_incident
from tools.monitor.timeline import Incident

KILL = Incident(time_ms=50_000, node_id=1, cause="you killed node 1", successors=(2, 3), moved=4, leaderless=1)
RUN = {"state": "running", "began_ms": 0, "ended_ms": 60_000, "stalls": [], "lost": 0, "report": None, "error": None}
STALLS = [[0, 10_000, 900], [0, 49_900, 330], [1, 49_900, 200]]


@pytest.mark.parametrize("load", [{"state": "off"}, RUN | {"began_ms": 55_000}, RUN | {"ended_ms": 40_000}])
def test_without_a_test_load_at_that_time_the_pause_and_the_loss_are_unknown(load):
    assert describe_incident(KILL, load) == (
        "you killed node 1; nodes 2 and 3 took over 4 partitions, and 1 partition had no leader afterwards; "
        "how long writes paused and what was lost is unknown without the test load."
    )


@pytest.mark.parametrize(
    ("changes", "ending"),
    [
        ({"stalls": STALLS}, "paused for 330 ms; it has found no loss so far."),
        ({"stalls": STALLS, "report": {"lost": 0}}, "paused for 330 ms; it lost nothing."),
        ({"stalls": [[0, 49_000, 11_000]]}, "paused for at least 11,000 ms; it has found no loss so far."),
        ({"ended_ms": 50_500}, "paused is unknown so far; it has found no loss so far."),
        ({"lost": 7, "report": {"lost": 7}}, "less than 250 ms; its run lost 7 acknowledged records."),
        ({"error": "no verdict"}, "whether it lost records is unknown."),
    ],
)
def test_the_pause_and_the_loss_are_those_of_the_test_load(changes, ending):
    assert describe_incident(KILL, RUN | changes).endswith(ending)
