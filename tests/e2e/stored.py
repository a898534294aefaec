"""Starts the clusters that earlier releases have written."""

import shutil
from contextlib import contextmanager
from pathlib import Path

from node.local.cluster import load
from tests.e2e.harness import Cluster, blumfeld, free_ports


@contextmanager
def stored_cluster(name, scratch):
    """Run a copy of the one-node cluster stored in the directory `name`, on free ports."""
    directory = scratch / "moved"
    shutil.copytree(Path(__file__).parent / name / "lab", directory)
    port = free_ports(1)
    for file in (directory / "cluster.json", directory / "node-1" / "server.properties"):
        file.write_text(file.read_text().replace("26092", str(port)).replace("26192", str(port + 100)))
    started = blumfeld("up", "--dir", str(directory), "--detach", check=False)
    try:
        assert started.returncode == 0, started.stderr
        yield Cluster(load(directory))
    finally:
        blumfeld("down", "--dir", str(directory))


def run_command(cluster, *words):
    """Run a command against the cluster and return its output."""
    return blumfeld(*words, "--dir", str(cluster.local.directory)).stdout
