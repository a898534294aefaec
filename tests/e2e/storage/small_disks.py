"""File systems that fill up, in place of a node's directory."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.e2e.harness import Cluster

NODES = (1, 2, 3)


def data(cluster: Cluster, node_id: int) -> Path:
    return cluster.node(node_id).directory / "data"


@contextmanager
def small_disk(directory: Path, size: int) -> Iterator[None]:
    """Mount a file system of `size` bytes over `directory`, with a copy of its files. Skip the test if that fails."""
    saved = shutil.copytree(directory, directory.with_name("saved"))
    mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "none", directory], capture_output=True)
    if mounted.returncode:
        pytest.skip(f"cannot mount a small file system: {mounted.stderr.decode().strip()}")
    try:
        shutil.copytree(saved, directory, dirs_exist_ok=True)
        yield
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)
