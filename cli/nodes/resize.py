"""Adds nodes to a running local cluster and removes them. An interrupted command can be run again to finish."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import count
from pathlib import Path

from cli import failures
from cli.cluster import moves
from cli.options import Target
from cli.quorum.run import describe_size
from cli.terminal import echo
from client.admin.admin import Admin
from client.admin.quorum import is_outage
from cluster.config.quorum import VOTERS
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint
from cluster.metadata.features import KRAFT_VERSION, VOTERS_ARE_FIXED
from node.runtime.serving import check_port
from testkit.local import faults
from testkit.local.cluster import (
    CONTROLLER_PORT_OFFSET,
    HOST,
    NODES_MAX,
    ClusterError,
    LocalCluster,
    LocalNode,
    reconfigure,
    voter_list,
    write_properties,
)
from testkit.local.faults import ProcessState
from testkit.local.secure_clients import client_settings, has_secure_clients, rewrite_client_files
from testkit.temporary.listeners import MUTUAL_TLS_PORT_OFFSET
from tools.local_cluster import shell_path

_TIMEOUT_MS = 60_000
_ELECTION_TIMEOUT_MS = 15_000
_ADDRESS_KEYS = (
    "listeners",
    "advertised.listeners",
    "blumfeld.metrics.listener",
    "blumfeld.registry.listener",
    "blumfeld.rest.listener",
)


def add_node(cluster: LocalCluster, node_id: int | None) -> int:
    """Create and start a node, make it a voter, and return its id. Raises ClusterError and OSError."""
    failures.run(_check_voters_can_change(cluster))
    if node_id is None:
        node_id = next(each for each in count(cluster.nodes[-1].node_id + 1) if not _directory(cluster, each).exists())
    if all(node.node_id != node_id for node in cluster.nodes):
        failures.run(_check_majority(cluster))
        cluster = _create_node(cluster, node_id)
    node = cluster.node(node_id)
    node.removal_marker_file.unlink(missing_ok=True)
    with _advice_if_unfinished(cluster, node_id):
        if node.pid is None:
            faults.apply(cluster, "start", node_id)
        echo(f"node {node_id} is up at {HOST}:{node.port}")
        failures.run(_change_voter(cluster, node_id, is_addition=True))
        _save(cluster.reloaded())
    return node_id


def remove_node(cluster: LocalCluster, node_id: int, *, throttle: int, reduce_replicas: bool) -> LocalNode:
    """Move a node's replicas and its vote away, stop it, and return it. Its directory stays. Raises ClusterError."""
    node = cluster.node(node_id)
    rest = _without(cluster, node)
    if not rest.nodes:
        raise ClusterError(
            f"node {node_id} is the only node; stop it with: blumfeld down --dir {shell_path(cluster.directory)}"
        )
    failures.run(_check_voters_can_change(cluster))

    async def retire() -> None:
        await _change_voter(cluster, node_id, is_addition=False)
        node.removal_marker_file.touch()
        if node.pid is not None:
            faults.stop(node)

    target = _target(rest)
    failures.run(moves.remove(target, node_id, throttle=throttle, reduce_replicas=reduce_replicas, retire=retire))
    _save(_without(cluster.reloaded(), node))
    return node


def _without(cluster: LocalCluster, node: LocalNode) -> LocalCluster:
    return replace(cluster, nodes=tuple(each for each in cluster.nodes if each.node_id != node.node_id))


@contextmanager
def _advice_if_unfinished(cluster: LocalCluster, node_id: int) -> Iterator[None]:
    try:
        yield
    except BaseException:
        echo(
            f"node {node_id} exists; to finish: blumfeld node add {node_id} --dir {shell_path(cluster.directory)}",
            err=True,
        )
        raise


def _directory(cluster: LocalCluster, node_id: int) -> Path:
    return cluster.directory / f"node-{node_id}"


def _create_node(cluster: LocalCluster, node_id: int) -> LocalCluster:
    """Write the files of a node that is configured like the first one, and return the cluster with it."""
    first = cluster.nodes[0]
    shift = node_id - first.node_id
    node = LocalNode(node_id, first.port + shift, _directory(cluster, node_id))
    if not 1 <= node_id <= NODES_MAX or not 0 < node.port <= 65535 - CONTROLLER_PORT_OFFSET:
        raise ClusterError(f"a node has an id from 1 to {NODES_MAX}, and ports up to 65535; choose another id")
    if (node.directory / "data").exists():
        raise ClusterError(f"{node.directory} holds a removed node; delete that directory, or choose another id")
    grown = replace(cluster, nodes=tuple(sorted((*cluster.nodes, node), key=lambda each: each.node_id)))
    values = first.settings() | {
        "node.id": str(node_id),
        "log.dir": str(node.directory / "data"),
        VOTERS: voter_list(grown),
    }
    config = first.config()
    ports = [
        first.port,
        first.port + CONTROLLER_PORT_OFFSET,
        *(bind.port for bind in (config.metrics_bind, config.registry_bind, config.rest_proxy_bind) if bind),
    ]
    client_ports = [each.bind.port for each in config.listeners]
    if client_ports not in ([first.port], [first.port, first.port + MUTUAL_TLS_PORT_OFFSET]):
        raise ClusterError("this cluster has listeners of its own; start further nodes with: blumfeld serve")
    for port in (*ports, *client_ports[1:]):
        check_port(f"node {node_id}", Endpoint(HOST, port + shift))
    for key in values.keys() & _ADDRESS_KEYS:
        addresses = (text.rpartition(":") for text in values[key].split(",") if text)
        values[key] = ",".join(f"{start}:{int(port) + shift}" for start, _, port in addresses)
    node.directory.mkdir(exist_ok=True)
    if (first.directory / "node.pem").exists():
        # Imported late because only certificate generation needs this library.
        from testkit.local.certificate_authority import make_certificates

        key_store = node.directory / "node.pem"
        make_certificates(cluster.directory / "ca.pem", {node_id: key_store}, HOST, keep_trusted=True)
        values["ssl.keystore.location"] = str(key_store)
        echo(f"{cluster.directory / 'ca.pem'} has a further authority; copy it again to clients that keep a copy")
    node.properties_file.touch(mode=first.properties_file.stat().st_mode & 0o777)
    write_properties(node, values)
    (node.directory / "data").mkdir()
    _save_addresses(grown)
    return grown


def _save(cluster: LocalCluster) -> None:
    """Write the cluster's present nodes to all of its files."""
    reconfigure(cluster, {VOTERS: voter_list(cluster)})
    _save_addresses(cluster)


def _save_addresses(cluster: LocalCluster) -> None:
    """Write the files from which commands and clients learn the nodes' addresses."""
    cluster.save()
    if has_secure_clients(cluster.directory):
        rewrite_client_files(cluster)


def _target(cluster: LocalCluster) -> Target:
    return Target(
        bootstrap_servers=cluster.bootstrap_servers,
        timeout_ms=_TIMEOUT_MS,
        settings={},
        file_settings=client_settings(cluster.directory) or {},
    )


async def _check_voters_can_change(cluster: LocalCluster) -> None:
    if all(node.pid is None for node in cluster.nodes):
        raise ClusterError(
            f"no node is running; start them: blumfeld up --dir {shell_path(cluster.directory)} --detach"
        )
    if all(faults.state_of(node) in (ProcessState.STOPPED, ProcessState.PAUSED) for node in cluster.nodes):
        raise _no_majority(cluster)
    async with Admin(_target(cluster).config()) as admin:
        if not any(each.name == KRAFT_VERSION and each.level for each in await admin.describe_features()):
            raise ClusterError(VOTERS_ARE_FIXED)


async def _check_majority(cluster: LocalCluster) -> None:
    """Raise ClusterError unless a majority of the voters runs, as a new node could not start."""
    down = {node.node_id for node in cluster.nodes if faults.state_of(node) is not ProcessState.RUNNING}
    async with Admin(_target(cluster).config()) as admin:
        try:
            # A leader that has just lost its majority still responds.
            voters = {each.node_id for each in (await admin.describe_quorum(timeout_ms=_ELECTION_TIMEOUT_MS)).voters}
            if len(voters - down) > len(voters) // 2:
                return
        except KafkaError as error:
            if not is_outage(error):
                raise
    raise _no_majority(cluster)


def _no_majority(cluster: LocalCluster) -> ClusterError:
    states = ", ".join(f"node {node.node_id} is {faults.state_of(node)}" for node in cluster.nodes)
    return ClusterError(
        f"a majority of the controllers must run and reach each other, but {states}; "
        f"start, resume or rejoin a node, as in: blumfeld node start ID --dir {shell_path(cluster.directory)}"
    )


async def _change_voter(cluster: LocalCluster, node_id: int, *, is_addition: bool) -> None:
    async with Admin(_target(cluster).config()) as admin:
        try:
            await (admin.add_voter if is_addition else admin.remove_voter)(node_id)
        except KafkaError as error:
            if error.code not in (ErrorCode.DUPLICATE_VOTER, ErrorCode.VOTER_NOT_FOUND):
                raise
        echo(f"the quorum has {describe_size(await admin.describe_quorum())}")
