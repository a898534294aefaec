"""Tests for a node's supervisor process, with fake child processes."""

import logging
from types import SimpleNamespace
from typing import Any

import pytest

from node.runtime import supervisor
from node.runtime.processes import EXIT_REFUSED
from node.runtime.supervisor import Supervisor

CONTROLLER, BROKER = 101, 102


class Quiet:
    """A signal source that never delivers a signal."""

    def wait(self, timeout_s: float) -> int | None:
        return None


@pytest.mark.parametrize("order", [(CONTROLLER, BROKER), (BROKER, CONTROLLER)])
def test_two_roles_exiting_at_once_stop_the_node_and_log_the_reason(
    order: tuple[int, int], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """A reaped child must not be signalled, because its pid may already have been reused."""
    children = iter((CONTROLLER, BROKER))
    ended = list(order)

    def reap() -> list[tuple[int, int]]:
        found = [(pid, EXIT_REFUSED) for pid in ended]
        ended.clear()
        return found

    def kill(pid: int, number: int) -> None:
        raise ProcessLookupError(pid, number)

    monkeypatch.setattr(supervisor, "SignalQueue", Quiet)
    monkeypatch.setattr(supervisor, "fork", lambda *_arguments, **_options: next(children))
    monkeypatch.setattr(supervisor, "reap", reap)
    monkeypatch.setattr("os.kill", kill)
    config: Any = SimpleNamespace(node_id=1, is_controller=True, is_broker=True)
    caplog.set_level(logging.CRITICAL)
    assert Supervisor(config, lambda _: 0, lambda _: 0).run() == 1
    first = "controller" if order[0] == CONTROLLER else "broker"
    assert caplog.messages == [f"node 1 is stopping: its {first} refused to run; see the error above"]
