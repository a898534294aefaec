"""Tests for finding the reason in a node's log when the node does not become ready."""

from datetime import datetime, timedelta
from pathlib import Path

from cluster.diagnostics.outage import describe_outage
from cluster.ids import Endpoint
from testkit.local.readiness import latest_problem_in_log

VOTERS = {number: Endpoint("127.0.0.1", 19191 + number) for number in (1, 2, 3)}


def line(level: str, text: str, ago_s: float = 1) -> str:
    when = datetime.now() - timedelta(seconds=ago_s)
    return f"{when:%Y-%m-%dT%H:%M:%S}.123 {level:8} controller-1 controller.raft.quorum: {text}\n"


def test_a_missing_majority_takes_precedence_over_later_problems(tmp_path: Path) -> None:
    outage = describe_outage(VOTERS, {2: "refused", 3: "refused"}, 18_000)
    log = tmp_path / "node.log"
    log.write_text(
        line("WARNING", f"raft: {outage}") + line("WARNING", "not registered yet") + line("INFO", "election") + "junk\n"
    )
    found = latest_problem_in_log(log, 30)
    assert found == outage
    assert "2 of 3 must run" in outage
    assert "2@127.0.0.1:19193 (refused)" in outage


def test_the_latest_recent_problem_is_reported_and_old_ones_are_ignored(tmp_path: Path) -> None:
    log = tmp_path / "node.log"
    log.write_text(line("ERROR", "long ago", ago_s=3600) + line("INFO", "all is well"))
    assert latest_problem_in_log(log, 30) is None
    with log.open("a") as file:
        file.write(line("ERROR", "the disk is slow") + line("WARNING", "the disk is full"))
    assert latest_problem_in_log(log, 30) == "the disk is full"
    assert latest_problem_in_log(tmp_path / "absent.log", 30) is None
