"""A leader that hears from neither the controllers nor its followers refuses writes and sends clients elsewhere."""

import asyncio
from dataclasses import replace

import pytest

from broker.api.discovery.redirects import FIRST_ROUND_MS, STAY_MS
from broker.peer_state.table import CATCH_UP_MS, TICK_MS
from broker.replication.leadership import ACKS_ALL
from broker.requests.responses import CloseConnection, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.tasks.steps import WORK_PER_STEP
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.list_offsets import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.unit.broker.api.discovery.rig import Leader
from tests.unit.broker.network.wire_rig import Client, on_loop, sent
from tests.unit.broker.peer_state.rig import OVERDUE_MS, find_all_down
from tests.unit.broker.replication.rig import WALL_MS, Stream, image, records, replica


def test_a_producer_is_disconnected_and_gets_no_acknowledgement_when_it_comes_back(tmp_path):
    leader = Leader(tmp_path).lose_controllers()
    with pytest.raises(CloseConnection):
        leader.write()
    leader.wait(FIRST_ROUND_MS)
    assert leader.write("new connection") == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert leader.partition.log.log_end_offset == 1


def test_a_connection_that_is_opened_as_the_isolation_begins_is_served_for_a_while(tmp_path):
    leader = Leader(tmp_path)
    ask_versions = leader.redirects.wrap(API_VERSIONS, lambda request, context: None)
    ask_versions(None, RequestContext(3, None, "PLAINTEXT", "producer", close_callbacks={}))
    assert leader.lose_controllers().write() == ErrorCode.NOT_LEADER_OR_FOLLOWER
    leader.wait(STAY_MS)
    with pytest.raises(CloseConnection):
        leader.write()


def produce_request(partitions):
    data = [PartitionProduceData(index=0, records=records("b"))] * partitions
    return ProduceRequest(acks=1, timeout_ms=1000, topic_data=[TopicProduceData(name="t", partition_data=data)])


@on_loop
async def test_a_connection_that_repeats_one_request_is_closed_too(tmp_path):
    leader = Leader(tmp_path)
    client = Client(table=leader.table)
    client.send(sent(produce_request(1), 9, 1))
    assert (client.answered, client.transport.closed) == ([1], False)
    leader.lose_controllers()
    client.send(sent(produce_request(1), 9, 2))
    assert client.transport.closed


@on_loop
async def test_a_request_that_is_served_in_slices_closes_its_connection_too(tmp_path):
    leader, request = Leader(tmp_path).lose_controllers(), produce_request(WORK_PER_STEP + 1)
    context = RequestContext(9, None, "PLAINTEXT", "producer", close_callbacks={})
    with pytest.raises(CloseConnection):
        await leader.table[request.api.key].split(request, context)


@pytest.mark.parametrize("acks", [0, 1, ACKS_ALL])
def test_a_refused_write_is_not_appended(tmp_path, acks):
    """Each retry would leave a copy, which is committed if this broker stays the leader."""
    partition = Leader(tmp_path).lose_controllers().partition
    with pytest.raises(KafkaError) as refusal:
        partition.leading().append(records("b"), acks, WALL_MS)
    assert (refusal.value.code, partition.log.log_end_offset) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, 1)


def test_a_write_that_waits_for_the_followers_fails(tmp_path):
    leader, results = Leader(tmp_path), []
    leader.partition.leading().append(records("b"), ACKS_ALL, WALL_MS)
    leader.partition.leading().wait_for(2, 30_000, results.append)
    leader.lose_controllers()
    assert results == [ErrorCode.NOT_LEADER_OR_FOLLOWER]


@pytest.mark.parametrize("version", [12, 16])
def test_a_consumer_at_the_end_gets_an_error_and_is_then_disconnected(tmp_path, version):
    leader = Leader(tmp_path).lose_controllers()
    assert leader.read(1, version).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    with pytest.raises(CloseConnection):
        leader.read(1, version)


def test_a_waiting_fetch_ends_when_the_isolation_begins(tmp_path):
    leader, responses = Leader(tmp_path), []

    async def fetch():
        leader.fetch(1, 12, max_wait_ms=5000, min_bytes=1).deliver_to(responses.append)
        leader.lose_controllers()
        await asyncio.sleep(0)

    asyncio.run(fetch())
    assert len(responses) == 1


def test_a_lone_survivor_can_be_read_to_its_end(tmp_path):
    leader = Leader(tmp_path).lose_controllers()
    leader.wait(FIRST_ROUND_MS)
    assert leader.read(1).error_code == ErrorCode.NONE
    leader.wait(10 * STAY_MS)
    assert leader.read(0).records


@pytest.mark.parametrize("version", [12, 16])
def test_a_consumer_beyond_the_end_is_not_reset_but_one_below_the_start_is(tmp_path, version):
    leader = Leader(tmp_path)
    assert leader.read(50, version).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    leader.lose_controllers().wait(FIRST_ROUND_MS)
    assert leader.read(50, version).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert leader.read(-1, version).error_code == ErrorCode.OFFSET_OUT_OF_RANGE


@pytest.mark.parametrize(("epoch", "expected"), [(4, ErrorCode.NONE), (5, ErrorCode.NOT_LEADER_OR_FOLLOWER)])
def test_a_consumer_that_has_read_a_later_epoch_is_not_told_that_the_epoch_has_no_end(tmp_path, epoch, expected):
    leader = Leader(tmp_path).lose_controllers()
    leader.wait(FIRST_ROUND_MS)
    topic = OffsetForLeaderTopic(topic="t", partitions=[OffsetForLeaderPartition(partition=0, leader_epoch=epoch)])
    response = leader.send(OffsetForLeaderEpochRequest(topics=[topic]), 4, "consumer")
    assert response.topics[0].partitions[0].error_code == expected


def test_a_leader_with_a_follower_goes_on_without_controllers(tmp_path):
    leader = Leader(tmp_path)
    follower = replica(tmp_path, 2)
    follower.on_image(image(1, 4), 0)
    Stream(leader.partition, follower, leader_id=1, follower_id=2).follow().pump()
    leader.lose_controllers()
    assert (leader.write(), leader.read(1).error_code) == (ErrorCode.NONE, ErrorCode.NONE)


def test_a_leader_without_followers_goes_on_while_the_controllers_respond(tmp_path):
    leader = Leader(tmp_path)
    leader.overdue_ms = OVERDUE_MS - 1
    leader.wait(60_000)
    assert leader.write() == ErrorCode.NONE


@pytest.mark.parametrize(("elr", "is_isolated"), [((), False), ((2,), True)])
def test_the_only_in_sync_replica_is_isolated_only_if_another_could_be_elected(tmp_path, elr, is_isolated):
    leader = Leader(tmp_path, replace(image(1, 4, isr=(1,)), elr=elr)).lose_controllers()
    assert leader.partition.is_isolated == is_isolated


def test_writes_resume_only_once_the_metadata_had_time_to_arrive(tmp_path):
    leader = Leader(tmp_path).lose_controllers()
    leader.overdue_ms = 0
    leader.wait(CATCH_UP_MS - 1)
    assert leader.partition.is_isolated
    leader.wait(1)
    assert (leader.write(), leader.read(1).error_code) == (ErrorCode.NONE, ErrorCode.NONE)


def test_a_leader_whose_peers_are_down_refuses_writes_but_keeps_its_clients(tmp_path):
    leader = Leader(tmp_path)
    find_all_down(leader.peers)
    leader.lose_controllers()
    for _ in range(5):
        assert (leader.write(), leader.read(1).error_code) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NONE)
        assert leader.read(50).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
        leader.wait(STAY_MS)


def test_a_stall_of_the_leader_is_no_silence_of_the_others(tmp_path):
    leader, stall_ms = Leader(tmp_path), 3 * OVERDUE_MS
    leader.wait(0)
    leader.overdue_ms = stall_ms
    leader.stall(stall_ms)
    for _ in range(OVERDUE_MS // TICK_MS):
        assert leader.write() == ErrorCode.NONE
        leader.overdue_ms += TICK_MS
        leader.wait(TICK_MS)
    assert leader.partition.is_isolated


def test_a_stall_neither_ends_an_isolation_nor_delays_the_next(tmp_path):
    leader = Leader(tmp_path).lose_controllers()
    leader.overdue_ms += 60_000
    leader.stall(60_000)
    assert leader.partition.is_isolated
    leader.overdue_ms = 0
    leader.wait(CATCH_UP_MS)
    assert not leader.partition.is_isolated
    assert leader.lose_controllers().partition.is_isolated


def test_a_session_does_not_hide_an_isolated_partition(tmp_path):
    broker = Leader(tmp_path)
    topics = [FetchTopic(topic="t", partitions=[FetchPartition(partition=0, fetch_offset=1)])]
    session_id = broker.send(FetchRequest(session_epoch=0, topics=topics), 12, "consumer").session_id
    broker.lose_controllers()
    ended = broker.send(FetchRequest(session_id=session_id, session_epoch=1), 12, "consumer")
    assert ended.error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    full = broker.send(FetchRequest(session_epoch=0, topics=topics), 12, "consumer")
    assert (full.session_id, full.responses[0].partitions[0].error_code) == (0, ErrorCode.NOT_LEADER_OR_FOLLOWER)
