"""Injects faults into the nodes of a local cluster and undoes them, for commands, the console and tests."""

import signal
from collections.abc import Callable, Mapping
from enum import StrEnum
from pathlib import Path
from typing import Final, NamedTuple

from testkit.local.cluster import ClusterError, LocalCluster, LocalNode, signal_node, wait_until_down

_EXIT_TIMEOUT_S: Final = 60.0


class ProcessState(StrEnum):
    RUNNING = "running"
    STOPPED = "stopped"
    PAUSED = "paused"
    CUT_OFF = "cut off"


def state_of(node: LocalNode) -> ProcessState:
    """Return the state that the functions of this module left the node in."""
    pid = node.pid
    if pid is None:
        return ProcessState.STOPPED
    if _holds_pid(node.pause_marker_file, pid):
        return ProcessState.PAUSED
    return ProcessState.CUT_OFF if node.partition_marker_file.exists() else ProcessState.RUNNING


def kill(node: LocalNode) -> None:
    """Kill all of the node's processes with SIGKILL, and wait until they have exited."""
    signal_node(node, signal.SIGKILL, whole_group=True)
    _wait_for_exit(node)


def stop(node: LocalNode) -> None:
    """Stop the node gracefully, and wait until it has exited."""
    resume(node)
    signal_node(node, signal.SIGTERM, whole_group=False)
    _wait_for_exit(node)


def pause(node: LocalNode) -> None:
    signal_node(node, signal.SIGSTOP, whole_group=True)
    node.pause_marker_file.write_text(str(node.pid))


def is_paused(node: LocalNode) -> bool:
    return (pid := node.pid) is not None and _holds_pid(node.pause_marker_file, pid)


def resume(node: LocalNode) -> None:
    signal_node(node, signal.SIGCONT, whole_group=True)
    node.pause_marker_file.unlink(missing_ok=True)


def cut_off(node: LocalNode) -> None:
    """Partition the node from the other nodes. Clients can still reach it."""
    # Imported late, because `blumfeld.testing` must load on Windows.
    from testkit.local.network_faults import PARTITION_SIGNAL

    pid = node.pid
    if pid is not None and not _holds_pid(node.partitionable_marker_file, pid):
        raise ClusterError(f"node {node.node_id} was started without support for this; stop it and start it again")
    node.partition_marker_file.touch()
    if pid is not None:
        signal_node(node, PARTITION_SIGNAL, whole_group=True)


def rejoin(node: LocalNode) -> None:
    node.partition_marker_file.unlink(missing_ok=True)


def start(cluster: LocalCluster, node: LocalNode) -> None:
    """Start a stopped node, connected to the others, and wait until it is in service."""
    # Imported late because it loads the modules of a whole node.
    from testkit.local.up import start_nodes

    if node.pid is None:
        rejoin(node)
    start_nodes(cluster, [node])


def _holds_pid(file: Path, pid: int) -> bool:
    try:
        return file.read_text() == str(pid)
    except FileNotFoundError:
        return False


def _wait_for_exit(node: LocalNode) -> None:
    if not wait_until_down(node, _EXIT_TIMEOUT_S):
        raise ClusterError(f"node {node.node_id} is still running after {_EXIT_TIMEOUT_S:.0f} s; see {node.log_file}")


class Action(NamedTuple):
    past_tense: str
    run: Callable[[LocalCluster, LocalNode], None]


#: The actions by the names of their `blumfeld node` commands.
ACTIONS: Final[Mapping[str, Action]] = {
    "kill": Action("killed", lambda _, node: kill(node)),
    "stop": Action("stopped", lambda _, node: stop(node)),
    "start": Action("started", start),
    "pause": Action("paused", lambda _, node: pause(node)),
    "resume": Action("resumed", lambda _, node: resume(node)),
    "cut": Action("cut off", lambda _, node: cut_off(node)),
    "rejoin": Action("reconnected", lambda _, node: rejoin(node)),
}


def apply(cluster: LocalCluster, action: str, node_id: int) -> None:
    """Run one of ACTIONS and update cluster.json. Raises ClusterError and OSError."""
    ACTIONS[action].run(cluster, cluster.node(node_id))
    cluster.reloaded().save()
