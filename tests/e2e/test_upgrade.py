"""A cluster of the last release is upgraded node by node under load, with its configuration unchanged."""

import subprocess
import tarfile
from io import BytesIO
from pathlib import Path

import pytest

from blumfeld.sync import Admin
from node.local.cluster import secure
from tests.e2e.harness import Load, blumfeld, wait_for, write_in_a_transaction
from tests.e2e.secured import lay_out

LAST_RELEASE = "a4c0d31"
PACKAGES = ("blumfeld", "broker", "client", "cluster", "controller", "node")
#: The inter-broker listener requires SASL, but the brokers have no credentials for it.
NO_BROKER_CREDENTIALS = {
    "inter.broker.listener.name": "USERS",
    "security.inter.broker.protocol": "PLAINTEXT",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
}


@pytest.fixture(scope="module")
def last_release(tmp_path_factory):
    """A directory with the source code of the last release."""
    archive = subprocess.run(
        ["git", "archive", LAST_RELEASE, *PACKAGES], cwd=Path(__file__).parents[2], capture_output=True
    )
    if archive.returncode:
        pytest.skip(f"this checkout does not have commit {LAST_RELEASE}")
    directory = tmp_path_factory.mktemp("last-release")
    with tarfile.open(fileobj=BytesIO(archive.stdout)) as sources:
        sources.extractall(directory, filter="data")
    return directory


@pytest.mark.parametrize("has_certificates", [False, True], ids=["logins-for-clients-only", "certificates"])
def test_old_and_new_nodes_replicate_and_nothing_is_lost(last_release, tmp_path, monkeypatch, has_certificates):
    cluster = lay_out(tmp_path, {"PLAINTEXT": "PLAINTEXT", "USERS": "SASL_PLAINTEXT"}, NO_BROKER_CREDENTIALS)
    if has_certificates:
        secure(cluster.local)
    try:
        with monkeypatch.context() as patched:
            patched.setenv("PYTHONPATH", str(last_release))
            cluster.start(1, 2, 3)
        assert "other nodes reach this broker" not in cluster.logs(), "the last release runs"
        cluster.create_topic("orders", partitions=3)
        cluster.create_topic("copies", partitions=3)
        with Load(cluster.bootstrap, "orders", 3) as load:
            for node_id in (1, 2, 3):
                blumfeld("node", "stop", str(node_id), "--dir", str(tmp_path))
                cluster.start(node_id)
                for topic in ("orders", "copies"):
                    cluster.wait_full_isr(topic)
                    # The upgraded node leads again, so old nodes have to reach it.
                    blumfeld("topic", "elect", topic, "--dir", str(tmp_path))
                assert node_id in {leader for leader, _ in cluster.partitions("orders").values()}
                write_in_a_transaction(cluster.bootstrap, "copies", 3)
                with Admin(bootstrap_servers=f"127.0.0.1:{cluster.node(node_id).port}") as admin:
                    assert admin.describe_history(topic="orders")[0].text == "topic orders was created"
                before = len(load.times)
                wait_for(lambda before=before: len(load.times) > before + 30 or None, "writes to every partition")
                enabled = blumfeld("feature", "update", "kraft.version", "1", "--dir", str(tmp_path), check=False)
                assert (enabled.returncode == 0) == (node_id == 3), "voters can change once all nodes are upgraded"
            assert "2 voters" in blumfeld("quorum", "remove", "1", "--dir", str(tmp_path)).stdout
            assert "3 voters" in blumfeld("quorum", "add", "1", "--dir", str(tmp_path)).stdout
        load.check()
        assert cluster.logs().count("other nodes reach this broker") == 3
        assert "Traceback" not in cluster.logs()
    finally:
        blumfeld("down", "--dir", str(tmp_path))
