"""The audit log of denied requests: its fields, escaping and rate limits."""

import logging

import pytest

from broker.security.audit_log import CLIENT_LINES_MAX, INTERVAL_MS, LINES_MAX, AuditLog
from cluster.security.acls import AclOperation, AclResourceType
from tests.fakes.clocks import ManualClock

READ, TOPIC = AclOperation.READ, AclResourceType.TOPIC


Log = pytest.LogCaptureFixture


@pytest.fixture
def audit_lines(caplog: Log) -> Log:
    """Capture the audit logger. It is a separate logger, so that operators can route it elsewhere."""
    caplog.set_level(logging.INFO, logger="broker.refusals")
    return caplog


def test_a_line_has_principal_host_operation_and_resource(audit_lines: Log) -> None:
    AuditLog(ManualClock()).log_denial("User:alice", "10.0.0.9", READ, TOPIC, "orders")
    assert audit_lines.messages == [
        "refused: principal='User:alice' host='10.0.0.9' operation=READ resource=TOPIC:'orders'"
    ]


def test_names_are_escaped_and_cannot_forge_a_line(audit_lines: Log) -> None:
    name = "x\nrefused: principal='User:bob' \x1b[2J\u202e" + "y" * 10_000
    AuditLog(ManualClock()).log_denial("User:al'ice", "10.0.0.9", READ, AclResourceType.GROUP, name)
    (line,) = audit_lines.messages
    assert line.isprintable()
    assert len(line) < 1000
    assert 'principal="User:al\'ice" host' in line


def test_repeated_denials_are_logged_once_per_interval(audit_lines: Log) -> None:
    clock = ManualClock()
    refusals = AuditLog(clock)
    for _ in range(1000):
        refusals.log_denial("User:alice", "10.0.0.9", READ, TOPIC, "orders")
    assert len(audit_lines.messages) == 1
    clock.advance(INTERVAL_MS)
    refusals.log_denial("User:alice", "10.0.0.9", READ, TOPIC, "orders")
    assert len(audit_lines.messages) == 2


def test_one_client_cannot_suppress_the_denials_of_others(audit_lines: Log) -> None:
    clock = ManualClock()
    refusals = AuditLog(clock)
    for number in range(1000):
        refusals.log_denial("User:alice", "10.0.0.9", READ, TOPIC, f"topic-{number}")
    assert len(audit_lines.messages) == CLIENT_LINES_MAX
    refusals.log_denial("User:bob", "10.0.0.9", READ, TOPIC, "orders")
    assert audit_lines.messages[-1].endswith(
        f"resource=TOPIC:'orders' ({1000 - CLIENT_LINES_MAX} other refusals were left out)"
    )
    for number in range(1000):
        refusals.log_denial(f"User:{number}", "10.0.0.9", READ, TOPIC, "orders")
    assert len(audit_lines.messages) == LINES_MAX
