"""Tests for a node's supervisor process, with fake child processes."""

import signal
from itertools import count

import pytest

from cluster.config.further_brokers import further_brokers
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from node.runtime import supervisor
from node.runtime.directory_locks import DirectoryLocks
from node.runtime.processes import EXIT_DISK_UNUSABLE, EXIT_REFUSED
from node.runtime.supervisor import RESTARTS_PER_MINUTE, Role, Supervisor


@pytest.fixture
def run(monkeypatch, tmp_path):
    """Run a node through events and then SIGTERM. An event is a signal, or the exit codes of children by name."""

    def run(brokers, *events):
        events, pids, running, ended = list(events), count(100), {}, []

        class Signals:
            def wait(self, timeout_s):
                event = {} if ended else events.pop(0) if events else signal.SIGTERM
                if isinstance(event, int):
                    return event
                ended.extend((running.pop(name), code) for name, code in event.items())
                return signal.SIGCHLD

        def kill(pid, number):
            assert pid in running.values(), "the pid of a reaped child may already have been reused"
            ended.append((pid, 0))

        monkeypatch.setattr(supervisor, "SignalQueue", Signals)
        monkeypatch.setattr(supervisor, "fork", lambda name, *_, **__: running.setdefault(name, next(pids)))
        monkeypatch.setattr(supervisor, "reap", lambda: [ended.pop(0) for _ in list(ended)])
        monkeypatch.setattr(supervisor, "sleep", lambda _: None)
        monkeypatch.setattr("os.kill", kill)
        values = {"blumfeld.brokers": str(brokers), "log.dirs": str(tmp_path)}
        node = node_config(BrokerProperties.of(values))
        configs = [node, *(each for each, _ in further_brokers(node, values))]
        roles = [Role("controller", node, int), *(Role("broker", each, int) for each in configs)]
        locks = DirectoryLocks(configs)
        locks.take_all(())
        code = Supervisor(1, roles, {}, locks).run()
        locks.close()
        return code, [f"{each.kind}-{each.config.node_id}" for each in roles if each.is_suspended]

    return run


@pytest.mark.parametrize("order", [("controller", "broker"), ("broker", "controller")])
def test_two_roles_exiting_at_once_stop_the_node_and_log_the_reason(run, order, caplog):
    assert run(1, {f"{kind}-1": EXIT_REFUSED for kind in order}) == (1, [])
    assert caplog.messages[-1] == f"node 1 is stopping: its {order[0]} refused to run; the log has the reason"


@pytest.mark.parametrize("codes", [[EXIT_REFUSED], [EXIT_DISK_UNUSABLE], [70] * (RESTARTS_PER_MINUTE + 1)])
def test_a_broker_that_cannot_run_is_suspended_unless_it_is_the_last(run, codes):
    first, second = ([{name: code} for code in codes] for name in ("broker-1", "broker-1001"))
    assert run(2, *second) == (0, ["broker-1001"])
    assert run(2, *second, *first) == (1, ["broker-1001"])
    assert run(2, *second, {"broker-1001": 0}, *first) == (0, ["broker-1"])


def test_killing_the_process_of_a_suspended_broker_does_not_start_the_broker(run):
    assert run(2, {"broker-1001": EXIT_DISK_UNUSABLE}, {"broker-1001": -9}) == (0, ["broker-1001"])


def test_a_controller_is_suspended_for_its_disk_but_its_refusal_stops_the_node(run):
    assert run(2, {"controller-1": EXIT_DISK_UNUSABLE}) == (0, ["controller-1"])
    assert run(2, {"controller-1": EXIT_REFUSED}) == (1, [])


@pytest.mark.parametrize(("has_terminal", "cause"), [(True, "SIGHUP"), (False, "SIGTERM")])
def test_a_hangup_stops_only_a_node_that_logs_to_a_terminal(run, monkeypatch, caplog, has_terminal, cause):
    caplog.set_level("INFO")
    monkeypatch.setattr("sys.stderr.isatty", lambda: has_terminal)
    run(1, signal.SIGHUP)
    assert caplog.messages[-1] == f"node 1 is stopping: {cause}"
