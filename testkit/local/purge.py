"""Deletes the directory of a local cluster, if `blumfeld up` has created that directory and everything in it.

The contents of a node's data directory and of the object store are not inspected.
"""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import unquote

from cluster.config.store import URL_KEY
from node.runtime.log_files import previous_file
from node.runtime.node_lock import LOCK_FILE
from testkit.local.cluster import CLUSTER_FILE, ClusterError, LocalCluster, LocalNode
from testkit.local.secure_clients import JSON_FILE, LIBRDKAFKA_FILE
from tools.default_cluster import default_directory
from tools.local_cluster import CLIENT_FILE

_SERVERS: Final = ("console", "registry", "rest-proxy", "fault-proxy")
_LEFTOVER: Final = re.compile(rf"\.{re.escape(CLUSTER_FILE)}\.\d+|\.DS_Store")
_NAMES_SHOWN: Final = 3


def check_purge(cluster: LocalCluster) -> None:
    """Raise ClusterError if the directory may hold anything but the cluster."""
    directory = cluster.directory
    if not cluster.owns_directory and directory.resolve() != default_directory().resolve():
        raise ClusterError(
            f"{directory} is not known to have been created by `blumfeld up` -> run `down` without --purge, and "
            "delete the cluster's files yourself"
        )
    own = set(_own_paths(cluster))
    if others := sorted(str(path.relative_to(directory)) for path in _other_paths(directory, own)):
        more = f" and {len(others) - _NAMES_SHOWN} more" if len(others) > _NAMES_SHOWN else ""
        raise ClusterError(
            f"{directory} also holds {', '.join(others[:_NAMES_SHOWN])}{more}, which `blumfeld up` has not created -> "
            "move those files away, or run `down` without --purge"
        )


def purge(cluster: LocalCluster) -> None:
    """Delete the directory of a stopped cluster. Raises ClusterError and OSError."""
    check_purge(cluster)
    shutil.rmtree(cluster.directory.resolve())


def _other_paths(directory: Path, own: set[Path]) -> Iterator[Path]:
    for path in directory.iterdir():
        if path.is_dir() and any(each.parent == path for each in own):
            yield from _other_paths(path, own)
        elif path not in own and not _LEFTOVER.fullmatch(path.name):
            yield path


def _own_paths(cluster: LocalCluster) -> Iterator[Path]:
    """Yield the paths that this cluster, with its settings, may have created."""
    directory = cluster.directory
    yield directory / CLUSTER_FILE
    for name in _SERVERS:
        log_file = directory / name / f"{name}.log"
        yield from (log_file, previous_file(log_file), directory / name / LOCK_FILE)
    found = (LocalNode(0, 0, path) for path in directory.glob("node-*"))
    for node in (*cluster.nodes, *(each for each in found if each.removal_marker_file.exists())):
        yield from (node.directory / "data", node.properties_file, node.log_file, previous_file(node.log_file))
        yield from (node.partition_marker_file, node.partitionable_marker_file)
        yield from (node.pause_marker_file, node.removal_marker_file)
        if (key_store := node.directory / "node.pem").exists():
            yield from (key_store, directory / "ca.pem")
    client_files = [directory / name for name in (CLIENT_FILE, JSON_FILE, LIBRDKAFKA_FILE)]
    if all(file.exists() for file in client_files):
        yield from client_files
    if any(_uses_store(node, directory / "store") for node in cluster.nodes):
        yield directory / "store"


def _uses_store(node: LocalNode, store: Path) -> bool:
    url = node.settings().get(URL_KEY, "") if node.properties_file.exists() else ""
    return url.startswith("file://") and Path(unquote(url.removeprefix("file://"))).resolve() == store.resolve()
