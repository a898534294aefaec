"""A cluster of the last release is upgraded node by node under load, with unchanged files, and goes back."""

import hashlib
import os
import re
from pathlib import Path

import pytest

from blumfeld.sync import Admin, Producer
from broker.log import names
from testkit.local.cluster import secure
from tests.e2e.harness import Load, blumfeld, wait_for, write_in_a_transaction
from tests.e2e.replication.served_nodes import served_nodes
from tests.e2e.security.secured import lay_out
from tests.e2e.shell import run
from tests.releases import LAST_RELEASE, OLD_CODE_MARK, extract

(UPGRADE_NODE,) = re.findall(
    r"```sh\n(.*?)```", (Path(__file__).parents[3] / "docs/upgrading.md").read_text(), re.DOTALL
)
#: What the status says once the nodes up to this one are upgraded.
RELEASES_SHOWN = {1: ["0.14.0 on 2, 3; 0.15.0 on 1"], 2: ["0.14.0 on 3; 0.15.0 on 1, 2"], 3: []}
#: The inter-broker listener requires SASL, but the brokers have no credentials for it.
NO_BROKER_CREDENTIALS = {
    "inter.broker.listener.name": "USERS",
    "security.inter.broker.protocol": "PLAINTEXT",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
}


@pytest.mark.parametrize("has_certificates", [False, True], ids=["logins-for-clients-only", "certificates"])
def test_old_and_new_nodes_replicate_and_nothing_is_lost(tmp_path_factory, tmp_path, monkeypatch, has_certificates):
    def check_service(node_id):
        for topic in ("orders", "copies"):
            cluster.wait_full_isr(topic)
            # The restarted node leads again, so the nodes of the other release have to reach it.
            blumfeld("topic", "elect", topic, "--dir", str(tmp_path))
        assert node_id in {leader for leader, _ in cluster.partitions("orders").values()}
        write_in_a_transaction(cluster.bootstrap, "copies", 3)
        with Admin(bootstrap_servers=f"127.0.0.1:{cluster.node(node_id).port}") as admin:
            assert admin.describe_history(topic="orders")[0].text == "topic orders was created"
        before = len(load.times)
        wait_for(lambda: len(load.times) > before + 30 or None, "writes to every partition")

    sources = extract(LAST_RELEASE, tmp_path_factory.mktemp("release"))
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
                check_service(node_id)
                status = blumfeld("cluster", "status", "--dir", str(tmp_path), check=False)
                assert (
                    re.findall("different releases: (.*?) ->", status.stdout + status.stderr) == RELEASES_SHOWN[node_id]
                )
            assert "2 voters" in blumfeld("quorum", "remove", "1", "--dir", str(tmp_path)).stdout
            assert "3 voters" in blumfeld("quorum", "add", "1", "--dir", str(tmp_path)).stdout
            assert cluster.logs().count(OLD_CODE_MARK) == 3, "the restarted nodes run this checkout"
            for node_id in (1, 2, 3):
                blumfeld("node", "stop", str(node_id), "--dir", str(tmp_path))
                with monkeypatch.context() as patched:
                    patched.setenv("PYTHONPATH", str(sources))
                    cluster.start(node_id)
                check_service(node_id)
                assert cluster.logs().count(OLD_CODE_MARK) == 3 + node_id, "the node has gone back"
        load.check()
        assert "Traceback" not in cluster.logs()
    finally:
        blumfeld("down", "--dir", str(tmp_path))


def test_controllers_can_be_upgraded_after_the_brokers(tmp_path_factory, tmp_path):
    """Nodes 1 and 2 have both roles, node 3 is a controller, and node 4 a broker. Node 3 is upgraded last."""
    roles = {1: "broker,controller", 2: "broker,controller", 4: "broker", 3: "controller"}
    earlier = os.environ | {"PYTHONPATH": str(extract(LAST_RELEASE, tmp_path_factory.mktemp("release")))}
    with served_nodes(tmp_path) as nodes:
        settings = (nodes.voters(1, 2, 3), "min.insync.replicas=2", "default.replication.factor=3")
        bootstrap = ",".join(map(nodes.client_address, (1, 2, 4)))

        def restart(node_id, environment=None):
            nodes.stop(node_id)
            nodes.start(node_id, roles[node_id], *settings, environment=environment)
            blumfeld("cluster", "status", "--wait", "--timeout", "60s", "-b", bootstrap)

        def logs():
            return "".join(map(nodes.log, roles))

        for node_id in roles:
            nodes.start(node_id, roles[node_id], *settings, environment=earlier)
        creation = ("topic", "create", "orders", "-p", "3", "-r", "3", "-b", bootstrap)
        wait_for(lambda: blumfeld(*creation, check=False).returncode == 0 or None, "three brokers", 60)
        assert logs().count(OLD_CODE_MARK) == 4
        with Load(bootstrap, "orders", 3, directory=tmp_path) as load:
            for node_id in (1, 2, 4):
                restart(node_id)
            # This makes an upgraded controller the active one.
            restart(3, earlier)
            blumfeld("topic", "create", "meanwhile", "-b", bootstrap)
            restart(3)
            blumfeld("topic", "create", "afterwards", "-b", bootstrap)
            restart(1)
        load.check()
        assert "differently" not in logs()


def test_the_last_release_refuses_a_crashed_directory_until_this_one_has_stopped_cleanly(tmp_path_factory, tmp_path):
    def start(environment=None):
        nodes.start(1, "broker,controller", nodes.voters(1), "blumfeld.disk.reserve.bytes=0", environment=environment)

    def read():
        blumfeld("cluster", "status", "--wait", "--timeout", "60s", "-b", bootstrap)
        return blumfeld("consume", "orders", "--until", "end", "-b", bootstrap).stdout.split()

    def files_of_the_broker():
        """The node's controller starts before its broker is refused."""
        paths = (each for each in data.rglob("*") if {"__cluster_metadata", "node.lock"}.isdisjoint(each.parts))
        return {path: path.is_file() and hashlib.sha256(path.read_bytes()).digest() for path in paths}

    earlier = os.environ | {"PYTHONPATH": str(extract(LAST_RELEASE, tmp_path_factory.mktemp("release")))}
    with served_nodes(tmp_path) as nodes:
        data, bootstrap = tmp_path / "1", nodes.client_address(1)
        start()
        creation = ("topic", "create", "orders", "-p", "1", "-b", bootstrap)
        wait_for(lambda: blumfeld(*creation, check=False).returncode == 0 or None, "a broker", 60)
        with Producer(bootstrap_servers=bootstrap) as producer:
            producer.send_and_wait("orders", "acknowledged")
        nodes.kill(1)
        crashed = files_of_the_broker()
        assert data / names.JOURNAL in crashed

        start(earlier)
        assert nodes.processes[1].wait(60) != 0
        assert "before a downgrade, start this node with" in nodes.log(1).partition(OLD_CODE_MARK)[2]
        assert files_of_the_broker() == crashed

        start()
        assert read() == ["acknowledged"]
        nodes.stop(1)
        start(earlier)
        assert read() == ["acknowledged"]
        assert nodes.log(1).count(OLD_CODE_MARK) == 2
