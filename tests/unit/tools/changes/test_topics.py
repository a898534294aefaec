"""A change of a topic does what was named, or says which part it has done."""

import asyncio

import pytest

from client.admin.admin import Admin
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.topics import DELETE_RECORDS
from tests.unit.client.fake_cluster import FakeCluster
from tools.changes.state_topics import STATE_TOPICS, check_cleanup
from tools.changes.topics import clear_topic


@pytest.mark.parametrize("topic", STATE_TOPICS)
@pytest.mark.parametrize("policy", ["delete", "compact,delete", "", None])
def test_a_topic_with_state_keeps_its_cleanup_policy(topic, policy):
    with pytest.raises(ConfigError, match="must keep its cleanup"):
        check_cleanup(topic, {"cleanup.policy": policy})


def test_other_settings_and_the_repair_of_a_policy_are_allowed():
    check_cleanup("_schemas", {"cleanup.policy": "compact", "min.insync.replicas": "2"})
    check_cleanup("orders", {"cleanup.policy": "delete"})


@pytest.mark.long
def test_nothing_is_emptied_while_a_partition_has_no_leader():
    async def main():
        async with FakeCluster(1) as fake:
            fake.add_topic("t", 2).logs[1].leader = -1
            async with Admin(bootstrap_servers=fake.bootstrap_servers, default_api_timeout_ms=1000) as admin:
                with pytest.raises(KafkaError, match="no record was deleted"):
                    await clear_topic(admin, "t")
            assert not fake.requests_of(DELETE_RECORDS)

    asyncio.run(main())


def test_an_error_names_the_partitions_that_were_emptied(monkeypatch):
    async def losing_a_leader(cluster, before, deadline, *, even_if_compacted):
        lost = {TopicPartition("t", 1): KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, "no leader")}
        return dict.fromkeys(before, 30) | lost

    monkeypatch.setattr("tools.changes.topics.delete_before", losing_a_leader)

    async def main():
        async with FakeCluster(1) as fake, Admin(bootstrap_servers=fake.bootstrap_servers) as admin:
            fake.add_topic("t", 3)
            with pytest.raises(KafkaError, match=r"only partitions 0, ?2 became empty"):
                await clear_topic(admin, "t")

    asyncio.run(main())
