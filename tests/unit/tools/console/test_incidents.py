"""An incident's sentence says what the test load measured, and calls the rest unknown."""

from dataclasses import replace

import pytest

from tools.console.incidents import describe_incidents
from tools.monitor.timeline import Incident

KILL = Incident(time_ms=50_000, node_id=1, cause="you killed node 1", successors=(2, 3), moved=4, leaderless=1)
RUN = {"state": "running", "began_ms": 0, "ended_ms": 60_000, "stalls": [], "lost": 0, "report": None, "error": None}
STALLS = [[0, 10_000, 900], [0, 49_900, 330], [1, 49_900, 200]]


@pytest.mark.parametrize("load", [{"state": "off"}, RUN | {"began_ms": 55_000}, RUN | {"ended_ms": 40_000}])
def test_without_a_test_load_at_that_time_the_pause_and_the_loss_are_unknown(load):
    assert describe_incidents([KILL], [load])[0] == (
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
    assert describe_incidents([KILL], [RUN | changes])[0].endswith(ending)


def test_a_loss_is_shown_once_and_a_later_run_keeps_it():
    lossy = RUN | {"state": "done", "lost": 7, "report": {"lost": 7}}
    later = RUN | {"began_ms": 70_000, "ended_ms": 90_000}
    incidents = [replace(KILL, time_ms=time_ms) for time_ms in (20_000, 50_000, 80_000)]
    assert [each.rpartition("; ")[2] for each in describe_incidents(incidents, [lossy, later])] == [
        "the run's last incident shows what it lost.",
        "its run lost 7 acknowledged records in its 2 incidents together.",
        "it has found no loss so far.",
    ]
