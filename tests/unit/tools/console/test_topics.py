"""Tests the API of the topic pages."""

import asyncio
from types import SimpleNamespace

import pytest

from client.admin.admin import Admin
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.cluster_admin import ALTER_PARTITION_REASSIGNMENTS
from cluster.wire.messages.list_offsets import LIST_OFFSETS
from tests.unit.client.fake_cluster import FakeCluster, answer_list_offsets
from tools.console import topics
from tools.console.topics import activity, list_topics, reassign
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


def test_records_are_counted_only_for_the_listed_topics_and_only_if_every_partition_is_known(monkeypatch):
    monkeypatch.setattr(topics, "_ACTIVE_PARTITIONS_MAX", 8)

    async def main():
        async with FakeCluster(1) as fake, Admin({"bootstrap.servers": fake.bootstrap_servers}) as admin:
            for name, partitions in ("wide", 5), ("kept", 2), ("empty", 1), ("down", 2), ("denied", 1), ("other", 1):
                fake.add_topic(name, partitions)
            for log, offsets in zip(fake.topics["kept"].logs, [(3, 10), (0, 5)], strict=True):
                log.start, log.end = offsets
            fake.topics["down"].logs[1].leader = -1
            snapshot = SimpleNamespace(health=SimpleNamespace(topics=await admin.list_topics()))
            fake.script(LIST_OFFSETS, deny_the_first)
            session = SimpleNamespace(
                reachable_admin=lambda: asyncio.sleep(0, admin), monitor=SimpleNamespace(snapshot=snapshot)
            )
            found = await activity(session, Arguments({"names": "wide,kept,empty,down,denied"}))
            return found["topics"], fake.requests_of(LIST_OFFSETS)

    def deny_the_first(broker, request):
        response = answer_list_offsets(broker, request)
        response.topics[0].partitions[0].error_code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
        return response

    found, requests = asyncio.run(main())
    assert {each["name"]: (each["records_max"], each["uncounted"]) for each in found} == {
        "kept": (12, None),
        "empty": (0, None),
        "down": (None, "no leader"),
        "denied": (None, "no offsets"),
        "wide": (None, "too many partitions"),
    }
    asked = [[each.name for each in request.topics] for request in requests]
    assert asked == [["denied", "empty", "kept"], ["empty", "kept"], ["empty", "kept"]]
