"""Deletes the files of a local cluster, if `blumfeld up` has created everything in the cluster's directory.

The contents of a node's log directories, and of the cluster's own directory in the object store, are not inspected.
"""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import unquote

from client.client_file import REGISTRY_FILE
from cluster.bucket.names import is_cluster_directory
from cluster.config.store import URL_KEY
from cluster.config.values import ConfigError
from node.runtime.log_files import previous_file
from node.runtime.node_lock import LOCK_FILE
from testkit.local.cluster import CLUSTER_FILE, SERVERS, ClusterError, LocalCluster, LocalNode
from testkit.local.secure_clients import JSON_FILE, LIBRDKAFKA_FILE
from tools.default_cluster import default_directory
from tools.local_cluster import CLIENT_FILE, shell_path

_LEFTOVER: Final = re.compile(rf"\.{re.escape(CLUSTER_FILE)}\.\d+|\.DS_Store")
_NAMES_SHOWN: Final = 3


def check_unnamed(directory: Path) -> None:
    """Raise ClusterError if a cluster that was found without --dir may belong to another project."""
    directory = directory.resolve()
    here = Path.cwd()
    if directory != default_directory().resolve() and here not in (directory, directory.parent):
        fix = f"to delete it, pass --dir {shell_path(directory)}"
        if (default_directory() / CLUSTER_FILE).exists():
            fix += f"; to delete the default cluster, pass --dir {shell_path(default_directory())}"
        raise ClusterError(
            f"{directory} is not the default cluster, and not directly in the working directory -> {fix}"
        )


def check_purge(cluster: LocalCluster) -> None:
    """Raise ClusterError if the directory may hold anything but the cluster."""
    directory = cluster.directory
    if not cluster.owns_directory and directory.resolve() != default_directory().resolve():
        raise ClusterError(
            f"{directory} is not known to have been created by `blumfeld up` -> run `down` without --purge, and "
            "delete the cluster's files yourself"
        )
    own = set(_own_paths(cluster))
    if others := list(_other_paths(directory, own)):
        raise ClusterError(
            f"{directory} also holds {_some_of(others, directory)}, which `blumfeld up` has not created -> "
            "move those files away, or run `down` without --purge"
        )
    if others := _other_objects(directory / "store", cluster.cluster_id):
        raise ClusterError(
            f"{directory} also holds {_some_of(others, directory)}, which may be the objects of another cluster -> "
            f"run `down` without --purge, or delete {directory / 'store'} first if no other cluster needs that store"
        )


def purge(cluster: LocalCluster) -> list[Path]:
    """Delete the files of a stopped cluster, and its directory if `up` created it. Raises ClusterError and OSError.

    Return the log directories that stay, because they are outside the cluster's directory.
    """
    check_purge(cluster)
    directory = cluster.directory.resolve()
    # The default directory is ours too, unless the user has made it a link.
    is_ours = cluster.created_directory or directory == default_directory().parent.resolve() / default_directory().name
    # Since `up`, the user may have moved the directory and linked to it, mounted it, or entered it.
    is_in_use = cluster.directory.is_symlink() or directory.is_mount() or directory == Path.cwd()
    log_directories = sorted({path for node in cluster.nodes for path in _log_directories(node)})
    # The cluster's file goes last, so that a purge that has failed can be repeated.
    for path in sorted(directory.iterdir(), key=lambda path: path.name == CLUSTER_FILE):
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()
    if is_ours and not is_in_use:
        directory.rmdir()
    return [path for path in log_directories if path.exists()]


def _log_directories(node: LocalNode) -> list[Path]:
    try:
        return node.log_directories()
    except (OSError, ConfigError):
        # A cluster whose settings are lost or invalid can still be purged.
        return []


def _some_of(paths: list[Path], directory: Path) -> str:
    names = sorted(str(path.relative_to(directory)) for path in paths)
    more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    return ", ".join(names[:_NAMES_SHOWN]) + more


def _other_objects(store: Path, cluster_id: str) -> list[Path]:
    """Return what the store holds besides this cluster's directory. A cluster restored from the store needs both."""
    if store.is_symlink() or not store.is_dir():
        return []
    found = [path for path in store.iterdir() if not _LEFTOVER.fullmatch(path.name)]
    own = [path for path in found if is_cluster_directory(f"{path.name}/") and path.stem == cluster_id]
    # Two clusters may have the same id, and their names do not tell which is this one.
    return [path for path in found if [path] != own]


def _other_paths(directory: Path, own: set[Path]) -> Iterator[Path]:
    for path in directory.iterdir():
        if path in own or _LEFTOVER.fullmatch(path.name):
            continue
        if path.is_dir() and any(path in each.parents for each in own):
            yield from _other_paths(path, own)
        else:
            yield path


def _own_paths(cluster: LocalCluster) -> Iterator[Path]:
    """Yield the paths that this cluster, with its settings, may have created."""
    directory = cluster.directory
    yield directory / CLUSTER_FILE
    for name in SERVERS:
        log_file = cluster.server_log_file(name)
        yield from (log_file, previous_file(log_file), directory / name / LOCK_FILE)
    found = (LocalNode(0, 0, path) for path in directory.glob("node-*"))
    for node in (*cluster.nodes, *(each for each in found if each.removal_marker_file.exists())):
        yield from (node.directory / "data", node.properties_file, node.log_file, previous_file(node.log_file))
        yield from (node.partition_marker_file, node.partitionable_marker_file)
        yield from (node.pause_marker_file, node.removal_marker_file)
        base = node.directory.resolve()
        yield from (node.directory / each.relative_to(base) for each in _log_directories(node) if base in each.parents)
        if (key_store := node.directory / "node.pem").exists():
            yield from (key_store, directory / "ca.pem")
    client_files = [directory / name for name in (CLIENT_FILE, JSON_FILE, LIBRDKAFKA_FILE)]
    if all(file.exists() for file in client_files):
        yield from (*client_files, directory / REGISTRY_FILE)
    if any(_uses_store(node, directory / "store") for node in cluster.nodes):
        yield directory / "store"


def _uses_store(node: LocalNode, store: Path) -> bool:
    url = node.settings().get(URL_KEY, "") if node.properties_file.exists() else ""
    return url.startswith("file://") and Path(unquote(url.removeprefix("file://"))).resolve() == store.resolve()
