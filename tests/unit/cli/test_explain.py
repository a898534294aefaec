"""Tests of the arguments and the output of `explain`. tests/e2e/nodes/test_monitoring.py runs it on a real cluster."""

from datetime import datetime

import click
import pytest

from cli.explain.arguments import Subject, parse_subject, parse_time
from cli.explain.leaders import leaders_after, leaders_before
from cli.explain.view import format_decisions
from client.admin.history import Decision

NOW = datetime(2026, 3, 2, 12, 0)


def change(partition, previous_leader, leader):
    return Decision(
        offset=1,
        timestamp_ms=0,
        kind="partition",
        text="",
        cause="",
        partition=partition,
        previous_leader=previous_leader,
        leader=leader,
    )


@pytest.mark.parametrize(
    ("words", "subject"),
    [
        ("orders/12", Subject(topic="orders", partition=12)),
        ("node", Subject(topic="node")),
        ("node 2", Subject(node_id=2)),
        ("group a/b", Subject(group_id="a/b")),
    ],
)
def test_subjects_are_parsed(words, subject):
    assert parse_subject(words.split()) == subject


@pytest.mark.parametrize("words", ["orders/", "/0", "orders/-1", "orders/99999999999", "node x", "node ²", "a b c"])
def test_an_invalid_subject_is_a_usage_error(words):
    with pytest.raises(click.UsageError):
        parse_subject(words.split())


@pytest.mark.parametrize(
    ("text", "time"),
    [("9:05", "03-02T09:05"), ("14:02:30.5", "03-01T14:02:30.5"), ("10m", "03-02T11:50"), ("2026-01-01", "01-01")],
)
def test_times_are_parsed_as_past_local_times(text, time):
    assert parse_time(text, NOW) == datetime.fromisoformat(f"2026-{time}").timestamp() * 1000


@pytest.mark.parametrize("text", ["", "25:00", "42", "end", "2027-01-01", "0001-01-01", "9" * 400 + "d"])
def test_an_invalid_or_future_time_is_a_usage_error(text):
    with pytest.raises(click.UsageError):
        parse_time(text, NOW)


def test_past_leaders_follow_from_earlier_or_later_decisions():
    decisions = [change(0, 1, 2), change(0, 2, None), change(2, None, 3)]
    assert leaders_after(decisions) == {0: None, 2: 3}
    assert leaders_before(decisions, {0: None, 1: 2, 2: 3}) == {0: 1, 1: 2}
    recreated = Decision(offset=1, timestamp_ms=0, kind="topic", text="", cause="")
    assert leaders_after([*decisions, recreated]) == leaders_before([recreated], {0: 1}) == {}


def test_a_config_value_cannot_add_lines_or_control_characters():
    decision = Decision(offset=1, timestamp_ms=0, kind="config", text="t: x → a\n\x1b[2J", cause="a client")
    assert format_decisions([decision]).splitlines()[1:] == ["    t: x → a\\n\\x1b[2J"]


def test_a_broker_without_a_history_is_named_as_the_reason(run):
    result = run("explain")
    assert result.exit_code == 1
    assert "UNSUPPORTED_VERSION" in result.stderr
