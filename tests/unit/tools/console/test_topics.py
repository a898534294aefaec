"""Tests the API of the topic pages."""

import asyncio
from types import SimpleNamespace

import pytest

from client.admin.admin import Admin
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.cluster_admin import ALTER_PARTITION_REASSIGNMENTS
from tests.unit.client.fake_cluster import FakeCluster
from tools.console.topics import list_topics, reassign
from tools.http.arguments import Arguments, BadRequest


def test_a_cluster_that_was_never_reached_gives_its_error_and_not_an_empty_list():
    async def current_monitor():
        return SimpleNamespace(snapshot=None, error=KafkaError(ErrorCode.NETWORK_EXCEPTION, "connection refused"))

    with pytest.raises(KafkaError, match="connection refused"):
        asyncio.run(list_topics(SimpleNamespace(current_monitor=current_monitor), Arguments({})))


def test_a_partition_moves_only_to_as_many_brokers_in_service():
    async def main():
        async with FakeCluster(3) as fake, Admin({"bootstrap.servers": fake.bootstrap_servers}) as admin:
            fake.add_topic("orders", 2, rf=2)
            session = SimpleNamespace(admin=admin, monitor=SimpleNamespace(hurry=lambda: None))

            async def move(brokers):
                await reassign(session, Arguments({"name": "orders", "partition": "1", "brokers": brokers}))

            for brokers, refusal in ("3, 4", "in service"), ("3, 3", "has 2 replicas"), ("1 2 3", "has 2 replicas"):
                with pytest.raises(BadRequest, match=refusal):
                    await move(brokers)
            await move("3, 1")
            fake.topics["orders"].logs[1].leader = -1
            with pytest.raises(BadRequest, match="has no leader"):
                await move("3, 1")
            return fake.requests_of(ALTER_PARTITION_REASSIGNMENTS)

    [request] = asyncio.run(main())
    assert [(each.partition_index, list(each.replicas)) for each in request.topics[0].partitions] == [(1, [3, 1])]
