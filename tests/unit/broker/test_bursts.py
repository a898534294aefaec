"""Requests that arrive together are appended together, with the answers and the log that they would have had alone."""

import asyncio
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.log.config import CleanupPolicy, LogConfig
from cluster.errors import ErrorCode
from cluster.records.batch import TimestampType
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.headers import decode_response
from cluster.wire.produce import PRODUCE, PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tests.unit.api.guarded import GuardedBroker, entry
from tests.unit.api.rig import Broker, batch, cluster_image, commit, partition_image, topic_id, turn
from tests.unit.broker.wire_rig import LIMITS, Client, frames, on_loop, sent


def request(number, records, *, version=10, acks=-1, partition=0):
    data = PartitionProduceData(index=partition, records=records)
    topic = TopicProduceData(name="t", topic_id=topic_id("t"), partition_data=[data])
    return sent(ProduceRequest(acks=acks, timeout_ms=1000, topic_data=[topic]), version, number)


def five(**options):
    """Requests of two records each."""
    return [request(number, batch("a", "b" * 30 * number), **options) for number in range(5)]


def results(client, version=10):
    responses = [decode_response(ProduceResponse, version, frame) for frame in frames(client.received)]
    return [(each.error_code, each.base_offset) for one in responses for each in one.responses[0].partition_responses]


class Leader:
    """Of two partitions, with one client. `appends` counts what followers of the first one are told."""

    def __init__(self, folder, config=None, limits=LIMITS):
        broker = Broker(folder, cluster_image({"t": [partition_image(), partition_image(), partition_image(leader=2)]}))
        self.partitions = [broker.replicas.add("t", number, config) for number in (0, 1)]
        self.client = Client(limits, table=broker.table)
        self.appends = 0
        self.partitions[0].watchers[self] = None

    def on_append(self):
        self.appends += 1

    def on_high_watermark(self): ...

    def on_role_change(self): ...

    async def commit(self, behind=0):
        for partition in self.partitions:
            commit(partition, behind=behind)
        await turn()


@pytest.mark.parametrize("version", PRODUCE.versions)
@on_loop
async def test_a_burst_is_one_append_and_each_request_hears_of_its_own_offset(tmp_path, version):
    leader = Leader(tmp_path)
    leader.client.send(b"".join(five(version=version)))
    await leader.commit()
    assert leader.appends == 1
    assert leader.client.answered == [0, 1, 2, 3, 4]
    assert results(leader.client, version) == [(ErrorCode.NONE, offset) for offset in (0, 2, 4, 6, 8)]


@on_loop
async def test_nothing_of_a_burst_is_acknowledged_by_a_leader_that_is_deposed_before_its_end_is_committed(tmp_path):
    leader = Leader(tmp_path)
    leader.client.send(b"".join(five()))
    await leader.commit(behind=2)
    assert leader.client.answered == []
    leader.partitions[0].on_image(partition_image(leader=2, epoch=6), 0)
    await turn()
    assert [code for code, _ in results(leader.client)] == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 5


@on_loop
async def test_a_damaged_batch_fails_alone(tmp_path):
    leader, requests = Leader(tmp_path), five()
    requests[2] = request(2, batch("a")[:-2] + b"b\0")
    leader.client.send(b"".join(requests))
    await leader.commit()
    assert results(leader.client) == [(0, 0), (0, 2), (ErrorCode.CORRUPT_MESSAGE, -1), (0, 4), (0, 6)]


@on_loop
async def test_each_request_of_a_burst_counts_for_the_limit_of_its_connection(tmp_path):
    leader = Leader(tmp_path, limits=replace(LIMITS, requests=4))
    leader.client.send(b"".join(five()))
    assert (leader.partitions[0].log.log_end_offset, leader.client.transport.reading) == (8, False)
    await leader.commit()
    assert (leader.partitions[0].log.log_end_offset, leader.client.transport.reading) == (10, True)


@on_loop
async def test_a_burst_needs_the_right_to_write(tmp_path):
    broker = GuardedBroker(tmp_path, ["t"])
    broker.allow()
    client = Client(table=broker.table)
    client.send(b"".join(five()))
    assert results(client) == [(ErrorCode.TOPIC_AUTHORIZATION_FAILED, -1)] * 5
    assert broker.end_of("t") == 0
    broker.allow(entry("ANONYMOUS", AclOperation.WRITE, AclResourceType.TOPIC, "t"))
    client.send(b"".join(five()))
    assert broker.end_of("t") == 10


CONFIGS = (
    LogConfig(),
    LogConfig(max_message_bytes=150),
    LogConfig(segment_bytes=700),
    LogConfig(cleanup_policy=frozenset({CleanupPolicy.COMPACT})),
    LogConfig(compression_type=CompressionType.LZ4),
    LogConfig(message_timestamp_type=TimestampType.LOG_APPEND_TIME),
)
UNUSUAL_BATCHES = (
    None,
    b"",
    batch("a") + batch("b"),
    batch("a")[:-1],
    batch("a" * 20_000),
    batch("a" * 99, compression=CompressionType.ZSTD),
    batch("a", producer_id=7, producer_epoch=0, base_sequence=0),
    batch("a", producer_id=7, producer_epoch=0, base_sequence=5),
)


@st.composite
def pipelines(draw):
    """Requests that are alike, but for a few."""
    alike = {"version": draw(st.sampled_from(PRODUCE.versions)), "acks": draw(st.sampled_from((-1, 1, 0)))}
    sizes = draw(st.lists(st.lists(st.integers(0, 100), min_size=1, max_size=3), min_size=3, max_size=12))
    requests = [request(number, batch(*("x" * size for size in each)), **alike) for number, each in enumerate(sizes)]
    for at in draw(st.sets(st.integers(0, len(requests) - 1), max_size=3)):
        unusual = st.sampled_from(UNUSUAL_BATCHES).map(lambda records: request(-1, records, **alike))
        others = st.sampled_from(({"partition": 1}, {"partition": 2}, {"acks": 2}, {"version": 11}))
        elsewhere = others.map(lambda other: request(-2, batch("a"), **(alike | other)))
        changed = bytearray(requests[at])
        changed[draw(st.integers(6, len(changed) - 1))] ^= draw(st.integers(1, 255))
        requests[at] = draw(unusual | elsewhere | st.just(bytes(changed)))
    return requests


def stored(folder):
    return {path.relative_to(folder): path.read_bytes() for path in Path(folder).rglob("*.log")}


async def outcome(pieces, config=None):
    """All that a client can find out."""
    with tempfile.TemporaryDirectory() as folder:
        leader = Leader(Path(folder), config)
        for piece in pieces:
            leader.client.send(piece)
        await leader.commit()
        for partition in leader.partitions:
            partition.log.close()
        return leader.client.received, leader.client.transport.closed, stored(folder)


@given(pipelines(), st.sampled_from(CONFIGS), st.integers(0, 2000))
def test_answers_and_log_are_the_same_whether_requests_come_together_or_alone(requests, config, cut):
    together = b"".join(requests)
    assert asyncio.run(outcome((together[:cut], together[cut:]), config)) == asyncio.run(outcome(requests, config))


@on_loop
async def test_bytes_behind_a_request_are_not_taken_for_its_batch():
    other = batch("b")
    content = request(1, batch("a"), version=7)[4:] + len(other).to_bytes(4) + other
    requests = [len(content).to_bytes(4) + content] * 5
    assert await outcome([b"".join(requests)]) == await outcome(requests)


@on_loop
async def test_segments_end_by_time_within_a_burst_too():
    requests = [request(number, build_batch([NewRecord(None, b"a", 2000 * number)])) for number in range(5)]
    config = LogConfig(segment_ms=1000)
    assert await outcome([b"".join(requests)], config) == await outcome(requests, config)
