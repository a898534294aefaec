"""A cluster of an earlier release is upgraded node by node under load, with its configuration unchanged."""

import re
import subprocess
from pathlib import Path

import pytest

from blumfeld.sync import Admin
from testkit.local.cluster import secure
from tests.e2e.harness import Load, blumfeld, wait_for, write_in_a_transaction
from tests.e2e.secured import lay_out
from tests.e2e.test_testing_page import run

LAST_RELEASE = "7c1be59"
#: The release that introduced data format 3.
FORMAT_3_RELEASE = "e3d6442"
#: The last release in which the voters cannot change.
STATIC_VOTERS_RELEASE = "a4c0d31"
(UPGRADE_NODE,) = re.findall(
    r"```sh\n(.*?)```", (Path(__file__).parents[2] / "docs/upgrading.md").read_text(), re.DOTALL
)
OLD_CODE_MARK = "an earlier release runs"
#: The inter-broker listener requires SASL, but the brokers have no credentials for it.
NO_BROKER_CREDENTIALS = {
    "inter.broker.listener.name": "USERS",
    "security.inter.broker.protocol": "PLAINTEXT",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
}


def extract(release, directory):
    """Write the source code of `release` into `directory`. Its brokers log OLD_CODE_MARK."""
    archive = subprocess.run(
        ["git", "archive", release, "--", ".", ":!tests"], cwd=Path(__file__).parents[2], capture_output=True
    )
    if archive.returncode:
        pytest.skip(f"this checkout does not have commit {release}")
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-xf", "-"], cwd=directory, input=archive.stdout, check=True)
    with (directory / "broker" / "server.py").open("a") as source:
        source.write(f"print({OLD_CODE_MARK!r}, flush=True)\n")
    return directory


@pytest.mark.parametrize(
    ("release", "has_certificates"),
    [(LAST_RELEASE, False), (FORMAT_3_RELEASE, True), (STATIC_VOTERS_RELEASE, False)],
    ids=["logins-for-clients-only", "certificates", "static-voters"],
)
def test_old_and_new_nodes_replicate_and_nothing_is_lost(
    tmp_path_factory, tmp_path, monkeypatch, release, has_certificates
):
    sources = extract(release, tmp_path_factory.mktemp("release"))
    cluster = lay_out(tmp_path, {"PLAINTEXT": "PLAINTEXT", "USERS": "SASL_PLAINTEXT"}, NO_BROKER_CREDENTIALS)
    if has_certificates:
        secure(cluster.local)
    try:
        with monkeypatch.context() as patched:
            patched.setenv("PYTHONPATH", str(sources))
            cluster.start(1, 2, 3)
        assert cluster.logs().count(OLD_CODE_MARK) == 3
        cluster.create_topic("orders", partitions=3)
        cluster.create_topic("copies", partitions=3)
        with Load(cluster.bootstrap, "orders", 3) as load:
            for node_id in (1, 2, 3):
                run(tmp_path, "sh", "-ec", UPGRADE_NODE.replace("--dir lab", "--dir ."), ID=str(node_id))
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
                all_can_change_voters = node_id == 3 or release != STATIC_VOTERS_RELEASE
                assert (enabled.returncode == 0) == all_can_change_voters, enabled.stderr
            assert "2 voters" in blumfeld("quorum", "remove", "1", "--dir", str(tmp_path)).stdout
            assert "3 voters" in blumfeld("quorum", "add", "1", "--dir", str(tmp_path)).stdout
        load.check()
        assert cluster.logs().count(OLD_CODE_MARK) == 3, "the restarted nodes run this checkout"
        assert "Traceback" not in cluster.logs()
    finally:
        blumfeld("down", "--dir", str(tmp_path))
