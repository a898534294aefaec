"""What operators know from Apache Kafka has its effect in a whole cluster."""

import asyncio
import logging

import pytest

from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages import groups
from cluster.wire.messages.consumer_groups import ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest
from cluster.wire.messages.features import FeatureUpdateKey, UpdateFeaturesRequest
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.streams_groups import StreamsGroupHeartbeatRequest
from tests.sim.tiering.tiered_cluster import T0, TieredCluster

OFFSETS = TopicPartition(CONSUMER_OFFSETS, 0)
PLAIN = {"remote_storage_enable": "false", "segment_bytes": 2**20}
RATE = "leader.replication.throttled.rate"


async def coordinator(cluster):
    """Create the offsets topic as an operator, and return a function that sends a request to its only leader."""
    await cluster.admin.create_topic(NewTopic(name=CONSUMER_OFFSETS, partitions=1, replication_factor=3))
    await cluster.create(**PLAIN)
    await asyncio.sleep(1)
    return lambda request: cluster.call(request, OFFSETS)


def consumer_join(member_id="m", **fields):
    fields |= {"rebalance_timeout_ms": 1000, "subscribed_topic_names": ["t"], "topic_partitions": []}
    return ConsumerGroupHeartbeatRequest(group_id="g", member_id=member_id, **fields)


def classic_join(metadata=b"", **fields):
    protocols = [groups.JoinGroupRequestProtocol(name="p", metadata=metadata)]
    fields |= {"session_timeout_ms": 30_000, "rebalance_timeout_ms": 1000, "group_instance_id": "classic"}
    return groups.JoinGroupRequest(group_id="g", protocol_type="other", protocols=protocols, **fields)


@pytest.mark.parametrize("identity", [{"member_id": "m"}, {"group_instance_id": "static"}])
def test_a_removed_member_of_the_consumer_protocol_frees_its_partitions(identity):
    async def story(cluster):
        ask = await coordinator(cluster)
        assert (await ask(consumer_join(instance_id="static"))).assignment.topic_partitions
        left = await ask(groups.LeaveGroupRequest(group_id="g", members=[groups.MemberIdentity(**identity)]))
        assert list(left.members) == [groups.MemberResponse(**identity)]
        assert (await ask(consumer_join("next"))).assignment.topic_partitions

    TieredCluster().run(story)


def test_a_consumer_group_refuses_a_classic_member_without_repeating_its_id():
    async def story(cluster):
        ask = await coordinator(cluster)
        await ask(consumer_join())
        refusal = await ask(classic_join(member_id="old"))
        assert (refusal.error_code, refusal.member_id) == (ErrorCode.INCONSISTENT_GROUP_PROTOCOL, "")

    TieredCluster().run(story)


def test_a_consumer_learns_why_a_classic_group_cannot_be_upgraded():
    async def story(cluster):
        ask = await coordinator(cluster)
        await ask(classic_join())
        refusal = await ask(consumer_join())
        assert refusal.error_code == ErrorCode.GROUP_ID_NOT_FOUND
        assert "protocol" in refusal.error_message

    TieredCluster().run(story)


def test_the_size_of_a_group_follows_the_limit_of_the_offsets_topic():
    async def story(cluster):
        ask = await coordinator(cluster)

        async def rebalance():
            joined = await ask(classic_join())
            assignment = groups.SyncGroupRequestAssignment(member_id=joined.member_id, assignment=bytes(1_200_000))
            same = ("member_id", "generation_id", "protocol_type", "protocol_name")
            fields = {name: getattr(joined, name) for name in same}
            return (await ask(groups.SyncGroupRequest(group_id="g", assignments=[assignment], **fields))).error_code

        assert await rebalance() == ErrorCode.UNKNOWN_SERVER_ERROR
        await cluster.alter(CONSUMER_OFFSETS, max_message_bytes=2_000_000)
        assert await rebalance() == ErrorCode.NONE

    TieredCluster().run(story)


def test_the_feature_switches_the_consumer_protocol_off_and_on():
    async def story(cluster):
        ask = await coordinator(cluster)
        for level, upgrade_type, code in ((0, 2, ErrorCode.UNSUPPORTED_VERSION), (1, 1, ErrorCode.NONE)):
            update = FeatureUpdateKey(feature="group.version", max_version_level=level, upgrade_type=upgrade_type)
            assert not (await ask(UpdateFeaturesRequest(feature_updates=[update]))).error_code
            assert (await ask(consumer_join())).error_code == code
            assert (await ask(ConsumerGroupDescribeRequest(group_ids=["g"]))).groups[0].error_code == code

    TieredCluster().run(story)


def test_a_broker_serves_only_the_configured_group_protocols(caplog):
    async def story(cluster):
        logging.disable(logging.NOTSET)
        ask = await coordinator(cluster)
        for request in (consumer_join(), StreamsGroupHeartbeatRequest(group_id="g")):
            refusal = await ask(request)
            assert refusal.error_code == ErrorCode.UNSUPPORTED_VERSION
        assert caplog.text.count("to group.coordinator.rebalance.protocols") == 2

    TieredCluster({"group.coordinator.rebalance.protocols": "CLASSIC"}).run(story)


def test_producers_expire_at_their_own_interval():
    async def story(cluster):
        await cluster.create(**PLAIN)
        await cluster.write([1])
        assert cluster.replica().log.producers.entries
        await cluster.until(lambda: not cluster.replica().log.producers.entries, 5)

    settings = {"producer.id.expiration.ms": "2000", "producer.id.expiration.check.interval.ms": "500"}
    TieredCluster(settings | {"log.retention.check.interval.ms": "300000"}).run(story)


def test_a_tiny_throttle_holds_a_small_move_and_is_listed_only_while_it_is_set():
    async def story(cluster):
        # The list is as long as that of a topic with a thousand partitions.
        replicas = ",".join(f"{number}:{node}" for number in range(1000) for node in (1, 2, 3))
        await cluster.create(replicas=1, leader_replication_throttled_replicas=replicas, **PLAIN)
        await cluster.write(range(20), batch=10)
        source = cluster.state().leader
        target, broker = source % 3 + 1, ConfigResource(ResourceType.BROKER, str(source))
        assert not (await cluster.admin.describe_configs([broker], names=[RATE]))[broker]
        await cluster.admin.alter_configs(broker, [ConfigChange(RATE, "1")])
        assert (await cluster.admin.describe_configs([broker], names=[RATE]))[broker][0].value == "1"
        await cluster.admin.alter_partition_reassignments({T0: [target]})
        await asyncio.sleep(5)
        assert cluster.state().isr == (source,)
        await cluster.admin.alter_configs(broker, [ConfigChange(RATE, "100000")])
        await cluster.until(lambda: cluster.state().isr == (target,))

    TieredCluster().run(story)


def test_the_size_after_decompression_is_limited_for_each_record():
    async def story(cluster):
        await cluster.create(max_decompressed_message_bytes=200, **PLAIN)
        for sizes, code in (([150, 150], ErrorCode.NONE), ([10, 250], ErrorCode.INVALID_RECORD)):
            records = build_batch([NewRecord(None, bytes(size), 1) for size in sizes], compression=CompressionType.GZIP)
            topic = TopicProduceData(name="t", partition_data=[PartitionProduceData(records=records)])
            response = await cluster.call(ProduceRequest(acks=1, topic_data=[topic]), version_max=12)
            assert response.responses[0].partition_responses[0].error_code == code

    TieredCluster().run(story)


def test_an_upload_waits_until_the_segment_lags_by_size_or_by_age():
    async def story(cluster):
        await cluster.create(local_retention_ms=-1, remote_copy_lag_ms=15_000, remote_copy_lag_bytes=3000)
        await cluster.write(range(60))
        await asyncio.sleep(5)
        log = cluster.replica().log
        waiting = [each.size for each in log.segments.from_offset(cluster.state().remote.end_offset)]
        assert sum(waiting[1:]) < 3000 <= sum(waiting)
        await cluster.until(lambda: cluster.state().remote.end_offset == log.segments.active.base_offset, 15)

    TieredCluster().run(story)
