"""Secured nodes listen only on their configured ports, and serve no unauthenticated peer on any of them."""

import asyncio
import itertools
import os
import sys
from contextlib import suppress
from pathlib import Path

import grpc
import pytest

from cluster.net.grpc_net import PEER_KEY
from testkit.local.cluster import CONTROLLER_PORT_OFFSET, HOST
from tests.e2e.harness import Load, wait_for, write_in_a_transaction
from tests.e2e.security.secured import secured_cluster
from tests.unit.cluster.net.declared_calls import DECLARED
from tests.unit.cluster.security.certificate_authority import Authority

pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(sys.platform != "linux", reason="it finds the sockets of processes in /proc"),
]

METHODS = list(DECLARED)
AUTHORITY = Authority()
NODE = AUTHORITY.issue("kafka")
MODULE = 'org.apache.kafka.common.security.{} required username="node" password="secret";'
SETTINGS = {
    "inter.broker.listener.name": "INTERNAL",
    "ssl.keystore.key": NODE.key_pem().decode(),
    "ssl.keystore.certificate.chain": NODE.chain.decode(),
    "ssl.truststore.certificates": AUTHORITY.pem.decode(),
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "listener.name.internal.scram-sha-512.sasl.jaas.config": MODULE.format("scram.ScramLoginModule"),
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    # The tests' own clients use the listener HOST.
    "super.users": "User:ANONYMOUS",
}

CONTROLLER_LOGIN = {
    "sasl.mechanism.controller.protocol": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": MODULE.format("plain.PlainLoginModule"),
}


def listening_ports(node):
    """Return the addresses (in /proc's format) and TCP ports that the processes of a node listen on."""
    inodes = set()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if os.getpgid(int(process.name)) == node.pid:
                for descriptor in (process / "fd").iterdir():
                    with suppress(OSError):
                        inodes.add(os.readlink(descriptor))
    tables = [Path("/proc/net", name) for name in ("tcp", "tcp6")]
    rows = [line.split() for table in tables if table.exists() for line in table.read_text().splitlines()[1:]]
    places = [row[1].split(":") for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in inodes]
    return {(address, int(port, 16)) for address, port in places}


async def served_without_credentials(ports):
    """Return the methods that the ports serve to a fake node, in plaintext or with a certificate from another CA."""
    foreign = Authority("foreign").issue("kafka", hosts=("node-2", HOST))
    credentials = [
        None,
        grpc.ssl_channel_credentials(AUTHORITY.pem),
        grpc.ssl_channel_credentials(AUTHORITY.pem, foreign.key_pem(), foreign.chain),
    ]
    served, options = [], [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
    for port, shown in itertools.product(ports, credentials):
        target = f"{HOST}:{port}"
        channel = (
            grpc.aio.insecure_channel(target, options)
            if shown is None
            else grpc.aio.secure_channel(target, shown, options)
        )
        async with channel:
            for method, name in itertools.product(METHODS, ("broker-2", "controller-2")):
                call = channel.unary_stream(f"/{method}")(b"", metadata=[(PEER_KEY, name)], timeout=20)
                with suppress(grpc.aio.AioRpcError):
                    await call.read()
                    call.cancel()
                if await call.code() not in (grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.UNAVAILABLE):
                    served.append((port, method, name, await call.code()))
    return served


@pytest.mark.parametrize(
    ("brokers", "controllers"), [("SASL_PLAINTEXT", "SSL"), ("SASL_SSL", "SASL_SSL"), ("SSL", "SASL_PLAINTEXT")]
)
def test_a_secured_cluster_replicates_fails_over_and_rejects_unauthenticated_peers(tmp_path, brokers, controllers):
    protocols = {"listener.security.protocol.map": f"HOST:PLAINTEXT,INTERNAL:{brokers},CONTROLLER:{controllers}"}
    settings = SETTINGS | CONTROLLER_LOGIN | protocols
    with secured_cluster(tmp_path, {"HOST": "PLAINTEXT", "INTERNAL": brokers}, settings) as cluster:
        for node, *ports in zip(cluster.local.nodes, cluster.ports("HOST"), cluster.ports("INTERNAL"), strict=True):
            named = (*ports, node.port + CONTROLLER_PORT_OFFSET)
            assert listening_ports(node) == {("0100007F", port) for port in named}
        assert not asyncio.run(served_without_credentials(port for _, port in listening_ports(cluster.node(1))))

        cluster.create_topic("orders", partitions=3)
        cluster.create_topic("copies", partitions=3)
        write_in_a_transaction(cluster.bootstrap, "copies", 3)
        with Load(cluster.bootstrap, "orders", 3) as load:
            cluster.kill(cluster.active_controller())
            before = len(load.times)
            wait_for(lambda: len(load.times) > before + 100 or None, "writes after the failover")
        load.check()
        assert "Traceback" not in cluster.logs()


def test_a_single_node_without_inter_broker_credentials_serves_no_peers_on_its_listener(tmp_path):
    settings = SETTINGS | {"security.inter.broker.protocol": "PLAINTEXT"}
    with secured_cluster(tmp_path, {"HOST": "PLAINTEXT", "INTERNAL": "SASL_SSL"}, settings, nodes=1) as cluster:
        controller = cluster.node(1).port + CONTROLLER_PORT_OFFSET
        served = asyncio.run(served_without_credentials(port for _, port in listening_ports(cluster.node(1))))
        assert {port for port, *_ in served} == {controller}
        assert f"controller at {HOST}:{controller}: not encrypted; on Linux, only this node's account" in cluster.logs()


def test_a_follower_that_cannot_reach_its_leader_logs_the_address_and_the_cause(tmp_path):
    listeners = {"HOST": "PLAINTEXT", "INTERNAL": "SASL_PLAINTEXT"}
    with secured_cluster(tmp_path, listeners, SETTINGS) as cluster:
        cluster.create_topic("orders", partitions=3)
        cluster.kill(3)
        file = cluster.node(3).properties_file
        file.write_text(file.read_text().replace('password="secret"', 'password="wrong"'))
        cluster.start(3)
        words = f"from their leader, broker 1 at {HOST}:{cluster.ports('INTERNAL')[0]}"
        line = wait_for(
            lambda: next((line for line in cluster.node(3).log_file.read_text().splitlines() if words in line), None),
            "a warning",
        )
        assert "authentication failed: Authentication failed" in line
        assert all(3 not in isr for _, isr in cluster.partitions("orders").values())
