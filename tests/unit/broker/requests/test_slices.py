"""What a client sees of requests that are decoded, served and encoded in steps."""

import asyncio
import gc
from dataclasses import replace

import pytest

from broker.api.groups.classic_groups import GroupsApi
from broker.coordinator.effects import Effects, Reply
from broker.requests.registry import ApiTable
from broker.requests.slices import PATIENCE_MS
from cluster.errors import ErrorCode
from cluster.metadata.results import CreatedTopic, TopicsCreated
from cluster.security.acls import AclOperation, AclResourceType
from cluster.security.quotas import QuotaEntity, QuotaPart
from cluster.tasks import steps
from cluster.wire.headers import decode_response
from cluster.wire.messages.groups import ListedGroup, ListGroupsResponse
from cluster.wire.messages.metadata import MetadataRequest
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from cluster.wire.messages.topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest
from tests.fakes.work import longest_turn
from tests.unit.broker.api.guards.guarded import GuardedBroker, entry
from tests.unit.broker.api.rig import Broker, batch, cluster_image, partition_image, turn
from tests.unit.broker.network.wire_rig import Client, frames, list_groups, on_loop, sent

PARTITIONS = 25


@pytest.fixture(autouse=True)
def _small_steps(monkeypatch):
    monkeypatch.setattr(steps, "WORK_PER_STEP", 10)


async def settle(turns=200):
    for _ in range(turns):
        await turn()


def leader(directory):
    broker = Broker(directory, cluster_image({"t": [partition_image(replicas=(1,))] * PARTITIONS}))
    return broker, [broker.replicas.add("t", number) for number in range(PARTITIONS)], Client(table=broker.table)


def produce(correlation_id, numbers, value, acks=1):
    partitions = [PartitionProduceData(index=number, records=batch(value)) for number in numbers]
    request = ProduceRequest(acks=acks, topic_data=[TopicProduceData(name="t", partition_data=partitions)])
    return sent(request, 9, correlation_id)


def create(names, partitions=1):
    return sent(CreateTopicsRequest(topics=[CreatableTopic(name=n, num_partitions=partitions) for n in names]), 4, 1)


@pytest.mark.parametrize("acks", [0, 1, -1])
@on_loop
async def test_a_later_request_takes_effect_after_the_last_slice(tmp_path, acks):
    _, partitions, client = leader(tmp_path)
    client.send(produce(1, range(PARTITIONS), "first", acks) + produce(2, [PARTITIONS - 1], "second"))
    assert partitions[-1].log.log_end_offset == 0
    await settle()
    client.send(client.unread)
    responses = [decode_response(ProduceResponse, 9, frame) for frame in frames(client.received)]
    offsets = [[each.base_offset for each in topic.partition_responses] for one in responses for topic in one.responses]
    assert offsets == ([[0] * PARTITIONS, [1]] if acks else [[1]])
    assert all(b"first" in bytes(each.log.read(0, 1000, 1, min_one_batch=True).data) for each in partitions)


@pytest.mark.long
@pytest.mark.parametrize("turns", range(8))
@on_loop
async def test_the_work_ends_with_its_connection(tmp_path, turns, recwarn):
    _, partitions, client = leader(tmp_path)
    client.send(produce(1, range(PARTITIONS), "a"))
    await settle(turns)
    client.lose()
    written = [each.log.log_end_offset for each in partitions]
    await settle()
    assert [each.log.log_end_offset for each in partitions] == written
    assert all(task.done() for task in client.spawner.tasks)
    del client
    gc.collect()
    assert not [str(each.message) for each in recwarn if "never awaited" in str(each.message)]


@on_loop
async def test_a_large_request_that_is_truncated_closes_the_connection(tmp_path):
    _, partitions, client = leader(tmp_path)
    body = produce(1, range(PARTITIONS), "a")[4:-9]
    client.send(len(body).to_bytes(4) + body)
    await settle()
    assert (client.transport.closed, partitions[0].log.log_end_offset) == (True, 0)


@on_loop
async def test_the_time_of_all_slices_counts_towards_the_request_quota(tmp_path):
    broker, _, client = leader(tmp_path)
    entity = QuotaEntity(parts=(QuotaPart(kind="client-id", name="c"),))
    client.client_quotas.follow({entity: {"request_percentage": 1.0}})
    append = broker.replicas.append

    def slow_append(*arguments, **options):
        client.clock.time_ms += 100
        return append(*arguments, **options)

    broker.replicas.append = slow_append
    client.send(produce(1, range(PARTITIONS), "a"))
    await settle()
    assert decode_response(ProduceResponse, 9, client.received[4:]).throttle_time_ms > 0


@on_loop
async def test_duplicates_reach_the_controller_in_one_command(tmp_path):
    broker, _, client = leader(tmp_path)
    controller = broker.controller
    controller.on_command = lambda command: controller.script.append(
        TopicsCreated(topics=tuple(CreatedTopic(name=topic.name) for topic in command.topics))
    )
    client.send(create("abcdea"))
    await settle()
    assert ["".join(topic.name for topic in command.topics) for command in controller.commands] == ["aa", "bc", "de"]


@on_loop
async def test_a_command_creates_nearly_a_thousand_partitions(tmp_path, monkeypatch):
    monkeypatch.setattr(steps, "WORK_PER_STEP", 1000)
    broker, _, client = leader(tmp_path)
    sizes = []

    async def submit(command, *_, **__):
        sizes.append(100 * len(command.topics))
        return TopicsCreated(topics=tuple(CreatedTopic(name=topic.name) for topic in command.topics))

    broker.controller.submit = submit
    client.send(create(map(str, range(20)), 100))
    await settle()
    assert sizes == [900, 900, 200]


@on_loop
async def test_a_slice_without_a_response_delays_the_next_only_briefly(tmp_path):
    broker, _, client = leader(tmp_path)
    waiting = []

    async def submit(command, *_, **__):
        waiting.append(command)
        await asyncio.Event().wait()

    broker.controller.submit = submit
    client.send(create("abcdef"))
    for count in (1, 2, 3):
        await settle()
        assert len(waiting) == count
        broker.clock.advance(PATIENCE_MS)


@pytest.mark.long
@pytest.mark.parametrize(
    ("frame", "count"),
    [
        (create("abc", 4000), 3),
        (create(map(str, range(10_001))), 10_001),
        (sent(DeleteTopicsRequest(topic_names=list(map(str, range(10_001)))), 4, 1), 10_001),
    ],
    ids=["partitions", "new topics", "deleted topics"],
)
@on_loop
async def test_the_limits_of_a_request_apply_to_all_its_slices_together(tmp_path, monkeypatch, frame, count):
    monkeypatch.setattr(steps, "WORK_PER_STEP", 1000)
    broker, _, client = leader(tmp_path)
    client.send(frame)
    await settle(500)
    assert client.received.count(ErrorCode.POLICY_VIOLATION.to_bytes(2)) >= count
    assert broker.controller.commands == []
    if count == 3:
        assert "12000; 10000" in decode_response(CreateTopicsResponse, 4, client.received[4:]).topics[0].error_message


class Shards:
    """A coordinator whose shards have ten groups each."""

    group_count = 10

    def __init__(self, count):
        self.partitions = tuple(range(count))

    def query_partition(self, _partition, query, _waiter):
        for reply in query(self).replies:
            reply.waiter.respond(reply.response)

    def list_groups(self, waiter, *_):
        return Effects(replies=[Reply(waiter, [ListedGroup(group_id="g") for _ in range(self.group_count)])])


@on_loop
async def test_a_listing_pauses_between_large_shards():
    async def listed(shards):
        client = Client(table=ApiTable([GroupsApi(groups=Shards(shards))]))

        async def ask():
            client.send(list_groups(1))
            await settle()

        _, lines = await longest_turn(ask)
        assert len(decode_response(ListGroupsResponse, 4, client.received[4:]).groups) == 10 * shards
        return lines

    await listed(1)
    assert await listed(40) < 2 * await listed(10)


@on_loop
async def test_clients_share_one_large_metadata_response_and_a_stale_one_is_not_cached(tmp_path):
    broker, _, _ = leader(tmp_path)
    first, second = (asyncio.ensure_future(broker.call(MetadataRequest(topics=None), 12)) for _ in range(2))
    broker.controller.image = cluster_image()
    newer = broker.call(MetadataRequest(topics=None), 12)
    assert await first is await second
    assert broker.call(MetadataRequest(topics=None), 12) == newer != await first


@pytest.mark.parametrize("turns", range(12))
@on_loop
async def test_a_hidden_topic_that_is_created_during_a_pause_stays_hidden(tmp_path, turns):
    names = [f"a{number}" for number in range(PARTITIONS)]
    broker = await GuardedBroker(tmp_path, []).start()
    rights = [entry("ann", AclOperation.DESCRIBE, AclResourceType.TOPIC, name) for name in (*broker.topics, *names)]

    def show(*more):
        topics = broker.topics | {name: [partition_image()] for name in (*names, *more)}
        broker.show(replace(cluster_image(topics), acls=frozenset(rights)))

    show()
    response = asyncio.ensure_future(broker.answer("ann", MetadataRequest(topics=None), 12))
    await settle(turns)
    show("secret")
    assert {topic.name for topic in (await response).topics} == {*broker.topics, *names}
