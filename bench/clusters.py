"""Starts, kills and monitors the three-node clusters that are compared, through one interface."""

import json
import os
import signal
import socket
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Protocol

import toolchain
import usage
from confluent_kafka.admin import AdminClient
from local import BLUMFELD, LocalCluster, local_cluster
from results import IN_MEMORY

from testkit.local.certificate_authority import make_certificates

#: The value of `log.flush.interval.messages` with which writes are acknowledged from the page cache.
NEVER_FLUSH = str(2**63 - 1)
NODES = (1, 2, 3)
_PORTS = range(22092, 30_000, 10)
#: The offset of the controller ports from the broker ports, in both clusters.
_CONTROLLER_PORT_OFFSET = 100
#: Fixed, because a random id may begin with "-", which Apache Kafka's tools parse as an option.
_CLUSTER_ID = "Ymx1bWZlbGQtYmVuY2gtMQ"
_START_S = 90.0

#: The JVM options of Kafka's own start scripts. Also, compiler threads never end, so that all their time is counted.
_JAVA = (
    "java", "-server", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true",
    "-XX:-UseDynamicNumberOfCompilerThreads",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{toolchain.KAFKA}/*",
)  # fmt: skip


class Reachable(Protocol):
    """What a client needs to connect."""

    @property
    def bootstrap(self) -> str: ...

    @property
    def authority(self) -> Path | None:
        """The CA certificate that clients trust; None for a cluster without TLS."""
        ...


class Cluster(Reachable, Protocol):
    """Three nodes, each a controller and a broker. A node's process group has the id of its first process."""

    @property
    def name(self) -> str: ...

    @property
    def folder(self) -> Path: ...

    @property
    def formatting_s(self) -> float:
        """The time spent formatting storage before the first node was started."""
        ...

    def process_groups(self) -> dict[int, int]:
        """The process group of each node."""
        ...

    def start_again(self, node: int) -> None:
        """Restart a killed node with its existing data."""
        ...


class Blumfeld:
    """Three nodes as `blumfeld up` starts them."""

    name = "Blumfeld"
    authority = None
    formatting_s = 0.0

    def __init__(self, local: LocalCluster, command: Sequence[str]) -> None:
        self._command = command
        self.bootstrap = local.bootstrap
        self.folder = Path(local.folder)

    def process_groups(self) -> dict[int, int]:
        nodes = json.loads((self.folder / "cluster.json").read_text())["nodes"]
        return {node["id"]: node["pid"] for node in nodes}

    def start_again(self, node: int) -> None:
        command = [*self._command, "node", "start", str(node), "--dir", str(self.folder)]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=_START_S)


class Servers(ABC):
    """Three combined nodes, each started from a minimal server.properties.

    With `tls`, all connections are encrypted: client, inter-broker and controller. Clients need no certificate.
    """

    name: str

    def __init__(self, directory: Path, port: int, settings: Mapping[str, str], *, tls: bool) -> None:
        self.folder = directory
        self._more_settings = settings
        self.authority = directory / "ca.pem" if tls else None
        self._port = port
        self._nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.formatting_s = 0.0
        self.bootstrap = ",".join(f"127.0.0.1:{port + node - 1}" for node in NODES)

    def start(self) -> None:
        """Start all nodes on new storage. Returns when their ports are open."""
        started = time.monotonic()
        if self.authority is not None:
            make_certificates(self.authority, {node: self._key_store(node) for node in NODES}, "127.0.0.1")
        for node in NODES:
            self._properties(node).write_text("".join(f"{key}={value}\n" for key, value in self._settings(node)))
        self._format()
        self.formatting_s = time.monotonic() - started
        for node in NODES:
            self.start_again(node)
        deadline = time.monotonic() + _START_S
        for node in NODES:
            _wait_for_port(self._port + node - 1, deadline)

    def process_groups(self) -> dict[int, int]:
        return {node: process.pid for node, process in self._nodes.items()}

    def start_again(self, node: int) -> None:
        with (self.folder / f"node-{node}.log").open("ab") as log:
            command = [*self._command(), str(self._properties(node))]
            self._nodes[node] = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    def stop(self) -> None:
        for process in self._nodes.values():
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        for process in self._nodes.values():
            process.wait()

    @abstractmethod
    def _format(self) -> None:
        """Format the storage of all nodes."""

    @abstractmethod
    def _command(self) -> tuple[str, ...]:
        """Return the command that runs a node, without the path of its properties file."""

    def _properties(self, node: int) -> Path:
        return self.folder / f"node-{node}.properties"

    def _key_store(self, node: int) -> Path:
        return self.folder / f"node-{node}.pem"

    def _settings(self, node: int) -> Iterator[tuple[str, str]]:
        broker, controller = f"127.0.0.1:{self._port + node - 1}", self._port + _CONTROLLER_PORT_OFFSET
        protocol = "PLAINTEXT" if self.authority is None else "SSL"
        yield "process.roles", "broker,controller"
        yield "node.id", str(node)
        yield "controller.quorum.voters", ",".join(f"{each}@127.0.0.1:{controller + each - 1}" for each in NODES)
        yield "controller.listener.names", "CONTROLLER"
        yield "listeners", f"{protocol}://{broker},CONTROLLER://127.0.0.1:{controller + node - 1}"
        yield "advertised.listeners", f"{protocol}://{broker}"
        yield "listener.security.protocol.map", f"{protocol}:{protocol},CONTROLLER:{protocol}"
        yield "log.dirs", str(self.folder / f"node-{node}")
        yield "group.initial.rebalance.delay.ms", "0"
        yield from self._more_settings.items()
        if self.authority is not None:
            yield "security.inter.broker.protocol", "SSL"
            yield "ssl.keystore.type", "PEM"
            yield "ssl.keystore.location", str(self._key_store(node))
            yield "ssl.truststore.type", "PEM"
            yield "ssl.truststore.location", str(self.authority)


class BlumfeldServers(Servers):
    name = Blumfeld.name
    blumfeld: Sequence[str] = BLUMFELD

    def _format(self) -> None:
        """A node formats its storage at its first start."""

    def _command(self) -> tuple[str, ...]:
        return (*self.blumfeld, "serve")


def servers_of(command: Sequence[str]) -> type[Servers]:
    """Return the servers of another installed release."""

    class OtherRelease(BlumfeldServers):
        blumfeld = command

    return OtherRelease


class Kafka(Servers):
    name = "Apache Kafka"

    def _format(self) -> None:
        formatting = [
            subprocess.Popen(
                [*_JAVA, "kafka.tools.StorageTool", "format", "-t", _CLUSTER_ID, "-c", str(self._properties(node))],
                stdout=subprocess.DEVNULL,
            )
            for node in NODES
        ]
        try:
            codes = [process.wait(_START_S) for process in formatting]
            if any(codes):
                raise RuntimeError("Apache Kafka's storage could not be formatted")
        finally:
            for process in formatting:
                process.kill()

    def _command(self) -> tuple[str, ...]:
        # A killed JVM leaves its unpacked native libraries behind, so keep them in our directory.
        return (*_JAVA, f"-Djava.io.tmpdir={self.folder}", "kafka.Kafka")


class InMemory:
    """Three brokers in one process, which keep batches in memory and replicate nothing."""

    name = IN_MEMORY
    authority = None
    formatting_s = 0.0

    def __init__(self, directory: Path, ports: Sequence[int], pid: int) -> None:
        self.folder = directory
        self.bootstrap = ",".join(f"127.0.0.1:{port}" for port in ports)
        self._pid = pid

    def process_groups(self) -> dict[int, int]:
        return dict.fromkeys(NODES, self._pid)

    def start_again(self, node: int) -> None:
        raise RuntimeError(f"node {node} has no data to start with")


def _free_ports() -> int:
    """Return the first of a cluster's broker ports."""
    for first in _PORTS:
        if not any(_is_taken(first + role + node - 1) for role in (0, _CONTROLLER_PORT_OFFSET) for node in NODES):
            return first
    raise RuntimeError("no ports are free")


def _is_taken(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return True
    return False


def _wait_for_port(port: int, deadline: float) -> None:
    while True:
        try:
            socket.create_connection(("127.0.0.1", port), 0.5).close()
            return
        except OSError:
            if time.monotonic() > deadline:
                raise RuntimeError(f"nobody listens on port {port} after {_START_S:.0f} s") from None
            time.sleep(0.02)


@contextmanager
def blumfeld(command: Sequence[str] = BLUMFELD) -> Iterator[Cluster]:
    with local_cluster(_free_ports(), command=command) as local:
        yield Blumfeld(local, command)


@contextmanager
def servers(kind: type[Servers], *, tls: bool = False, settings: Mapping[str, str] | None = None) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as directory:
        cluster = kind(Path(directory), _free_ports(), settings or {}, tls=tls)
        try:
            cluster.start()
            yield cluster
        finally:
            cluster.stop()


@contextmanager
def in_memory() -> Iterator[Cluster]:
    first = _free_ports()
    ports = range(first, first + len(NODES))
    command = [str(toolchain.IN_MEMORY), *map(str, ports)]
    with tempfile.TemporaryDirectory() as directory, subprocess.Popen(command, start_new_session=True) as process:
        try:
            _wait_for_port(ports[-1], time.monotonic() + _START_S)
            yield InMemory(Path(directory), ports, process.pid)
        finally:
            process.kill()


Opener = Callable[[], AbstractContextManager[Cluster]]

#: Cluster name -> a function that starts it on free ports.
OPENERS: Mapping[str, Opener] = {Blumfeld.name: blumfeld, Kafka.name: partial(servers, Kafka)}


def security(cluster: Cluster) -> dict[str, str]:
    """Return the security config that librdkafka needs to connect."""
    return {} if cluster.authority is None else {"security.protocol": "ssl", "ssl.ca.location": str(cluster.authority)}


def pids(cluster: Cluster) -> tuple[int, ...]:
    return usage.processes_of(cluster.process_groups().values())


def kill(cluster: Cluster, node: int) -> None:
    """Send SIGKILL to all processes of a node."""
    os.killpg(cluster.process_groups()[node], signal.SIGKILL)


def wait_in_sync(cluster: Cluster, topic: str | None = None, timeout_s: float = 60.0) -> None:
    """Wait until all nodes are up and all replicas (or those of `topic`) have stayed in sync for a while."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0, **security(cluster)})
    deadline = time.monotonic() + timeout_s
    consecutive_passes = 0
    while consecutive_passes < 3:
        if time.monotonic() > deadline:
            raise RuntimeError(f"{cluster.name}: not all replicas were in sync within {timeout_s:.0f} s")
        consecutive_passes = consecutive_passes + 1 if _all_in_sync(admin, topic) else 0
        time.sleep(0.1)


def _all_in_sync(admin: AdminClient, topic: str | None) -> bool:
    try:
        metadata = admin.list_topics(topic, timeout=2) if topic else admin.list_topics(timeout=2)
    except Exception:
        return False
    partitions = [partition for each in metadata.topics.values() for partition in each.partitions.values()]
    return (
        len(metadata.brokers) == len(NODES)
        and (topic is None or bool(partitions))
        and all(len(partition.isrs) == len(partition.replicas) and partition.leader >= 0 for partition in partitions)
    )


def discard(cluster: Cluster, topic: str, timeout_s: float = 60.0) -> None:
    """Discard a deleted topic's data. Nodes keep its files for a while, during which they would be written to disk."""
    wait_until(
        lambda: all(directory.name.endswith("-delete") for directory in _folders_of(cluster.folder, topic)),
        f"{cluster.name}: {topic} was not deleted",
        timeout_s,
        interval_s=0.05,
    )
    for records in segment_files(cluster, topic):
        with suppress(FileNotFoundError):
            os.truncate(records, 0)


def wait_for_removals(cluster: Cluster, timeout_s: float = 120.0) -> None:
    """Wait until the nodes have removed the directories of all deleted topics, which would slow the next run down."""
    wait_until(
        lambda: not any(directory.name.endswith("-delete") for directory in _folders_of(cluster.folder, "*")),
        f"{cluster.name}: deleted topics were not removed",
        timeout_s,
        interval_s=0.25,
    )


def wait_until(is_done: Callable[[], bool], failure: str, timeout_s: float, *, interval_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    while not is_done():
        if time.monotonic() > deadline:
            raise RuntimeError(f"{failure} within {timeout_s:.0f} s")
        time.sleep(interval_s)


def segment_files(cluster: Cluster, topic: str) -> Iterator[Path]:
    """Yield the files that hold the records of `topic`, on all nodes."""
    for directory in _folders_of(cluster.folder, topic):
        with suppress(FileNotFoundError):
            yield from directory.glob("*.log")


def size_mb(cluster: Cluster, topic: str) -> float:
    """Return the mean size of the topic's records on a node."""
    size_bytes = 0
    for path in segment_files(cluster, topic):
        with suppress(FileNotFoundError):
            size_bytes += path.stat().st_size
    return size_bytes / 1e6 / len(NODES)


def _folders_of(directory: Path, topic: str) -> Iterator[Path]:
    yield from directory.glob(f"node-*/{topic}-*")
    yield from directory.glob(f"node-*/data/{topic}-*")
