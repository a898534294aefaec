"""Tests for the admin client."""

import pytest

from client.admin.admin import (
    HIGH_WATERMARK,
    Admin,
    AlterOperation,
    ConfigChange,
    ConfigResource,
    ConfigSource,
    CreatedTopic,
    NewTopic,
    ResourceType,
)
from client.errors import ClientError
from client.offsets import EARLIEST, LATEST
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.list_offsets import LIST_OFFSETS, ListOffsetsRequest, ListOffsetsResponse
from cluster.wire.messages.metadata import METADATA
from cluster.wire.messages.topics import (
    CREATE_PARTITIONS,
    CREATE_TOPICS,
    DELETE_TOPICS,
    CreatableTopicResult,
    CreateTopicsResponse,
)
from cluster.wire.messages.transactions import DESCRIBE_PRODUCERS, LIST_TRANSACTIONS, ProducerState
from tests.unit.client.admin.rig import run
from tests.unit.client.fake_cluster import FakeBroker, FakeCluster, InjectedFault, answer_list_offsets

ORDERS = ConfigResource(ResourceType.TOPIC, "orders")


def test_the_cluster_is_described_with_its_brokers_in_order() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        described = await admin.describe_cluster()
        assert (described.cluster_id, described.controller_id) == ("fake", 1)
        assert [broker.node_id for broker in described.brokers] == [1, 2, 3]

    run(scenario)


def test_create_topic_applies_and_returns_the_requested_settings() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        wanted = NewTopic(name="orders", partitions=4, replication_factor=2, configs={"retention.ms": "1"})
        created = await admin.create_topic(wanted)
        assert (created.partitions, created.replication_factor) == (4, 2)
        assert created.topic_id == fake.topics["orders"].topic_id
        assert [(entry.name, entry.value, entry.source) for entry in created.configs] == [
            ("min.insync.replicas", "1", ConfigSource.DEFAULT),
            ("retention.ms", "1", ConfigSource.TOPIC),
        ]
        assert fake.requests[-1][0] == 1, "the controller is asked"

    run(scenario)


def test_omitted_partition_and_replica_counts_are_left_to_the_broker() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        await admin.create_topic(NewTopic(name="orders"), validate_only=True)
        (request,) = fake.requests_of(CREATE_TOPICS)
        assert (request.topics[0].num_partitions, request.topics[0].replication_factor) == (-1, -1)
        assert not fake.topics

    run(scenario)


def test_each_topic_of_a_call_has_its_own_result() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.add_topic("old")
        results = await admin.create_topics([NewTopic(name="old"), NewTopic(name="new")])
        assert isinstance(results["new"], CreatedTopic)
        assert isinstance(results["old"], ClientError)
        assert str(results["old"]) == (
            "TOPIC_ALREADY_EXISTS old: Topic exists -> choose another name, or use the existing topic"
        )
        deleted = await admin.delete_topics(["old", "absent"])
        assert deleted["old"] is None
        assert isinstance(deleted["absent"], KafkaError)

    run(scenario)


def test_topic_exists_after_a_lost_response_notes_that_the_first_attempt_may_have_created_it() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.script(CREATE_TOPICS, InjectedFault.CLOSE_AFTER)
        with pytest.raises(ClientError, match="this call may have succeeded"):
            await admin.create_topic(NewTopic(name="orders"))

    run(scenario)


def test_the_error_of_a_retry_gives_no_advice_that_assumes_a_failure() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.add_topic("orders")
        fake.script(CREATE_PARTITIONS, InjectedFault.CLOSE_AFTER)
        with pytest.raises(ClientError, match="may have succeeded") as raised:
            await admin.create_partitions("orders", 2)
        assert raised.value.advice.startswith("check whether it has taken effect")
        assert "more than the current" not in raised.value.advice

    run(scenario)


def test_a_change_without_a_response_may_have_succeeded() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        await admin.describe_cluster()
        fake.script(CREATE_TOPICS, InjectedFault.SILENCE)
        with pytest.raises(ClientError, match=r"REQUEST_TIMED_OUT.*this call may have succeeded"):
            await admin.create_topic(NewTopic(name="orders"), timeout_ms=100)

    run(scenario)


@pytest.mark.parametrize("lost", ["lookup", "validation"])
def test_an_error_has_no_note_if_no_earlier_attempt_can_have_changed_anything(lost) -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.add_topic("orders")
        fake.script(METADATA if lost == "lookup" else CREATE_TOPICS, InjectedFault.CLOSE_AFTER)
        with pytest.raises(ClientError, match="TOPIC_ALREADY_EXISTS") as raised:
            await admin.create_topic(NewTopic(name="orders"), validate_only=lost == "validation")
        assert "may have" not in str(raised.value)

    run(scenario)


def test_not_controller_is_retried() -> None:
    def refuse(broker: FakeBroker, request: object) -> CreateTopicsResponse:
        return CreateTopicsResponse(topics=[CreatableTopicResult(name="orders", error_code=ErrorCode.NOT_CONTROLLER)])

    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.script(CREATE_TOPICS, refuse)
        await admin.create_topic(NewTopic(name="orders"))
        assert len(fake.requests_of(CREATE_TOPICS)) == 2

    run(scenario)


def test_topics_are_listed_by_name_and_internal_ones_on_request() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        for name in ("b", "a", "__consumer_offsets"):
            fake.add_topic(name).is_internal = name.startswith("__")
        assert [topic.name for topic in await admin.list_topics()] == ["a", "b"]
        assert [topic.name for topic in await admin.list_topics(internal=True)] == ["__consumer_offsets", "a", "b"]

    run(scenario)


def test_describing_a_topic_never_creates_it() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.auto_create = True
        results = await admin.describe_topics(["absent"])
        assert isinstance(results["absent"], KafkaError)
        assert not fake.topics

    run(scenario)


def test_a_new_topic_is_waited_for_until_every_partition_has_a_leader() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.add_topic("orders", 2).logs[1].leader = -1
        with pytest.raises(ClientError, match="orders/1: the partition has no leader"):
            await admin.wait_for_topic("orders", timeout_ms=100)
        fake.topics["orders"].logs[1].leader = 2
        assert (await admin.wait_for_topic("orders")).partitions[1].leader_id == 2

    run(scenario)


def test_the_partition_count_can_grow_but_not_shrink() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.add_topic("orders", 2)
        await admin.create_partitions("orders", 5)
        assert len(fake.topics["orders"].logs) == 5
        with pytest.raises(ClientError, match="partitions cannot be removed"):
            await admin.create_partitions("orders", 3)

    run(scenario)


def test_a_configuration_is_changed_key_by_key() -> None:
    """KIP-339."""

    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.add_topic("orders").configs = {"a": "1", "b": "2"}
        changes = [ConfigChange("a", "9"), ConfigChange("b", None, AlterOperation.DELETE)]
        await admin.alter_configs(ORDERS, changes)
        entries = (await admin.describe_configs([ORDERS]))[ORDERS]
        assert not isinstance(entries, KafkaError)
        assert [(entry.name, entry.value) for entry in entries if entry.source is ConfigSource.TOPIC] == [("a", "9")]

    run(scenario)


def test_broker_configs_are_requested_from_that_broker() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        await admin.describe_configs([ConfigResource(ResourceType.BROKER, "3")])
        assert fake.requests[-1][0] == 3

    run(scenario)


def test_list_offsets_queries_every_leader_and_reports_errors_per_partition() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        topic = fake.add_topic("orders", 3)
        topic.logs[0].append(build_batch([NewRecord(b"k", b"v", 100), NewRecord(b"k", b"v", 200)]))
        topic.logs[1].start = topic.logs[1].end = 7
        wanted = {TopicPartition("orders", 0): LATEST, TopicPartition("orders", 1): EARLIEST}
        wanted |= {TopicPartition("orders", 9): LATEST, TopicPartition("absent", 0): LATEST}
        results = await admin.list_offsets(wanted)
        reported = {
            str(partition): result.code.name if isinstance(result, KafkaError) else result.offset
            for partition, result in results.items()
        }
        absent = "UNKNOWN_TOPIC_OR_PARTITION"
        assert reported == {"orders-0": 2, "orders-1": 7, "orders-9": absent, "absent-0": absent}
        (found,) = (await admin.list_offsets({TopicPartition("orders", 0): 101})).values()
        assert not isinstance(found, KafkaError)
        assert (found.offset, found.timestamp) == (1, 200)

    run(scenario)


def test_list_offsets_is_retried_after_a_leader_change() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        log = fake.add_topic("orders").logs[0]

        def moves(broker: FakeBroker, request: ListOffsetsRequest) -> ListOffsetsResponse:
            log.leader, log.leader_epoch = 2, 1
            return answer_list_offsets(broker, request)

        fake.script(LIST_OFFSETS, moves)
        (found,) = (await admin.list_offsets({TopicPartition("orders", 0): LATEST})).values()
        assert not isinstance(found, KafkaError)
        assert found.offset == 0
        assert [node_id for node_id, request in fake.requests if request.api is LIST_OFFSETS] == [1, 2]

    run(scenario)


def test_records_are_deleted_up_to_an_offset() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        topic = fake.add_topic("orders", 3)
        for log in topic.logs:
            log.end = 10
        before = {TopicPartition("orders", number): offset for number, offset in enumerate((4, HIGH_WATERMARK, 11))}
        results = await admin.delete_records(before)
        first, second, third = results.values()
        assert (first, second) == (4, 10)
        assert isinstance(third, KafkaError)
        assert third.code is ErrorCode.OFFSET_OUT_OF_RANGE

    run(scenario)


def test_older_api_versions_are_used_with_old_brokers() -> None:
    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        created = await admin.create_topic(NewTopic(name="orders", partitions=1, replication_factor=1))
        assert (created.partitions, created.configs) == (-1, ())
        assert (await admin.delete_topics(["orders"])) == {"orders": None}

    run(scenario, versions={CREATE_TOPICS: range(2, 3), DELETE_TOPICS: range(1, 2)})


def test_transaction_filters_are_not_silently_dropped_for_an_old_broker() -> None:
    """KIP-994, KIP-1152."""

    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        for filters in ({"min_duration_ms": 0}, {"pattern": "a.*"}):
            with pytest.raises(ClientError, match="the broker does not support this filter"):
                await admin.list_transactions(**filters)  # type: ignore[arg-type]
        assert await admin.list_transactions() == []

    run(scenario, versions={LIST_TRANSACTIONS: range(1)})


def test_producers_are_described_by_the_partition_leader() -> None:
    """KIP-664."""

    async def scenario(fake: FakeCluster, admin: Admin) -> None:
        fake.add_topic("orders", 2)
        first, second, absent = (TopicPartition("orders", number) for number in (0, 1, 7))
        fake.transactions.producers[first] = [ProducerState(producer_id=9, producer_epoch=1, last_sequence=4)]
        found = await admin.describe_producers([first, second, absent])
        (producer,) = found[first]  # type: ignore[misc]
        assert (producer.producer_id, producer.last_sequence, producer.transaction_start) == (9, 4, None)
        assert found[second] == ()
        assert isinstance(found[absent], KafkaError)
        requested = [(node, request) for node, request in fake.requests if request.api is DESCRIBE_PRODUCERS]
        assert [node for node, _ in requested] == [1, 2]

    run(scenario)
