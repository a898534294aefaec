"""The parent process of a node, with children that do what the test says."""

import logging
from types import SimpleNamespace
from typing import Any

import pytest

from node.runtime import supervisor
from node.runtime.processes import EXIT_REFUSED
from node.runtime.supervisor import Supervisor

CONTROLLER, BROKER = 101, 102


class Quiet:
    """No signal comes."""

    def wait(self, timeout_s: float) -> int | None:
        return None


@pytest.mark.parametrize("order", [(CONTROLLER, BROKER), (BROKER, CONTROLLER)])
def test_two_roles_that_end_at_once_stop_the_node_with_the_reason(
    order: tuple[int, int], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """Who was reaped must not be signalled: its pid is nobody's by now, or somebody else's."""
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
    assert caplog.messages == [f"node 1 stops: its {first} must not run, for the reason that it gave above"]
