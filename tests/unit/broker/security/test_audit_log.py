"""The log of what clients may not do: who, from where, what, on what, and never more than can be read."""

import logging

import pytest

from broker.security.audit_log import CLIENT_LINES_MAX, LINES_MAX, SPAN_MS, AuditLog
from cluster.security.acls import AclOperation, AclResourceType
from tests.unit.broker.api.rig import StillClock

READ, TOPIC = AclOperation.READ, AclResourceType.TOPIC


Log = pytest.LogCaptureFixture


@pytest.fixture
def told(caplog: Log) -> Log:
    """Of a logger of its own, which a configuration can send elsewhere."""
    caplog.set_level(logging.INFO, logger="broker.refusals")
    return caplog


def test_a_line_has_who_from_where_what_and_on_what(told: Log) -> None:
    AuditLog(StillClock()).tell("User:alice", "10.0.0.9", READ, TOPIC, "orders")
    assert told.messages == ["refused: principal='User:alice' host='10.0.0.9' operation=READ resource=TOPIC:'orders'"]


def test_names_cannot_make_a_line_say_something_else(told: Log) -> None:
    name = "x\nrefused: principal='User:bob' \x1b[2J\u202e" + "y" * 10_000
    AuditLog(StillClock()).tell("User:al'ice", "10.0.0.9", READ, AclResourceType.GROUP, name)
    (line,) = told.messages
    assert line.isprintable()
    assert len(line) < 1000
    assert 'principal="User:al\'ice" host' in line


def test_a_client_that_asks_again_and_again_is_named_once_in_a_while(told: Log) -> None:
    clock = StillClock()
    refusals = AuditLog(clock)
    for _ in range(1000):
        refusals.tell("User:alice", "10.0.0.9", READ, TOPIC, "orders")
    assert len(told.messages) == 1
    clock.advance(SPAN_MS)
    refusals.tell("User:alice", "10.0.0.9", READ, TOPIC, "orders")
    assert len(told.messages) == 2


def test_one_client_does_not_hide_what_others_are_refused(told: Log) -> None:
    clock = StillClock()
    refusals = AuditLog(clock)
    for number in range(1000):
        refusals.tell("User:alice", "10.0.0.9", READ, TOPIC, f"topic-{number}")
    assert len(told.messages) == CLIENT_LINES_MAX
    refusals.tell("User:bob", "10.0.0.9", READ, TOPIC, "orders")
    assert told.messages[-1].endswith(
        f"resource=TOPIC:'orders' ({1000 - CLIENT_LINES_MAX} other refusals were left out)"
    )
    for number in range(1000):
        refusals.tell(f"User:{number}", "10.0.0.9", READ, TOPIC, "orders")
    assert len(told.messages) == LINES_MAX
