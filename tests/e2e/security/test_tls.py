"""Mutual TLS between nodes: the cluster works normally, and a node without a trusted certificate cannot join."""

import shutil
from pathlib import Path

import pytest

from testkit.local.cluster import HOST, start_node
from testkit.local.readiness import brokers_seen_by
from tests.e2e.harness import Load, blumfeld, running_cluster, wait_for

pytestmark = pytest.mark.release


def test_a_cluster_with_certificates_fails_over_and_rejects_untrusted_nodes(tmp_path: Path) -> None:
    with running_cluster(tmp_path / "ours", tls=True) as cluster:
        cluster.create_topic("orders", min_insync_replicas="2")
        with Load(cluster.bootstrap, "orders", 1) as load:
            leader = cluster.leader("orders")
            cluster.kill(leader)
            before = len(load.times)
            wait_for(lambda: len(load.times) > before + 500 or None, "writes going on")
        load.check()

        # The node restarts with a certificate of the same name from another CA, which only that node trusts.
        with running_cluster(tmp_path / "theirs", tls=True) as other_cluster:
            foreign = other_cluster.node(leader).directory / "node.pem"
            own = cluster.node(leader).directory / "node.pem"
            kept = own.read_bytes()
            shutil.copyfile(foreign, own)
        trusted = tmp_path / "both.pem"
        trusted.write_bytes(b"".join((tmp_path / each / "ca.pem").read_bytes() for each in ("ours", "theirs")))
        with cluster.node(leader).properties_file.open("a") as settings:
            settings.write(f"ssl.truststore.location={trusted}\n")
        log_file = cluster.node(leader).log_file
        logged = len(log_file.read_text())
        start_node(cluster.node(leader))
        wait_for(lambda: "no TLS connection" in log_file.read_text()[logged:] or None, "a failed handshake")
        other = next(node for node in cluster.local.nodes if node.node_id != leader)
        assert leader not in brokers_seen_by(HOST, other.port, cluster.local.cluster_id)
        blumfeld("node", "kill", str(leader), "--dir", str(cluster.local.directory))
        own.write_bytes(kept)
        cluster.start(leader)
        cluster.wait_full_isr("orders")


def test_a_node_with_another_nodes_certificate_refuses_to_start_and_says_why(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=2, tls=True) as cluster:
        cluster.kill(1)
        shutil.copyfile(cluster.node(2).directory / "node.pem", cluster.node(1).directory / "node.pem")
        refused = blumfeld("node", "start", "1", "--dir", str(tmp_path), check=False)
        assert refused.returncode == 1
        assert "node 1 needs one with the alternative name DNS:node-1" in refused.stdout + refused.stderr
