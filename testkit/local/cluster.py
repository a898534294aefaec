"""A local cluster in one directory: its files and ports, and starting, signalling and stopping its nodes.

    DIR/cluster.json    cluster_id, bootstrap_servers, schema_registry_url, rest_proxy_url, nodes
    DIR/console/        the lock and the log of the console process
    DIR/registry/       the same for the schema registry
    DIR/rest-proxy/     the same for the REST proxy
    DIR/fault-proxy/    the same for the fault proxy, with --faults
    DIR/ca.pem          the CA certificate, with --tls or --secure
    DIR/store/          the object store, with --tiered
    DIR/node-N/         server.properties, node.log, data/, and with TLS node.pem (key and certificate)

A full log moves to NAME.previous.log. --secure adds client config files; see `secure_clients`.
"""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from cluster.config.node import NodeConfig, node_config
from cluster.config.properties import BrokerProperties, parse_properties, render_properties
from cluster.config.store import URL_KEY
from cluster.config.text import decode_text
from cluster.diagnostics.printable import printable
from cluster.host.steady_clock import steady_s
from cluster.structures.value_class import value_class
from node.runtime import node_lock
from node.runtime.paths import PATH_KEYS, absolute, relative
from tools.local_cluster import shell_path

CLUSTER_FILE = "cluster.json"
HOST = "127.0.0.1"
#: The default client port of the first node.
DEFAULT_PORT = 19092
#: A node's controller port is its client port plus this offset.
CONTROLLER_PORT_OFFSET = 100
NODES_MAX = 99
#: The other processes that a cluster may have. Each is a command, and has a directory of that name.
SERVERS = ("registry", "rest-proxy", "fault-proxy", "console")
#: Timeout for a killed process to exit.
_KILL_TIMEOUT_S = 30.0
#: Pauses and cuts are what a local cluster is for, so they take effect sooner than on servers.
_LEASE = {"broker.session.timeout.ms": "2000"}


class ClusterError(Exception):
    """An operation on a local cluster failed. The message gives the cause and a fix."""


@value_class(frozen=True, slots=True)
class LocalNode:
    """One node of a local cluster."""

    node_id: int
    port: int
    directory: Path

    @property
    def properties_file(self) -> Path:
        return self.directory / "server.properties"

    @property
    def log_file(self) -> Path:
        return self.directory / "node.log"

    @property
    def partition_marker_file(self) -> Path:
        """While this file exists, the node is partitioned from the other nodes."""
        return self.directory / "cut-off"

    @property
    def partitionable_marker_file(self) -> Path:
        """A node that obeys `partition_marker_file` writes its pid to this file."""
        return self.directory / "partitionable"

    @property
    def pause_marker_file(self) -> Path:
        """While the node is paused, this file holds its pid."""
        return self.directory / "paused"

    @property
    def removal_marker_file(self) -> Path:
        """`node remove` creates this file before it stops the node."""
        return self.directory / "removed"

    @property
    def pid(self) -> int | None:
        """The node's pid, which is also its process group id, or None if it is not running."""
        return node_lock.owner(self.directory / "data")

    def log_directories(self) -> list[Path]:
        """Return the directories with the node's data: `data`, unless log.dir or log.dirs names others."""
        config = self.config()
        return [Path(each).resolve() for each in config.properties.list("log.dirs") or [config.log_dir]]

    def hold_lock(self) -> None:
        """Make this process the node's `pid`. A node locks its log directories itself, which need not include `data`.

        Raises NodeRunning.
        """
        data = self.directory / "data"
        if data.resolve() not in self.log_directories():
            data.mkdir(exist_ok=True)
            os.set_inheritable(node_lock.take(data), True)

    def config(self) -> NodeConfig:
        return node_config(BrokerProperties.of(self.settings()))

    def settings(self) -> dict[str, str]:
        """Return the contents of server.properties, with paths made absolute."""
        values = parse_properties(self.properties_file.read_bytes(), str(self.properties_file))
        return absolute(values, self.properties_file)


@value_class(frozen=True, slots=True)
class LocalCluster:
    directory: Path
    cluster_id: str
    nodes: tuple[LocalNode, ...]
    schema_registry_url: str | None = None
    #: With a fault proxy: its HTTP API, and the bootstrap servers that lead through it.
    faults_url: str | None = None
    proxy_servers: str | None = None
    rest_proxy_url: str | None = None
    #: Whether `up` found no directory or an empty one, which `down --purge` may therefore empty.
    owns_directory: bool = False
    #: Whether `up` created the directory, which `down --purge` may therefore delete.
    created_directory: bool = False

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(f"{HOST}:{node.port}" for node in self.nodes)

    def node(self, node_id: int) -> LocalNode:
        for node in self.nodes:
            if node.node_id == node_id:
                return node
        ids = ", ".join(str(node.node_id) for node in self.nodes)
        raise ClusterError(f"there is no node {node_id} in {self.directory}; it has nodes {ids}")

    def server_log_file(self, server: str) -> Path:
        return self.directory / server / f"{server}.log"

    def reloaded(self) -> "LocalCluster":
        """Return the cluster with the nodes that it has now, as another process may have added or removed some."""
        try:
            return load(self.directory)
        except (ClusterError, OSError):
            return self

    def save(self) -> None:
        """Write cluster.json with the current pids."""
        content: dict[str, object] = {
            "cluster_id": self.cluster_id,
            "bootstrap_servers": self.bootstrap_servers,
            "schema_registry_url": self.schema_registry_url,
            "rest_proxy_url": self.rest_proxy_url,
            "nodes": [
                {
                    "id": node.node_id,
                    "pid": node.pid,
                    "host": HOST,
                    "port": node.port,
                    "dir": node.directory.name,
                }
                for node in self.nodes
            ],
        }
        if self.faults_url:
            content |= {"faults_url": self.faults_url, "proxy_servers": self.proxy_servers}
        if self.owns_directory:
            content["owns_directory"] = True
        if self.created_directory:
            content["created_directory"] = True
        temporary = self.directory / f".{CLUSTER_FILE}.{os.getpid()}"
        temporary.write_text(json.dumps(content, indent=2) + "\n")
        temporary.replace(self.directory / CLUSTER_FILE)


def create(directory: Path, nodes: int, port: int, cluster_id: str, settings: Mapping[str, str]) -> LocalCluster:
    """Create the files of a new cluster. Raises ClusterError for an invalid node count or port."""
    if not 1 <= nodes <= NODES_MAX or port + CONTROLLER_PORT_OFFSET + nodes > 65535:
        raise ClusterError(f"a cluster has 1 to {NODES_MAX} nodes, on ports up to 65535")
    cluster = LocalCluster(
        directory,
        cluster_id,
        tuple(LocalNode(i, port + i - 1, directory / f"node-{i}") for i in range(1, nodes + 1)),
    )
    for node in cluster.nodes:
        (node.directory / "data").mkdir(parents=True, exist_ok=True)
        values = _base_properties(cluster, node)
        if "listeners" in settings:
            # The default advertised.listeners only fits the default listeners.
            del values["advertised.listeners"]
        write_properties(node, values | dict(settings))
    cluster.save()
    return cluster


def discard(cluster: LocalCluster) -> None:
    """Undo `create` for a cluster that has not started. A node directory that holds data stays."""
    (cluster.directory / CLUSTER_FILE).unlink()
    for node in cluster.nodes:
        with suppress(OSError):
            (node.directory / "data").rmdir()
            node.properties_file.unlink()
            node.directory.rmdir()
    if cluster.created_directory:
        with suppress(OSError):
            cluster.directory.rmdir()


def load(directory: Path) -> LocalCluster:
    """Load the cluster in `directory`. Raises ClusterError if there is none."""
    path = directory / CLUSTER_FILE
    try:
        content = json.loads(decode_text(path.read_bytes(), str(path)))
        directory = directory.absolute()
        nodes = tuple(
            LocalNode(node["id"], node["port"], directory / f"node-{node['id']}") for node in content["nodes"]
        )
        for node, entry in zip(nodes, content["nodes"], strict=True):
            _migrate_absolute_paths(node, Path(entry["dir"]))
        addresses = map(content.get, ("schema_registry_url", "faults_url", "proxy_servers", "rest_proxy_url"))
        return replace(
            LocalCluster(directory, content["cluster_id"], nodes, *addresses),
            owns_directory=content.get("owns_directory") is True,
            created_directory=content.get("created_directory") is True,
        )
    except FileNotFoundError:
        advice = f"check --dir, or create one with: blumfeld up --dir {shell_path(directory)}"
        raise ClusterError(f"{directory.absolute()} holds no cluster; {advice}") from None
    except (ValueError, KeyError, TypeError) as error:
        raise ClusterError(f"{path} is not a valid cluster file: {error!r}") from None


def reconfigure(cluster: LocalCluster, settings: Mapping[str, str]) -> None:
    """Set keys in every node's server.properties."""
    for node in cluster.nodes:
        reconfigure_node(node, settings)


def reconfigure_node(node: LocalNode, settings: Mapping[str, str]) -> None:
    """Set keys in one node's server.properties. Raises ConfigError for an invalid value."""
    write_properties(node, node.settings() | dict(settings))


def add_missing_leases(nodes: Sequence[LocalNode]) -> None:
    """A node whose file sets no lease would get the default, which is too long for a local cluster."""
    for node in nodes:
        if node.settings().keys().isdisjoint(_LEASE):
            reconfigure_node(node, _LEASE)


def ignored_settings(cluster: LocalCluster) -> list[str]:
    """Return a warning for each key that the nodes ignore, which they only write to their logs."""
    return [printable(each) for each in BrokerProperties.of(cluster.nodes[0].settings()).warnings]


def print_ignored_settings(cluster: LocalCluster) -> None:
    for warning in ignored_settings(cluster):
        print(f"warning: {warning}", file=sys.stderr)


def set_metrics_ports(cluster: LocalCluster, first_port: int) -> None:
    """Number the metrics ports like the nodes. Raises ClusterError if the cluster already uses one of them."""
    ports = [first_port + node.node_id - cluster.nodes[0].node_id for node in cluster.nodes]
    for node in cluster.nodes:
        if node.port in ports or node.port + CONTROLLER_PORT_OFFSET in ports:
            raise ClusterError(f"ports {ports[0]} to {ports[-1]} include one of node {node.node_id}; choose others")
    for node, port in zip(cluster.nodes, ports, strict=True):
        reconfigure_node(node, {"blumfeld.metrics.listener": f"{HOST}:{port}"})


def secure(cluster: LocalCluster) -> None:
    """Enable mutual TLS between the nodes, generating certificates unless they already exist."""
    key_stores = key_stores_of(cluster)
    trust_store = cluster.directory / "ca.pem"
    if not (trust_store.exists() and all(file.exists() for file in key_stores.values())):
        # Imported late because only certificate generation needs this library.
        from testkit.local.certificate_authority import make_certificates

        make_certificates(trust_store, key_stores, HOST)
    for node in cluster.nodes:
        settings = {
            "security.inter.broker.protocol": "SSL",
            "ssl.keystore.location": str(key_stores[node.node_id]),
            "ssl.truststore.location": str(trust_store),
        }
        reconfigure_node(node, settings)


def key_stores_of(cluster: LocalCluster) -> dict[int, Path]:
    return {node.node_id: node.directory / "node.pem" for node in cluster.nodes}


def add_store(cluster: LocalCluster) -> None:
    """Give the nodes a directory as their object store, unless one of them has a store."""
    if not any(node.settings().get(URL_KEY) for node in cluster.nodes):
        store = cluster.directory.absolute() / "store"
        store.mkdir(mode=0o700, exist_ok=True)
        reconfigure(cluster, {URL_KEY: store.as_uri()})


def voter_list(cluster: LocalCluster) -> str:
    """Return the value of controller.quorum.voters."""
    return ",".join(f"{node.node_id}@{HOST}:{node.port + CONTROLLER_PORT_OFFSET}" for node in cluster.nodes)


def _base_properties(cluster: LocalCluster, node: LocalNode) -> dict[str, str]:
    return {
        "node.id": str(node.node_id),
        "process.roles": "controller,broker",
        "blumfeld.cluster.id": cluster.cluster_id,
        "listeners": f"PLAINTEXT://{HOST}:{node.port},CONTROLLER://{HOST}:{node.port + CONTROLLER_PORT_OFFSET}",
        "advertised.listeners": f"PLAINTEXT://{HOST}:{node.port}",
        "controller.quorum.voters": voter_list(cluster),
        "log.dir": str(node.directory / "data"),
        **_LEASE,
    }


def write_properties(node: LocalNode, values: Mapping[str, str]) -> None:
    """Validate and write server.properties. Raises ConfigError for an invalid value."""
    node_config(BrokerProperties.of(values))
    # Write relative paths, so that the cluster's directory can be moved or copied.
    portable = relative(values, node.properties_file, node.directory.parent)
    # The settings may include passwords and keys.
    node.properties_file.touch(0o600)
    node.properties_file.write_text(render_properties(portable), "utf-8")


def _migrate_absolute_paths(node: LocalNode, directory: Path) -> None:
    """Make the absolute paths in a node's file relative. `directory` is the node's directory as it is recorded."""
    if not directory.is_absolute():
        return
    values = parse_properties(node.properties_file.read_bytes(), str(node.properties_file))
    migrated = {
        key: str(node.directory.parent / Path(values[key]).relative_to(directory.parent))
        for key in PATH_KEYS
        if Path(values.get(key, "")).is_relative_to(directory.parent)
    }
    write_properties(node, values | migrated)


# Starting and stopping nodes.


def start_node(node: LocalNode) -> "subprocess.Popen[bytes]":
    """Start a node as a detached process, without waiting until it is ready.

    Raises ClusterError if it is already running.
    """
    if node.pid is not None:
        raise ClusterError(f"node {node.node_id} is already running (pid {node.pid})")
    blumfeld = [sys.executable, "-P", "-m", "blumfeld"]
    with node.log_file.open("ab") as output:
        return subprocess.Popen(
            [*blumfeld, "serve", "--no-environment", "-c", str(node.properties_file)],
            # A variable instead of the flag, because the upgrade test starts released versions in this way too.
            env={**os.environ, "BLUMFELD_PARTITIONABLE": "1"},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )


def signal_node(node: LocalNode, signal_number: signal.Signals, *, whole_group: bool) -> None:
    """Send a signal to a node's parent process or its whole process group. Raises ClusterError if it is not running."""
    pid = node.pid
    if pid is None:
        start = f"blumfeld node start {node.node_id} --dir {shell_path(node.directory.parent)}"
        raise ClusterError(f"node {node.node_id} is not running; start it with: {start}")
    if whole_group:
        os.killpg(pid, signal_number)
    else:
        os.kill(pid, signal_number)


def wait_until_down(node: LocalNode, timeout_s: float) -> bool:
    """Wait for all of a node's processes to exit. Return False on timeout."""
    deadline = steady_s() + timeout_s
    while node.pid is not None:
        if steady_s() > deadline:
            return False
        time.sleep(0.01)
    return True


def stop_all(cluster: LocalCluster, timeout_s: float = 30.0) -> list[int]:
    """Stop all running nodes concurrently and wait. Return the ids of those that timed out and were killed."""
    running = [node for node in cluster.nodes if node.pid is not None]
    for node in running:
        with suppress(ClusterError, ProcessLookupError):
            # A paused node must be resumed before it can handle SIGTERM.
            signal_node(node, signal.SIGCONT, whole_group=True)
            signal_node(node, signal.SIGTERM, whole_group=False)
    deadline = steady_s() + timeout_s
    slow = [node for node in running if not wait_until_down(node, max(0.1, deadline - steady_s()))]
    _kill(slow, _KILL_TIMEOUT_S)
    return [node.node_id for node in slow]


def kill_all(cluster: LocalCluster) -> None:
    """Kill all running nodes with SIGKILL and wait for them to exit."""
    _kill(cluster.nodes, _KILL_TIMEOUT_S)


def _kill(nodes: Sequence[LocalNode], timeout_s: float) -> None:
    for node in nodes:
        with suppress(ClusterError, ProcessLookupError):
            signal_node(node, signal.SIGKILL, whole_group=True)
    for node in nodes:
        wait_until_down(node, timeout_s)
