"""Creating and deleting partitions counts toward the controller mutation quota (KIP-599)."""

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.results import (
    CreatedTopic,
    DeletedTopic,
    ExtendedTopic,
    PartitionsCreated,
    TopicsCreated,
    TopicsDeleted,
)
from cluster.security.quotas import QuotaEntity, QuotaPart
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.topics import (
    CreatableTopic,
    CreatePartitionsRequest,
    CreatePartitionsTopic,
    CreateTopicsRequest,
    DeleteTopicsRequest,
    DeleteTopicState,
)
from tests.unit.broker.api.rig import Broker, cluster_image, partition_image
from tests.unit.broker.network.wire_rig import on_loop

EXCEEDED = ErrorCode.THROTTLING_QUOTA_EXCEEDED
CLIENT = QuotaEntity(parts=(QuotaPart(kind="client-id", name="test"),))


def _limited(directory) -> Broker:
    """Return a broker that allows one partition per second with a burst of ten. Topic `a` has 15 partitions."""
    broker = Broker(directory, cluster_image({"a": [partition_image()] * 15}))
    broker.client_quotas.follow({CLIENT: {"controller_mutation_rate": 1.0}})
    return broker


def _new(*counts: int) -> CreateTopicsRequest:
    return CreateTopicsRequest(
        topics=[CreatableTopic(name=f"t{n}", num_partitions=count) for n, count in enumerate(counts)]
    )


def _longer() -> CreatePartitionsRequest:
    """Return a request that adds one partition to `a`."""
    return CreatePartitionsRequest(topics=[CreatePartitionsTopic(name="a", count=16)])


@on_loop
async def test_topics_are_created_until_the_quota_is_exhausted(tmp_path):
    broker = _limited(tmp_path)
    broker.controller.script = [TopicsCreated(topics=(CreatedTopic(name="t0"), CreatedTopic(name="t1")))]
    response = await broker.await_answer(_new(8, 7, 1), 7)
    assert [(topic.name, topic.error_code) for topic in response.topics] == [("t0", 0), ("t1", 0), ("t2", EXCEEDED)]
    assert response.throttle_time_ms == 5000
    broker.clock.advance(5000)
    broker.controller.script = [TopicsCreated(topics=(CreatedTopic(name="t0"),))]
    assert [topic.error_code for topic in (await broker.await_answer(_new(1), 7)).topics] == [0]


@on_loop
async def test_older_clients_are_served_and_then_throttled(tmp_path):
    broker = _limited(tmp_path)
    for name, throttle_time_ms in (("t0", 10_000), ("t0", 30_000)):
        broker.controller.script = [TopicsCreated(topics=(CreatedTopic(name=name),))]
        response = await broker.await_answer(_new(20), 5)
        assert ([topic.error_code for topic in response.topics], response.throttle_time_ms) == ([0], throttle_time_ms)


@on_loop
async def test_partitions_added_and_removed_count_as_well(tmp_path):
    broker = _limited(tmp_path)
    broker.controller.script = [TopicsDeleted(topics=(DeletedTopic(name="a", topic_id=bytes(16)),))]
    delete = DeleteTopicsRequest(topics=[DeleteTopicState(name="a")])
    assert (await broker.await_answer(delete, 6)).throttle_time_ms == 5000
    assert [item.error_code for item in (await broker.await_answer(delete, 6)).responses] == [EXCEEDED]
    assert [item.error_code for item in (await broker.await_answer(_longer(), 3)).results] == [EXCEEDED]
    broker.controller.script = [PartitionsCreated(topics=(ExtendedTopic(name="a"),))]
    assert (await broker.await_answer(_longer(), 2)).throttle_time_ms == 6000


@on_loop
async def test_auto_creation_respects_the_quota(tmp_path):
    broker = _limited(tmp_path)
    broker.controller.script = [TopicsCreated(topics=(CreatedTopic(name="t0"),))]
    await broker.await_answer(_new(11), 7)
    request = MetadataRequest(topics=[MetadataRequestTopic(name="new")], allow_auto_topic_creation=True)
    assert broker.call(request, 12) is not None
    assert len(broker.controller.commands) == 1


@pytest.mark.parametrize("version", [5, 7])
@on_loop
async def test_validate_only_uses_no_quota(tmp_path, version):
    broker = _limited(tmp_path)
    request = _new(1000)
    request.validate_only = True
    for _ in range(3):
        broker.controller.script = [TopicsCreated(topics=(CreatedTopic(name="t0"),))]
        assert (await broker.await_answer(request, version)).throttle_time_ms == 0
