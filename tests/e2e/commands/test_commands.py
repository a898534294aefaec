"""Commands for operators, against real nodes."""

import json
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.harness import Cluster, blumfeld, free_ports, wait_for

pytestmark = pytest.mark.release


def test_each_detached_node_runs_in_its_own_session(cluster: Cluster) -> None:
    """Linux divides CPU time between sessions, so busy clients in the caller's session cannot starve the nodes."""
    pids = [node.pid for node in cluster.local.nodes]
    assert [os.getsid(pid) for pid in pids] == pids


def test_topic_commands_reassign_delete_records_and_describe(cluster: Cluster) -> None:
    where = ("-b", cluster.bootstrap)
    blumfeld("topic", "create", "moving", "-p", "1", "-r", "1", *where)
    subprocess.run(
        [sys.executable, "-P", "-m", "blumfeld", "produce", "moving", "-q", *where], input=b"a\nb\nc\n", check=True
    )
    output = blumfeld("topic", "delete-records", "moving", "--before", "-1", *where).stdout
    assert output == "moving/0 now has the log start offset 2\n"
    blumfeld("topic", "reassign", "moving", "--to", "1,2,3", *where)
    cluster.wait_full_isr("moving")
    assert blumfeld("cluster", "status", "--wait", *where).stdout.startswith("healthy")


def test_broker_configs_can_be_changed_at_runtime(cluster: Cluster) -> None:
    where = ("-b", cluster.bootstrap)
    blumfeld("cluster", "config", "--set", "num.partitions=6", *where)
    assert blumfeld("cluster", "config", "num.partitions", *where).stdout.split()[-1] == "6"
    blumfeld("cluster", "config", "--unset", "num.partitions", *where)


def test_a_cluster_without_one_node_is_unhealthy(cluster: Cluster) -> None:
    cluster.create_topic("watched")
    cluster.wait_full_isr("watched")
    cluster.kill(3)
    try:

        def unhealthy() -> dict[str, object] | None:
            done = blumfeld("cluster", "status", "--format", "json", "-b", cluster.bootstrap, check=False)
            return json.loads(done.stdout) if done.returncode == 10 else None

        assert wait_for(unhealthy, "a status that says what is missing")["missing"] == [3]
    finally:
        cluster.start(3)


def test_up_can_be_retried_on_another_port_when_its_port_is_taken(tmp_path: Path) -> None:
    port = free_ports(3)
    up = ("up", "--secure", "-n", "1", "--dir", str(tmp_path / "lab"), "--detach", "--port")
    with socket.socket() as other:
        other.bind(("127.0.0.1", port))
        other.listen()
        refused = blumfeld(*up, str(port), check=False)
    assert (
        f"127.0.0.1:{port}: Address already in use; stop the process that listens there, or choose another"
        in refused.stderr
    )
    try:
        assert f"127.0.0.1:{port + 1}" in blumfeld(*up, str(port + 1)).stdout
    finally:
        blumfeld("down", "--dir", str(tmp_path / "lab"))


def test_environment_variables_configure_a_node_as_in_kafka_images(tmp_path: Path) -> None:
    port = free_ports(2)
    variables = {
        "KAFKA_NODE_ID": "7",
        "KAFKA_CFG_LISTENERS": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{port + 1}",
        "KAFKA_LOG_DIRS": str(tmp_path / "data"),
        "KAFKA_HEAP_OPTS": "-Xmx1G",
        "CLUSTER_ID": "5L6g3nShT-eMCtK--X86sw",
    }
    node = subprocess.Popen([sys.executable, "-P", "-m", "blumfeld", "serve"], env={**os.environ, **variables})
    try:
        status = ("cluster", "status", "--wait", "--timeout", "30s", "--format", "json", "-b", f"127.0.0.1:{port}")
        output = json.loads(blumfeld(*status).stdout)
        assert [broker["id"] for broker in output["brokers"]] == [7]
        assert output["cluster_id"] == "5L6g3nShT-eMCtK--X86sw"
    finally:
        node.send_signal(signal.SIGTERM)
        node.wait(30)
