"""Running nodes and a registry get renewed certificates, one that nodes would refuse and one that is early."""

import ssl
import subprocess

from cryptography.x509.oid import ExtendedKeyUsageOID

from testkit.local.free_ports import free_ports
from tests.e2e.harness import BLUMFELD, Load, check_logs, wait_for
from tests.e2e.security.secured import secured_cluster
from tests.unit.cluster.security.certificate_authority import Authority


def presented(port):
    try:
        return ssl.get_server_certificate(("127.0.0.1", port), timeout=10).encode()
    except ConnectionRefusedError:
        return None


def test_nodes_keep_their_certificates_until_the_renewal_is_usable(tmp_path):
    authority, key_store, trust_store = Authority(), tmp_path / "node.pem", tmp_path / "ca.pem"

    def issue(**arguments):
        issued = authority.issue("node", **arguments)
        (new := tmp_path / "node.new").write_bytes(issued.pem())
        new.replace(key_store)
        return issued.chain

    first = issue()
    trust_store.write_bytes(authority.pem)
    settings = {
        "security.inter.broker.protocol": "SSL",
        "ssl.keystore.location": str(key_store),
        "ssl.truststore.location": str(trust_store),
    }
    with secured_cluster(tmp_path / "lab", {"PLAINTEXT": "PLAINTEXT", "SSL": "SSL"}, settings) as cluster:
        registry_port = free_ports(1)
        command = [*BLUMFELD, "registry", "-b", cluster.bootstrap, "--port", str(registry_port)]
        node_ports = [*cluster.ports("SSL"), *(node.port + 100 for node in cluster.local.nodes)]
        cluster.create_topic("orders", partitions=3)
        with subprocess.Popen([*command, "--key-store", key_store]) as registry:
            try:
                assert wait_for(lambda: presented(registry_port), "the registry") == first
                with Load(cluster.bootstrap, "orders", 3) as load:
                    server_only = issue(usages=[ExtendedKeyUsageOID.SERVER_AUTH])
                    assert set(map(presented, node_ports)) == {first}
                    assert presented(registry_port) == server_only
                    early = issue(days=(5 / 86400, 1))
                    ports = [*node_ports, registry_port]
                    wait_for(lambda: set(map(presented, ports)) == {early} or None, "the early certificate", 90)
                    cluster.kill(3)
                    cluster.start(3)
                    cluster.wait_full_isr("orders")
                load.check()
            finally:
                registry.kill()
        assert "includes clientAuth" in cluster.logs()
    check_logs(tmp_path / "lab")
