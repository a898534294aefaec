"""Tests for cluster access: bootstrap, the connection pool, metadata and retries."""

import asyncio
import gc
import itertools
from collections.abc import Awaitable, Callable

import pytest

from client.errors import ClientError, failure
from client.network.client import Channel, Cluster
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.seams import Clock
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.messages.metadata import METADATA, MetadataRequest, MetadataResponse
from tests.fakes.clocks import FastForwardClock
from tests.unit.client.fake_cluster import FakeBroker, FakeCluster, InjectedFault, answer_metadata
from tests.unit.client.network.rig import cluster_of

ORDERS = TopicPartition("orders", 0)


def run(
    scenario: Callable[[FakeCluster, Cluster], Awaitable[None]], *, brokers: int = 3, clock: Clock | None = None
) -> None:
    async def main() -> None:
        async with FakeCluster(brokers) as fake, asyncio.timeout(10):
            cluster = cluster_of(fake.bootstrap_servers, clock)
            try:
                await scenario(fake, cluster)
            finally:
                await cluster.close()

    asyncio.run(main())


def test_one_live_bootstrap_server_is_enough() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        await fake.brokers[1].stop()
        await fake.brokers[3].stop()
        await cluster.open(5000)
        assert (await cluster.any_connection()).endpoint == fake.brokers[2].endpoint

    run(scenario)


def test_a_silent_bootstrap_server_does_not_hold_up_the_others() -> None:
    async def main() -> None:
        async with FakeCluster(2) as fake, asyncio.timeout(10):
            fake.script(API_VERSIONS, InjectedFault.SILENCE)
            cluster = cluster_of(fake.bootstrap_servers, socket_connection_setup_timeout_ms=200)
            await cluster.open(5000)
            await cluster.close()

    asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize("succeeds", list(itertools.product((False, True), repeat=3))[1:])
def test_of_simultaneous_connections_the_first_address_wins_and_no_failure_is_logged(succeeds, caplog) -> None:
    async def main() -> None:
        cluster = cluster_of("127.0.0.1:1,127.0.0.1:2,127.0.0.1:3", socket_connection_setup_timeout_ms=4)
        endpoints, all_started = list(cluster.config.bootstrap_servers), asyncio.Event()

        async def connect(endpoint, _channel):
            if endpoint == endpoints[-1]:
                asyncio.get_running_loop().call_soon(all_started.set)
            await all_started.wait()
            if not succeeds[endpoints.index(endpoint)]:
                raise ClientError(ErrorCode.NETWORK_EXCEPTION, "refused")
            return endpoint

        cluster._connection_to = connect
        assert await cluster._connect_to_any(endpoints) == endpoints[succeeds.index(True)]

    gc.collect()
    caplog.clear()
    asyncio.run(main())
    gc.collect()
    assert not caplog.records


def test_a_bootstrap_server_that_dies_before_its_first_response_is_replaced_by_another() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        fake.script(METADATA, InjectedFault.CLOSE, InjectedFault.CLOSE)
        await cluster.open(5000)
        assert sorted(node_id for node_id, request in fake.requests if request.api is METADATA) == [1, 2, 3]

    run(scenario)


@pytest.mark.parametrize(("is_one_preferred", "tried"), [(False, 3), (True, 1)])
def test_opening_tries_each_permitted_server_once(is_one_preferred: bool, tried: int) -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        if is_one_preferred:
            cluster.preferred_broker = fake.brokers[2].endpoint
        fake.script(METADATA, *[InjectedFault.CLOSE] * 4)
        with pytest.raises(ClientError, match="the broker closed the connection"):
            await cluster.open(5000)
        assert len(fake.requests_of(METADATA)) == tried

    run(scenario)


def test_a_broker_that_dies_during_the_setup_of_a_later_connection_is_not_said_to_require_tls() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        await cluster.refresh(cluster.deadline())
        fake.script(API_VERSIONS, InjectedFault.CLOSE)
        with pytest.raises(ClientError, match=r"ApiVersions v\d+ got no response -> check that the broker is running"):
            await cluster.connection(1, Channel.FETCH)

    run(scenario)


def test_the_error_names_every_address_if_none_is_reachable() -> None:
    async def main() -> None:
        async with FakeCluster(2) as fake:
            servers = fake.bootstrap_servers
        cluster = cluster_of(servers)
        with pytest.raises(ClientError, match="Connection refused -> check that the cluster is running") as raised:
            await cluster.open(5000)
        assert sorted(raised.value.subject.split(", ")) == sorted(servers.split(","))
        await cluster.close()

    asyncio.run(main())


def test_callers_share_a_connection_but_channels_do_not() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        await cluster.refresh(cluster.deadline())
        first, second = await asyncio.gather(cluster.connection(2), cluster.connection(2))
        assert first is second is cluster.ready_connection(2)
        assert await cluster.connection(2, Channel.FETCH) is not first

    run(scenario)


def test_a_lost_connection_is_replaced() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        await cluster.refresh(cluster.deadline())
        first = await cluster.connection(2)
        first.abort()
        assert cluster.ready_connection(2) is None
        second = await cluster.connection(2)
        assert second.is_open

    run(scenario)


def test_when_all_known_brokers_are_gone_the_bootstrap_servers_are_asked_again() -> None:
    """KIP-899."""

    async def main() -> None:
        async with FakeCluster(1) as old, FakeCluster(1) as new, asyncio.timeout(10):
            cluster = cluster_of(f"{old.bootstrap_servers},{new.bootstrap_servers}")
            await old.brokers[1].stop()
            await cluster.refresh(cluster.deadline())
            await new.brokers[1].stop()
            await old.brokers[1].start()
            await cluster.retrying(lambda: cluster.refresh(cluster.deadline()), cluster.deadline())
            assert cluster.metadata.brokers[1].endpoint == old.brokers[1].endpoint
            await cluster.close()

    asyncio.run(main())


def test_the_leader_is_found_again_after_it_moved() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        log = fake.add_topic("orders").logs[0]
        deadline = cluster.deadline()
        connection, epoch = await cluster.leader_connection(ORDERS, deadline)
        assert (connection.endpoint, epoch) == (fake.brokers[1].endpoint, 0)
        log.leader, log.leader_epoch = 3, 1

        async def attempt() -> int:
            connection, epoch = await cluster.leader_connection(ORDERS, deadline)
            if connection.endpoint != fake.brokers[3].endpoint:
                raise failure(ErrorCode.NOT_LEADER_OR_FOLLOWER, "orders/0")
            return epoch

        assert await cluster.retrying(attempt, deadline) == 1

    run(scenario)


def test_a_broker_with_stale_metadata_is_not_the_only_one_queried() -> None:
    """The broker may be partitioned from the other nodes but still reachable by clients."""

    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        fake.add_topic("orders")
        for _ in range(4):
            await cluster.refresh(cluster.deadline())
        requested = [node_id for node_id, request in fake.requests if isinstance(request, MetadataRequest)]
        assert all(one != following for one, following in itertools.pairwise(requested[1:]))

    run(scenario)


def test_retries_end_at_the_deadline_with_the_last_error() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        fake.add_topic("orders", leader=-1)
        deadline = cluster.deadline(20)
        with pytest.raises(ClientError, match="orders/0: the partition has no leader; gave up after 20 ms"):
            await cluster.retrying(lambda: cluster.leader_connection(ORDERS, deadline), deadline)
        assert len(fake.requests_of(METADATA)) > 2

    run(scenario, clock=FastForwardClock())


def test_a_non_retriable_error_is_raised_immediately() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        deadline = cluster.deadline()
        with pytest.raises(ClientError) as raised:
            await cluster.retrying(lambda: cluster.leader_connection(ORDERS, deadline), deadline)
        assert raised.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        assert len(fake.requests_of(METADATA)) == 1

    run(scenario)


def test_an_added_partition_is_discovered_automatically() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        topic = fake.add_topic("orders")
        await cluster.leader_connection(ORDERS, cluster.deadline())
        topic.logs += fake.add_topic("more", 1).logs
        await cluster.leader_connection(TopicPartition("orders", 1), cluster.deadline())

    run(scenario)


def test_a_topic_being_created_is_waited_for() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        def not_yet(broker: FakeBroker, request: MetadataRequest) -> MetadataResponse:
            response = answer_metadata(broker, request)
            if len(fake.requests_of(METADATA)) == 2:
                fake.add_topic("orders", 4)
            return response

        fake.script(METADATA, not_yet, not_yet)
        assert len((await cluster.wait_for_topic("orders", cluster.deadline())).partitions) == 4
        assert len(fake.requests_of(METADATA)) == 3

    run(scenario)


def test_metadata_without_brokers_is_ignored() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        fake.script(METADATA, lambda broker, request: MetadataResponse())
        with pytest.raises(ClientError, match="its metadata lists no brokers yet"):
            await cluster.refresh(cluster.deadline())
        await cluster.refresh(cluster.deadline())
        assert sorted(cluster.metadata.brokers) == [1, 2, 3]

    run(scenario)


def test_background_refreshes_survive_failures_and_notify_listeners() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        received = asyncio.Event()
        cluster.subscribe(received.set)
        fake.script(METADATA, InjectedFault.CLOSE, InjectedFault.CLOSE)
        cluster.request_refresh()
        while not cluster.metadata.brokers:
            await received.wait()
            received.clear()
        assert len(fake.requests_of(METADATA)) == 3

    run(scenario)


def test_old_metadata_is_refreshed() -> None:
    async def main() -> None:
        async with FakeCluster(1) as fake, asyncio.timeout(10):
            cluster = cluster_of(fake.bootstrap_servers, metadata_max_age_ms=0)
            fake.add_topic("orders")
            for _ in range(3):
                await cluster.topic("orders", cluster.deadline())
            assert len(fake.requests_of(METADATA)) == 3
            await cluster.close()

    asyncio.run(main())


def test_a_lookup_asks_only_for_its_topic_and_the_expected_ones() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        for name in "abcde":
            fake.add_topic(name)
        await cluster.topic("a", cluster.deadline())
        await cluster.topic("b", cluster.deadline())
        cluster.expect("acde")
        for name in "abcde":
            await cluster.topic(name, cluster.deadline())
        asked = ["".join(topic.name for topic in request.topics) for request in fake.requests_of(METADATA)]
        assert asked == ["a", "b", "cde"]

    run(scenario)


def test_the_lookup_of_a_new_topic_leaves_stale_metadata_to_be_refreshed() -> None:
    async def scenario(fake: FakeCluster, cluster: Cluster) -> None:
        for name in "ab":
            fake.add_topic(name)
        topic = await cluster.topic("a", cluster.deadline())
        fake.add_topic("a", 2)
        cluster.metadata.brokers.clear()
        with pytest.raises(ClientError):
            cluster.leader_of(topic, 0)
        await cluster.topic("b", cluster.deadline())
        assert len((await cluster.topic("a", cluster.deadline())).partitions) == 2

    run(scenario)
