"""Deletes the directory of a local cluster, if `blumfeld up` has created that directory and everything in it."""

import re
import shutil
from typing import Final

from testkit.local.cluster import CLUSTER_FILE, ClusterError, LocalCluster
from testkit.local.secure_clients import JSON_FILE, LIBRDKAFKA_FILE
from tools.default_cluster import default_directory
from tools.local_cluster import CLIENT_FILE

_OWN_NAMES: Final = {
    *(CLUSTER_FILE, CLIENT_FILE, JSON_FILE, LIBRDKAFKA_FILE),
    *("ca.pem", "store", "console", "registry", "rest-proxy", "fault-proxy"),
}
_OWN_PATTERN: Final = re.compile(rf"node-\d+|\.{re.escape(CLUSTER_FILE)}\.\d+|\.DS_Store")
_NAMES_SHOWN: Final = 3


def check_purge(cluster: LocalCluster) -> None:
    """Raise ClusterError if the directory may hold anything but the cluster."""
    directory = cluster.directory
    if not cluster.owns_directory and directory.resolve() != default_directory().resolve():
        raise ClusterError(
            f"{directory} is not known to have been created by `blumfeld up` -> run `down` without --purge, and "
            "delete the cluster's files yourself"
        )
    names = sorted(each.name for each in directory.iterdir())
    if others := [name for name in names if name not in _OWN_NAMES and not _OWN_PATTERN.fullmatch(name)]:
        more = f" and {len(others) - _NAMES_SHOWN} more" if len(others) > _NAMES_SHOWN else ""
        raise ClusterError(
            f"{directory} also holds {', '.join(others[:_NAMES_SHOWN])}{more}, which `blumfeld up` has not created -> "
            "move those files away, or run `down` without --purge"
        )


def purge(cluster: LocalCluster) -> None:
    """Delete the directory of a stopped cluster. Raises ClusterError and OSError."""
    check_purge(cluster)
    shutil.rmtree(cluster.directory.resolve())
