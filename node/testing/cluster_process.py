"""The process that keeps a cluster for somebody else, such as a test: its nodes live as long as who asked for them.

    python -P -m blumfeld.node.testing.cluster_process FOLDER NODES [KEY=VALUE ...]

It forks the nodes, also those that are started again later, so that none takes longer than a fork. It answers with a
line of JSON when the cluster is up, and again for every command, which is a line of JSON on standard input. When its
input ends, as it does whichever way the other process ends, it kills all nodes and removes the folder. The other side
is `node/testing/cluster_handle.py`.
"""

import asyncio
import json
import os
import select
import shutil
import signal
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from cluster.config.properties import parse_assignments
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from cluster.host.rng import SystemRng
from cluster.ids import format_uuid
from node.local.cluster import ClusterError, LocalCluster, LocalNode, create, kill_all
from node.local.free_ports import free_ports
from node.local.up import fork_node, wait_until_served
from node.runtime.processes import describe_exit, fork, prepare_to_fork, reap
from node.runtime.serving import load_roles
from node.testing.network_faults import can_be_cut

#: A command is far shorter, and comes in one piece.
_COMMAND_BYTES_MAX = 4096


def main(arguments: Sequence[str]) -> int:
    """Returns the exit code: 0 when the cluster came up and was kept to the end."""
    folder, nodes, *assignments = arguments
    # Answers go where nothing else is printed.
    answers = os.dup(1)
    os.dup2(2, 1)
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    try:
        return _keep(Path(folder), int(nodes), assignments, answers)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _keep(folder: Path, nodes: int, assignments: Sequence[str], answers: int) -> int:
    parent = os.getppid()
    load_roles()
    # Imported before the fork, together with the roles.
    from node.testing import decisions  # noqa: F401

    prepare_to_fork()
    began = time.monotonic()
    try:
        cluster_id = format_uuid(SystemRng().uuid())
        cluster = create(folder, nodes, free_ports(nodes), cluster_id, parse_assignments(assignments))
    except (ClusterError, ConfigError, OSError) as error:
        _answer(answers, {"error": str(error)})
        return 1
    keeper = _Keeper(cluster, answers)
    try:
        if not keeper.answer(lambda: keeper.start(cluster.nodes, began)):
            return 1
        while command := _next_command(parent):
            keeper.run(command)
        return 0
    finally:
        kill_all(cluster)


class _Keeper:
    def __init__(self, cluster: LocalCluster, answers: int) -> None:
        self._cluster = cluster
        self._answers = answers

    def run(self, command: Mapping[str, Any]) -> None:
        """Do what `command` says, and answer."""
        match command:
            case {"start": int(node_id)}:
                self.answer(lambda: self.start([self._cluster.node(node_id)], time.monotonic()))
            case {"decisions_since_ms": int(since_ms)}:
                self.answer(lambda: self._tell_decisions(since_ms))
            case _:
                _answer(self._answers, {"error": f"unknown command {command}"})

    def answer(self, work: Callable[[], dict[str, Any] | None]) -> bool:
        """Answer with what `work` returns, unless that is None, or with its error; whether there was none."""
        try:
            result = work()
        except (ClusterError, OSError) as error:
            _answer(self._answers, {"error": str(error)})
            return False
        if result is not None:
            _answer(self._answers, result)
        return True

    def start(self, nodes: Sequence[LocalNode], began: float) -> dict[str, Any]:
        """Start nodes that are down, and return when clients can use them. Raises ClusterError."""
        reap()
        for node in nodes:
            if node.pid is not None:
                raise ClusterError(f"node {node.node_id} runs already (pid {node.pid})")
        # They end with this process, however it ends.
        pids = {
            node: fork_node(node, parent_death_signal=signal.SIGKILL, through=partial(can_be_cut, node))
            for node in nodes
        }
        wait_until_served(self._cluster, nodes, lambda node: os.waitpid(pids[node], os.WNOHANG)[0] != 0)
        return {"seconds": round(time.monotonic() - began, 3)}

    def _tell_decisions(self, since_ms: int) -> None:
        """In a process of its own, as none can fork any more that spoke over the network of the nodes."""
        pid = fork("decisions", lambda: self._ask(since_ms), parent_death_signal=signal.SIGKILL)
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        if code:
            raise ClusterError(f"the controllers were not asked: {describe_exit(code)}")

    def _ask(self, since_ms: int) -> int:
        from node.testing.decisions import decisions

        try:
            _answer(self._answers, {"decisions": asyncio.run(decisions(self._cluster, since_ms))})
        except KafkaError as error:
            _answer(self._answers, {"error": str(error)})
        return 0


def _next_command(parent: int) -> dict[str, Any] | None:
    """None when nobody is there any more who could give one."""
    while not select.select([0], [], [], 1.0)[0]:
        # Others may have inherited the other end of the pipe, and live on.
        if os.getppid() != parent:
            return None
    line = os.read(0, _COMMAND_BYTES_MAX)
    return json.loads(line) if line else None


def _answer(answers: int, content: Mapping[str, Any]) -> None:
    """Written whole, also where it is longer than a pipe takes at once."""
    with os.fdopen(os.dup(answers), "w") as file:
        file.write(json.dumps(content) + "\n")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
