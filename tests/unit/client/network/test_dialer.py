"""A client stays in the cluster of its bootstrap servers, whatever the brokers advertise."""

from dataclasses import replace

import pytest

from client.admin.admin import Admin, NewTopic
from client.errors import ClientError
from client.network import dialer
from client.network.client import Channel
from client.producer.producer import Producer
from cluster.ids import Endpoint
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.messages.cluster_admin import DESCRIBE_CLUSTER
from cluster.wire.messages.metadata import METADATA
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.network.rig import closed_port, cluster_of, on_loop

IDENTIFYING = {API_VERSIONS, DESCRIBE_CLUSTER, METADATA}
OLD_KAFKA = {API_VERSIONS: range(4), DESCRIBE_CLUSTER: range(0)}


async def produce(servers):
    async with Producer(bootstrap_servers=servers) as producer:
        await producer.send_and_wait("orders", b"1")


def with_admin(call):
    async def act(servers):
        async with Admin(bootstrap_servers=servers) as admin:
            await call(admin)

    return act


ACTIONS = {
    "produce": produce,
    "delete": with_admin(lambda admin: admin.delete_topics(["orders"])),
    "create": with_admin(lambda admin: admin.create_topic(NewTopic(name="new"))),
    # This call finds its broker without a Metadata request.
    "coordinator": with_admin(lambda admin: admin.delete_groups(["billing"])),
}


@pytest.mark.long
@pytest.mark.parametrize("versions", [{}, OLD_KAFKA], ids=["new", "old"])
@pytest.mark.parametrize("leads_to", ["another cluster", "nothing", "silence"])
@pytest.mark.parametrize("action", ACTIONS)
@on_loop
async def test_a_single_broker_is_reached_at_its_bootstrap_address(action, leads_to, versions, caplog, monkeypatch):
    async with FakeCluster(1, versions) as own, FakeCluster(1, versions) as other:
        other.cluster_id, servers = "other", own.bootstrap_servers
        own.add_topic("orders"), other.add_topic("orders")
        own.brokers[1].endpoint = closed_port() if leads_to == "nothing" else other.brokers[1].endpoint
        if leads_to == "silence":
            other.brokers[1].is_paused = True
            monkeypatch.setattr(dialer, "_PATIENCE_S", 0.01)
        await ACTIONS[action](servers)
    assert {request.api for _, request in other.requests} <= IDENTIFYING
    assert {request.api for _, request in own.requests} - IDENTIFYING
    (warning,) = caplog.messages
    assert f"advertises {own.brokers[1].endpoint} " in warning
    assert f"so {servers} is used instead" in warning


@on_loop
async def test_each_broker_is_found_behind_its_own_forwarded_port():
    async with FakeCluster(3) as fake:
        cluster = cluster_of(fake.bootstrap_servers)
        forwarded = {node_id: broker.endpoint for node_id, broker in fake.brokers.items()}
        for node_id, broker in fake.brokers.items():
            broker.endpoint = Endpoint("127.0.0.1", node_id)
        await cluster.refresh(cluster.deadline())
        for channel in Channel:
            assert {each: (await cluster.connection(each, channel)).endpoint for each in forwarded} == forwarded
        await cluster.close()


@pytest.mark.parametrize("versions", [{}, OLD_KAFKA], ids=["new", "old"])
@on_loop
async def test_a_bootstrap_server_never_stands_in_for_another_broker(versions):
    async with FakeCluster(2, versions) as own, FakeCluster(2) as other:
        other.cluster_id, cluster = "other", cluster_of(str(own.brokers[1].endpoint))
        for node_id, broker in own.brokers.items():
            broker.endpoint = other.brokers[node_id].endpoint
        await cluster.refresh(cluster.deadline())
        with pytest.raises(ClientError, match="leads to cluster other, and not to cluster fake -> set the broker's"):
            await cluster.connection(2)
        await cluster.close()


@on_loop
async def test_a_new_cluster_id_is_accepted_only_if_a_bootstrap_server_has_it():
    async with FakeCluster(2) as fake:
        cluster = cluster_of(str(fake.brokers[1].endpoint))
        await cluster.refresh(cluster.deadline())
        before = await cluster.connection(2)
        await fake.brokers[1].stop()
        assert (await cluster.connection(2, Channel.GROUP)).is_open, "a known cluster needs no bootstrap server"
        fake.cluster_id = "created again"
        with pytest.raises(ClientError, match="leads to cluster created again"):
            await cluster.connection(2, Channel.FETCH)
        await fake.brokers[1].start()
        assert (await cluster.connection(2, Channel.FETCH)).is_open
        assert not before.is_open
        await cluster.close()


@on_loop
async def test_the_failure_of_an_address_that_has_worked_starts_no_search():
    async with FakeCluster(2) as fake:
        cluster = cluster_of(f"localhost:{fake.brokers[1].endpoint.port}")
        await cluster.refresh(cluster.deadline())
        await cluster.connection(2)
        await fake.brokers[2].stop()
        with pytest.raises(ClientError, match="Connection refused"):
            await cluster.connection(2, Channel.FETCH)
        assert fake.brokers[1].connections == 1
        await cluster.close()


@pytest.mark.parametrize("action", ACTIONS)
@on_loop
async def test_a_single_broker_is_not_confused_with_a_local_one_of_the_same_cluster_id(action):
    async with FakeCluster(1) as own, FakeCluster(1) as other:
        servers = own.bootstrap_servers
        own.add_topic("orders"), other.add_topic("orders")
        own.brokers[1].endpoint = other.brokers[1].endpoint
        await ACTIONS[action](servers)
    assert {request.api for _, request in other.requests} <= IDENTIFYING
    assert {request.api for _, request in own.requests} - IDENTIFYING


@pytest.mark.parametrize("has_connected", [False, True])
@on_loop
async def test_a_client_follows_its_new_bootstrap_servers_to_another_cluster(has_connected):
    """The console does this when a local cluster is created again at other ports."""
    async with FakeCluster(1) as first, FakeCluster(2) as second:
        second.cluster_id, cluster = "second", cluster_of(first.bootstrap_servers)
        if has_connected:
            await cluster.refresh(cluster.deadline())
        await first.brokers[1].stop()
        second.add_topic("orders")
        cluster.config = replace(cluster.config, bootstrap_servers=(second.brokers[1].endpoint,))
        await cluster.wait_for_topic("orders", cluster.deadline(5000))
        assert (await cluster.connection(2)).is_open
        await cluster.close()


@on_loop
async def test_a_local_copy_does_not_stand_in_for_a_single_broker_that_is_down():
    async with FakeCluster(1) as own, FakeCluster(1) as other:
        cluster, address = cluster_of(own.bootstrap_servers), own.brokers[1].endpoint
        own.brokers[1].endpoint = other.brokers[1].endpoint
        await cluster.refresh(cluster.deadline())
        await cluster.connection(1)
        await own.brokers[1].stop()
        with pytest.raises(ClientError, match=f"{address}: cannot connect"):
            await cluster.connection(1, Channel.FETCH)
        with pytest.raises(ClientError, match=f"{address}: cannot connect"):
            await Admin(cluster=cluster).prefer_current_broker(timeout_ms=5000)
        await cluster.close()
