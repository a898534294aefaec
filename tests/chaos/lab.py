"""A lab: three real nodes, each a controller and a broker with its own network namespace, disk and clock.

The lab removes its namespaces, mounts, loop devices and processes however the test ends. Nodes exit with the test
process, even if it is killed. Their logs stay in the lab's directory, and after a failure so do their disk images.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType
from typing import Final

from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from cluster.config.properties import render_properties
from testkit.local.cluster import LocalCluster, LocalNode
from testkit.local.readiness import brokers_seen_by
from tests.chaos.disks import Disk
from tests.chaos.intercept import Intercept, compile_library
from tests.chaos.machine import CommandFailed, NotAllowed, owned_name, require_root, run, sweep
from tests.chaos.network import CLIENTS, Cut, Network, address
from tests.e2e.harness import Cluster, partitions_at, wait_for
from tests.e2e.processes import roles
from tests.invariants import VIOLATED

NODES: Final = (1, 2, 3)
CLIENT_PORT: Final = 9092
CONTROLLER_PORT: Final = 9093
#: The inter-broker port, for replication and controller sessions.
NODE_PORT: Final = 9094
CLUSTER_ID: Final = "Y2hhb3MtY2hhb3MtY2hhbw"
#: Several times as long as a node needs to start on a busy machine.
READY_S: Final = 60.0
DISK_MIB: Final = 128
#: Exceptions whose tracebacks are expected in the logs: disk errors, and gRPC calls cancelled at shutdown.
_EXPECTED_EXCEPTIONS: Final = (
    "OSError:",
    "controller.raft.barrier.StorageFailed:",
    "asyncio.exceptions.CancelledError",
)


class Lab(Cluster):
    """A context manager that starts all nodes and waits until they are ready. Raises NotAllowed.

    `settings` go into every node's server.properties. Clients must run in the thread that entered the lab, or in
    threads started from it.
    """

    def __init__(
        self,
        directory: Path,
        *,
        settings: Mapping[str, str] | None = None,
        disk_mib: int = DISK_MIB,
        intercepted: bool = False,
    ) -> None:
        directory = directory / owned_name("lab")
        nodes = tuple(LocalNode(node, CLIENT_PORT, directory / f"node-{node}") for node in NODES)
        super().__init__(LocalCluster(directory, CLUSTER_ID, nodes))
        self._settings = dict(settings or {})
        self._intercepted = intercepted
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self._undo = ExitStack()
        self.network = Network(NODES)
        self.disks = {node.node_id: _disk_of(node, disk_mib) for node in nodes}
        self.intercepts: dict[int, Intercept] = {}

    def __enter__(self) -> "Lab":
        require_root()
        with ExitStack() as undo:
            try:
                self._build(undo)
            except CommandFailed as error:
                raise NotAllowed(f"cannot set up the lab here: {error}") from None
            undo.callback(self._end)
            self.start(*NODES)
            self._undo = undo.pop_all()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._undo.close()
        if error is None:
            for disk in self.disks.values():
                disk.remove()

    @property
    def bootstrap(self) -> str:
        return ",".join(f"{address(node.node_id)}:{node.port}" for node in self.local.nodes)

    def make_topic(self, name: str, partitions: int, configs: Mapping[str, str]) -> None:
        """Create a topic with a replica on every node."""
        topic = NewTopic(name, num_partitions=partitions, replication_factor=len(NODES), config=dict(configs))
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        admin.create_topics([topic], operation_timeout=10)[name].result(20)

    def partitions_seen_by(self, node_id: int, topic: str) -> dict[int, tuple[int, list[int]]]:
        """Return partition -> (leader, ISR) from this node's metadata, which is stale if the node is isolated."""
        return partitions_at(address(node_id), CLIENT_PORT, topic)

    # Processes.

    def start(self, *node_ids: int) -> None:
        """Start nodes and wait until they serve clients and list each other."""
        self.launch(*node_ids)
        self.wait_in_service(*node_ids)

    def launch(self, *node_ids: int) -> None:
        """Start nodes without waiting for them."""
        for node_id in node_ids:
            assert not self.is_running(node_id), f"node {node_id} runs already"
            self._processes[node_id] = self._launch(self.node(node_id))

    def wait_in_service(self, *node_ids: int) -> None:
        """Wait until clients can use these nodes, which must be launched already."""
        expected = frozenset(node_ids)

        def served() -> bool | None:
            for node_id in node_ids:
                assert self.is_running(node_id), f"node {node_id} ended:\n{self.log_text(node_id)[-2000:]}"
                if not expected <= brokers_seen_by(address(node_id), CLIENT_PORT, CLUSTER_ID):
                    return None
            return True

        wait_for(served, f"service of {node_ids}", READY_S)

    def kill(self, *node_ids: int) -> None:
        """Send SIGKILL to all processes of these nodes, even paused ones. Stopped nodes are skipped."""
        for node_id in node_ids:
            if node_id in self._processes:
                self._signal(node_id, signal.SIGKILL)
        for node_id in node_ids:
            if node_id in self._processes:
                self._reap(node_id)

    def stop(self, node_id: int) -> None:
        """Stop a node with a controlled shutdown."""
        self._processes[node_id].terminate()
        self.wait_ended(node_id)

    def pause(self, node_id: int) -> None:
        self._signal(node_id, signal.SIGSTOP)

    def resume(self, node_id: int) -> None:
        self._signal(node_id, signal.SIGCONT)

    def is_running(self, node_id: int) -> bool:
        """Whether the node's parent process runs; its children do not outlive it."""
        if node_id in self._processes and self._processes[node_id].poll() is not None:
            self._reap(node_id)
        return node_id in self._processes

    def wait_ended(self, node_id: int) -> None:
        """Wait until a node exits by itself."""
        wait_for(lambda: None if self.is_running(node_id) else True, f"end of node {node_id}", 60)

    def _signal(self, node_id: int, number: signal.Signals) -> None:
        """Signal all remaining processes of the node."""
        try:
            os.killpg(self._processes[node_id].pid, number)
        except ProcessLookupError:
            pass

    def _reap(self, node_id: int) -> None:
        """Wait until all processes of a stopped node are gone."""
        process = self._processes.pop(node_id)
        process.wait(READY_S)

        def gone() -> bool | None:
            try:
                os.killpg(process.pid, 0)
            except ProcessLookupError:
                return True
            return None

        wait_for(gone, f"end of the processes of node {node_id}")

    def edit_file(self, node_id: int, settings: Mapping[str, str]) -> None:
        """Give one node further settings from its next start on."""
        node = self.local.nodes[node_id - 1]
        node.properties_file.write_text(render_properties(_properties(node) | self._settings | dict(settings)))

    def limit_files(self, node_id: int, count: int) -> None:
        """Limit the node's broker to `count` open files, which can be raised again. Raises NotAllowed."""
        try:
            run("prlimit", "--pid", str(self.broker_pid(node_id)), f"--nofile={count}:")
        except CommandFailed as error:
            raise NotAllowed(f"files cannot be limited here: {error}") from None

    def broker_pid(self, node_id: int) -> int:
        return roles(self._processes[node_id].pid)[f"broker-{node_id}"]

    def log_text(self, node_id: int) -> str:
        """Return the node's log so far."""
        return self.node(node_id).log_file.read_text(errors="replace")

    # Power.

    def cut_power(self, *node_ids: int) -> None:
        """Cut the power of these nodes at once: they send no more packets, and their disks lose unsynced data."""
        for node_id in node_ids:
            self.network.cut(*_outgoing_cuts(node_id))
        for node_id in node_ids:
            self._signal(node_id, signal.SIGKILL)
        for node_id in node_ids:
            self.disks[node_id].cut_power()
        for node_id in node_ids:
            self._reap(node_id)
            self.disks[node_id].unmount()

    def restore_power(self, *node_ids: int) -> None:
        """Mount the disks again, reconnect the nodes and start them."""
        for node_id in node_ids:
            self.network.join(*_outgoing_cuts(node_id))
            self.disks[node_id].mount()
        self.launch(*node_ids)

    def replace_mount(self, node_id: int) -> None:
        """Remount the disk of a stopped node, which makes a read-only disk writable again."""
        assert not self.is_running(node_id)
        self.disks[node_id].unmount()
        self.disks[node_id].mount()

    # Setup and teardown.

    def _build(self, undo: ExitStack) -> None:
        """Set up everything except the nodes. Raises CommandFailed."""
        sweep()
        self.local.directory.mkdir(parents=True)
        undo.enter_context(self.network)
        for node in self.local.nodes:
            disk = self.disks[node.node_id]
            node.directory.mkdir()
            undo.callback(disk.unmount)
            disk.make()
            node.properties_file.write_text(render_properties(_properties(node) | self._settings))
        if self._intercepted:
            library = compile_library(self.local.directory)
            for node in self.local.nodes:
                self.intercepts[node.node_id] = Intercept(library, node.directory / "control")

    def heal(self) -> None:
        """Undo all network, clock and disk faults, resume paused nodes and start stopped ones."""
        self.network.heal()
        for intercept in self.intercepts.values():
            intercept.jump_clock(0)
            intercept.fail_syncs(0, "")
            intercept.slow_disk(0)
        for node_id in NODES:
            if self.is_running(node_id):
                self.resume(node_id)
                self.disks[node_id].free_space()
        self.restart_stopped_nodes()

    def restart_stopped_nodes(self) -> None:
        """Repair the disks of the stopped nodes and start them."""
        down = [node_id for node_id in NODES if not self.is_running(node_id)]
        for node_id in down:
            self.replace_mount(node_id)
            self.disks[node_id].free_space()
        self.launch(*down)
        if down:
            self.wait_in_service(*down)

    def check_logs(self) -> None:
        """Assert that no node logged an unexpected exception or a violated invariant."""
        for node in self.local.nodes:
            unexpected = [
                line for line in _errors(self.log_text(node.node_id)) if not line.startswith(_EXPECTED_EXCEPTIONS)
            ]
            assert not unexpected, f"{node.log_file}: {unexpected[:3]}"
            assert VIOLATED not in self.log_text(node.node_id), node.log_file

    def _end(self) -> None:
        self.kill(*NODES)

    def _launch(self, node: LocalNode) -> "subprocess.Popen[bytes]":
        intercept = self.intercepts.get(node.node_id)
        settings = [f"{key}={value}" for key, value in intercept.environment().items()] if intercept else []
        serve = [sys.executable, "-P", "-m", "blumfeld", "serve", "-c", str(node.properties_file)]
        # Enter only the network namespace: a copy of the mount table would keep disks busy when we unmount them.
        inside = self.network.command_inside(node.node_id, "env", *settings, *serve)
        with node.log_file.open("ab") as output:
            return subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *inside],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
                cwd=os.path.dirname(node.directory),
            )


def _outgoing_cuts(node_id: int) -> list[Cut]:
    """Return the cuts that drop all outgoing packets of a node."""
    return [Cut(node_id, other) for other in (*NODES, CLIENTS) if other != node_id]


def _errors(log: str) -> Iterator[str]:
    """Yield the exception line of each traceback in a log."""
    in_traceback = False
    for line in log.splitlines():
        if line.startswith("Traceback"):
            in_traceback = True
        elif in_traceback and not line.startswith(" "):
            in_traceback = False
            yield line


def _disk_of(node: LocalNode, size_mib: int) -> Disk:
    return Disk(node.directory / "disk.img", node.directory / "data", size_mib)


def _properties(node: LocalNode) -> dict[str, str]:
    here = address(node.node_id)
    return {
        "node.id": str(node.node_id),
        "process.roles": "controller,broker",
        "blumfeld.cluster.id": CLUSTER_ID,
        "listeners": f"PLAINTEXT://{here}:{CLIENT_PORT},CONTROLLER://{here}:{CONTROLLER_PORT}",
        "blumfeld.allow.unauthenticated": "true",
        "blumfeld.node.port": str(NODE_PORT),
        "controller.quorum.voters": ",".join(f"{other}@{address(other)}:{CONTROLLER_PORT}" for other in NODES),
        "log.dir": str(node.directory / "data"),
        "offsets.topic.replication.factor": "3",
        "broker.session.timeout.ms": "2000",
        # Short enough that a stalled follower leaves the ISR during a test.
        "replica.lag.time.max.ms": "4000",
    }
