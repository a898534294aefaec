"""The log files of a local cluster are bounded."""

import os
from urllib.request import urlopen

import pytest

from node.runtime.log_files import SIZE_BYTES_MAX
from tests.e2e.harness import running_cluster, wait_for

pytestmark = pytest.mark.release


def fill_until_rotated(file):
    with file.open("ab") as output:
        output.write(b"\n" * SIZE_BYTES_MAX)
    wait_for(lambda: file.stat().st_size < SIZE_BYTES_MAX or None, f"the rotation of {file}")
    previous = file.with_suffix(".previous.log")
    assert previous.stat().st_size >= SIZE_BYTES_MAX
    os.remove(previous)


def test_the_logs_of_a_server_and_of_a_forked_and_a_restarted_node_are_rotated(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster:
        urlopen(f"{cluster.local.schema_registry_url}/subjects", timeout=60).close()
        fill_until_rotated(tmp_path / "registry" / "registry.log")
        fill_until_rotated(log_file := cluster.node(1).log_file)
        cluster.kill(1)
        cluster.start(1)
        fill_until_rotated(log_file)
    assert "broker-1 stopped" in log_file.read_text()
    assert b"\0" not in log_file.read_bytes()
