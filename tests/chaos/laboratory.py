"""A lab: three real nodes, each a controller and a broker, with a network, a disk and a clock of their own.

Owns everything that it makes, and removes it however the test ends: namespaces, mounts, loop devices, processes. Nodes
die with the test's process, even when that is killed. What they wrote about themselves stays below the lab's folder;
after a failure so do the images of their disks.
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
from node.local.cluster import LocalCluster, LocalNode
from node.local.readiness import brokers_seen_by
from tests.chaos.disks import Disk
from tests.chaos.intercept import Intercept, compile_library
from tests.chaos.machine import CommandFailed, NotAllowed, owned_name, require_root, run, sweep
from tests.chaos.network import CLIENTS, Cut, Network, address
from tests.e2e.harness import Cluster, partitions_told_by, wait_for
from tests.e2e.processes import roles

NODES: Final = (1, 2, 3)
CLIENT_PORT: Final = 9092
CONTROLLER_PORT: Final = 9093
#: Between brokers: replication, and sessions with controllers.
NODE_PORT: Final = 9094
CLUSTER_ID: Final = "Y2hhb3MtY2hhb3MtY2hhbw"
#: Several times what a node needs on a busy machine.
READY_S: Final = 60.0
DISK_MIB: Final = 128
#: Errors that end a process, with their traceback: those of disks, and what gRPC says when it is stopped in a call.
_FORESEEN: Final = ("OSError:", "controller.raft.barrier.StorageFailed:", "asyncio.exceptions.CancelledError")


class Lab(Cluster):
    """Use as a context; it begins with all nodes in service. Raises NotAllowed.

    `settings` are keys of every node's server.properties. The clients are in the thread that made the lab.
    """

    def __init__(
        self,
        folder: Path,
        *,
        settings: Mapping[str, str] | None = None,
        disk_mib: int = DISK_MIB,
        intercepted: bool = False,
    ) -> None:
        folder = folder / owned_name("lab")
        nodes = tuple(LocalNode(node, CLIENT_PORT, folder / f"node-{node}") for node in NODES)
        super().__init__(LocalCluster(folder, CLUSTER_ID, nodes))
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
                raise NotAllowed(f"no lab can be made here: {error}") from None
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
        """With a replica on every node."""
        topic = NewTopic(name, num_partitions=partitions, replication_factor=len(NODES), config=dict(configs))
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        admin.create_topics([topic], operation_timeout=10)[name].result(20)

    def seen_by(self, node_id: int, topic: str) -> dict[int, tuple[int, list[int]]]:
        """Partition -> (leader, ISR) as that node tells it; a node that hears nothing may be the last to know."""
        return partitions_told_by(f"{address(node_id)}:{CLIENT_PORT}", topic)

    # Processes.

    def start(self, *node_ids: int) -> None:
        """Start nodes and wait until they are in service, and know of each other."""
        self.launch(*node_ids)
        self.wait_in_service(*node_ids)

    def launch(self, *node_ids: int) -> None:
        """Start nodes and wait for nothing."""
        for node_id in node_ids:
            assert not self.is_running(node_id), f"node {node_id} runs already"
            self._processes[node_id] = self._launch(self.node(node_id))

    def wait_in_service(self, *node_ids: int) -> None:
        """Return when clients can use these nodes; they were launched before."""
        expected = frozenset(node_ids)

        def served() -> bool | None:
            for node_id in node_ids:
                assert self.is_running(node_id), f"node {node_id} ended:\n{self.said(node_id)[-2000:]}"
                if not expected <= brokers_seen_by(address(node_id), CLIENT_PORT, CLUSTER_ID):
                    return None
            return True

        wait_for(served, f"service of {node_ids}", READY_S)

    def kill(self, *node_ids: int) -> None:
        """kill -9 of all their processes, paused ones too; those that do not run stay as they are."""
        for node_id in node_ids:
            if node_id in self._processes:
                self._signal(node_id, signal.SIGKILL)
        for node_id in node_ids:
            if node_id in self._processes:
                self._reap(node_id)

    def stop(self, node_id: int) -> None:
        """The orderly way: its leaderships move first."""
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
        """Return when a node has ended by itself."""
        wait_for(lambda: None if self.is_running(node_id) else True, f"end of node {node_id}", 60)

    def _signal(self, node_id: int, number: signal.Signals) -> None:
        """To all processes of the node, if there are any left."""
        try:
            os.killpg(self._processes[node_id].pid, number)
        except ProcessLookupError:
            pass

    def _reap(self, node_id: int) -> None:
        """Wait until nothing is left of a node that ended."""
        process = self._processes.pop(node_id)
        process.wait(READY_S)

        def gone() -> bool | None:
            try:
                os.killpg(process.pid, 0)
            except ProcessLookupError:
                return True
            return None

        wait_for(gone, f"end of the processes of node {node_id}")

    def limit_files(self, node_id: int, count: int) -> None:
        """Let the node's broker have no more than `count` open files, from now on. Raises NotAllowed."""
        try:
            run("prlimit", "--pid", str(self.broker_pid(node_id)), f"--nofile={count}:{count}")
        except CommandFailed as error:
            raise NotAllowed(f"files cannot be limited here: {error}") from None

    def broker_pid(self, node_id: int) -> int:
        return roles(self._processes[node_id].pid)[f"broker-{node_id}"]

    def said(self, node_id: int) -> str:
        """What the node wrote about itself so far."""
        return self.node(node_id).log_file.read_text(errors="replace")

    # Power.

    def cut_power(self, *node_ids: int) -> None:
        """Of all these nodes at once: nobody hears of their end, and their disks forget what was not synced."""
        for node_id in node_ids:
            self.network.cut(*_cables_of(node_id))
        for node_id in node_ids:
            self._signal(node_id, signal.SIGKILL)
        for node_id in node_ids:
            self.disks[node_id].cut_power()
        for node_id in node_ids:
            self._reap(node_id)
            self.disks[node_id].unmount()

    def restore_power(self, *node_ids: int) -> None:
        """The disks are there again, and the nodes start."""
        for node_id in node_ids:
            self.network.join(*_cables_of(node_id))
            self.disks[node_id].mount()
        self.launch(*node_ids)

    def replace_mount(self, node_id: int) -> None:
        """Unmount and mount the disk of a node that does not run: a read-only one can be written again."""
        assert not self.is_running(node_id)
        self.disks[node_id].unmount()
        self.disks[node_id].mount()

    # Beginnings and ends.

    def _build(self, undo: ExitStack) -> None:
        """Everything but the nodes. Raises CommandFailed."""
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
        """Take back what was done to networks, clocks and disks, wake whom sleeps, and start whom is down."""
        self.network.heal()
        for intercept in self.intercepts.values():
            intercept.jump_clock(0)
            intercept.fail_syncs(0, "")
            intercept.slow_syncs(0)
        for node_id in NODES:
            if self.is_running(node_id):
                self.resume(node_id)
                self.disks[node_id].make_room()
        self.start_what_is_down()

    def start_what_is_down(self) -> None:
        """Each on a disk that is well again."""
        down = [node_id for node_id in NODES if not self.is_running(node_id)]
        for node_id in down:
            self.replace_mount(node_id)
            self.disks[node_id].make_room()
        self.launch(*down)
        if down:
            self.wait_in_service(*down)

    def check_logs(self) -> None:
        """No node met anything that nobody foresaw."""
        for node in self.local.nodes:
            unforeseen = [line for line in _errors(self.said(node.node_id)) if not line.startswith(_FORESEEN)]
            assert not unforeseen, f"{node.log_file}: {unforeseen[:3]}"

    def _end(self) -> None:
        self.kill(*NODES)

    def _launch(self, node: LocalNode) -> "subprocess.Popen[bytes]":
        intercept = self.intercepts.get(node.node_id)
        settings = [f"{key}={value}" for key, value in intercept.environment().items()] if intercept else []
        serve = [sys.executable, "-P", "-m", "node.main", "serve", "-c", str(node.properties_file)]
        # A namespace of the network and no other: a copy of the mounts would keep disks busy that are to go away.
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


def _cables_of(node_id: int) -> list[Cut]:
    """What a node without power does not send."""
    return [Cut(node_id, other) for other in (*NODES, CLIENTS) if other != node_id]


def _errors(said: str) -> Iterator[str]:
    """What stands below each traceback of a log."""
    in_traceback = False
    for line in said.splitlines():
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
        "blumfeld.node.port": str(NODE_PORT),
        "controller.quorum.voters": ",".join(f"{other}@{address(other)}:{CONTROLLER_PORT}" for other in NODES),
        "log.dir": str(node.directory / "data"),
        "default.replication.factor": "3",
        "min.insync.replicas": "2",
        "offsets.topic.replication.factor": "3",
        # A follower that falls silent leaves the ISR while a test still runs.
        "replica.lag.time.max.ms": "4000",
    }
