"""Requests that arrive together (a burst) share one append, with the same responses and log as if sent one by one."""

import asyncio
import tempfile
from dataclasses import fields, replace
from itertools import combinations, product
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.api.produce.bursts import find_burst
from broker.log.config import CleanupPolicy, LogConfig
from cluster.errors import ErrorCode
from cluster.records.batch import TimestampType, iterate_batches
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch
from cluster.security.acls import AclOperation, AclResourceType
from cluster.security.quotas import QuotaEntity, QuotaPart
from cluster.wire.codec import decode_message
from cluster.wire.headers import decode_response
from cluster.wire.messages.api_versions import ApiVersionsRequest
from cluster.wire.messages.produce import (
    PRODUCE,
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from cluster.wire.requests import decode_request_header
from tests.unit.broker.api.guards.guarded import GuardedBroker, entry
from tests.unit.broker.api.rig import WALL_MS, Broker, batch, cluster_image, commit, partition_image, topic_id, turn
from tests.unit.broker.network.wire_rig import LIMITS, Client, frames, on_loop, sent


def request(number, records, *, version=10, acks=-1, partition=0):
    data = PartitionProduceData(index=partition, records=records)
    topic = TopicProduceData(name="t", topic_id=topic_id("t"), partition_data=[data])
    return sent(ProduceRequest(acks=acks, timeout_ms=1000, topic_data=[topic]), version, number)


def five(**options):
    """Return five requests with two records each."""
    return [request(number, batch("a", "b" * 30 * number), **options) for number in range(5)]


def numbered(first, count, **header):
    """Return one-record requests from an idempotent producer. The correlation id equals the sequence number."""
    header = {"producer_id": 7, "producer_epoch": 0} | header
    return [request(number, batch("a", base_sequence=number, **header)) for number in range(first, first + count)]


def results(client, version=10):
    responses = [decode_response(ProduceResponse, version, frame) for frame in frames(client.received)]
    return [(each.error_code, each.base_offset) for one in responses for each in one.responses[0].partition_responses]


class Leader:
    """The leader of two partitions, with one client. `appends` counts the append notifications of the first
    partition.
    """

    def __init__(self, directory, config=None, limits=LIMITS):
        broker = Broker(
            directory, cluster_image({"t": [partition_image(), partition_image(), partition_image(leader=2)]})
        )
        self.partitions = [broker.replicas.add("t", number, config) for number in (0, 1)]
        self.client = Client(limits, table=broker.table)
        self.clock = broker.clock
        self.appends = 0
        self.partitions[0].watchers[self] = None

    def on_append(self):
        self.appends += 1

    def on_high_watermark(self): ...

    def on_role_change(self): ...

    def set_quotas(self, **limits):
        self.client.client_quotas.follow({QuotaEntity(parts=(QuotaPart(kind="client-id", name="c"),)): limits})

    async def commit(self, behind=0):
        for partition in self.partitions:
            commit(partition, behind=behind)
        await turn()


@pytest.mark.parametrize("version", PRODUCE.versions)
@on_loop
async def test_a_burst_is_one_append_and_each_request_gets_its_own_offset(tmp_path, version):
    leader = Leader(tmp_path)
    leader.client.send(b"".join(five(version=version)))
    await leader.commit()
    assert leader.appends == 1
    assert leader.client.answered == [0, 1, 2, 3, 4]
    assert results(leader.client, version) == [(ErrorCode.NONE, offset) for offset in (0, 2, 4, 6, 8)]
    traffic = leader.partitions[0].traffic
    assert (traffic.produce_requests, traffic.records_in) == (5, 10)


@pytest.mark.parametrize("codec", CompressionType)
@pytest.mark.parametrize("quotas", [{}, {"producer_byte_rate": 1e6, "request_percentage": 50}], ids=["free", "quotas"])
@on_loop
async def test_idempotent_and_compressed_batches_make_bursts_also_under_quotas(tmp_path, codec, quotas):
    leader = Leader(tmp_path)
    if quotas:
        leader.set_quotas(**quotas)
    leader.client.send(*numbered(0, 1))
    leader.client.send(b"".join(numbered(1, 5, compression=codec)))
    await leader.commit()
    assert leader.appends == 2
    assert results(leader.client) == [(ErrorCode.NONE, offset) for offset in range(6)]


@on_loop
async def test_a_retried_burst_is_not_written_again(tmp_path):
    leader = Leader(tmp_path)
    for requests in (numbered(0, 1), numbered(1, 4), numbered(1, 5)):
        leader.client.send(b"".join(requests))
    await leader.commit()
    assert [offset for _, offset in results(leader.client)] == [0, 1, 2, 3, 4, 1, 2, 3, 4, 5]


@on_loop
async def test_a_rejected_burst_does_not_count_as_an_unknown_producers_first_attempt(tmp_path):
    leader = Leader(tmp_path)
    leader.client.send(sent(ApiVersionsRequest(client_software_name="librdkafka", client_software_version="2"), 3, 9))
    leader.client.transport.written.clear()
    leader.client.send(b"".join(numbered(3, 4)))
    assert results(leader.client) == [(ErrorCode.NOT_ENOUGH_REPLICAS, -1)] * 4


@pytest.mark.long
@on_loop
async def test_batches_over_the_combined_decompression_limit_are_appended_one_by_one(tmp_path):
    leader = Leader(tmp_path)
    large = build_batch([NewRecord(None, bytes(48 << 20), WALL_MS)], compression=CompressionType.ZSTD)
    leader.client.send(b"".join(request(number, large) for number in range(3)))
    await leader.commit()
    assert (leader.appends, results(leader.client)) == (3, [(0, 0), (0, 1), (0, 2)])


@on_loop
async def test_a_burst_fails_entirely_if_the_leader_changes_before_it_is_fully_committed(tmp_path):
    leader = Leader(tmp_path)
    leader.client.send(b"".join(five()))
    await leader.commit(behind=2)
    assert leader.client.answered == []
    leader.partitions[0].on_image(partition_image(leader=2, epoch=6), 0)
    await turn()
    assert [code for code, _ in results(leader.client)] == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 5


@on_loop
async def test_a_corrupt_batch_fails_only_its_own_request(tmp_path):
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
async def test_a_burst_requires_write_permission(tmp_path):
    broker = GuardedBroker(tmp_path, ["t"])
    broker.allow()
    client = Client(table=broker.table)
    client.send(b"".join(five()))
    assert results(client) == [(ErrorCode.TOPIC_AUTHORIZATION_FAILED, -1)] * 5
    assert broker.end_of("t") == 0
    broker.allow(entry("ANONYMOUS", AclOperation.WRITE, AclResourceType.TOPIC, "t"))
    client.send(b"".join(five()))
    assert broker.end_of("t") == 10


#: Sample values for every log config that affects an append. The first value is the default.
LOG_SETTINGS = {
    "segment_bytes": (1 << 30, 700, 200),
    "segment_ms": (1 << 30, 1000),
    "segment_index_bytes": (1 << 20, 24),
    "index_interval_bytes": (4096, 0, 100),
    "max_message_bytes": (1 << 20, 150),
    "max_decompressed_message_bytes": (1 << 20, 30),
    "flush_messages": (1 << 62, 1, 3),
    "cleanup_policy": (frozenset({CleanupPolicy.DELETE}), frozenset({CleanupPolicy.COMPACT}), frozenset(CleanupPolicy)),
    "max_compaction_lag_ms": (1 << 62, 1000),
    "compression_type": (None, *CompressionType),
    "compression_level": (None, 1),
    "message_timestamp_type": tuple(TimestampType),
    "message_timestamp_before_max_ms": (1 << 62, 500),
    "message_timestamp_after_max_ms": (3_600_000, 500),
}
#: Sample values for the other settings and state of the leader.
OTHER_SETTINGS = {
    "min_insync_replicas": (1, 3),
    "gone_followers": (0, 1),
    "quotas": ({}, {"producer_byte_rate": 1 << 20}, {"producer_byte_rate": 2048}, {"request_percentage": 1}),
    "limits": (LIMITS, replace(LIMITS, requests=4), replace(LIMITS, request_bytes=300)),
}


def test_every_log_config_field_is_covered():
    later = {"retention_ms", "retention_bytes", "flush_ms", "file_delete_delay_ms", "producer_id_expiration_ms"}
    of_cleaner = {"delete_retention_ms", "min_compaction_lag_ms", "min_cleanable_dirty_ratio", "keeps_keyless"}
    of_tiering = {"remote_storage_enable", "remote_copy_disable", "local_retention_ms", "local_retention_bytes"}
    of_tiering |= {"remote_copy_lag_ms", "remote_copy_lag_bytes"}
    covered = {*LOG_SETTINGS, *later, *of_cleaner, *of_tiering}
    assert {field.name for field in fields(LogConfig) if field.init} == covered


@st.composite
def some_of(draw, table):
    """Draw mostly default settings. With many unusual settings at once, nearly every batch would be rejected."""
    odd = draw(st.sets(st.sampled_from(list(table)), max_size=3))
    return {name: draw(st.sampled_from(values[1:])) if name in odd else values[0] for name, values in table.items()}


UNUSUAL_BATCHES = (
    None,
    b"",
    batch("a") + batch("b"),
    batch("a")[:-1],
    batch("a" * 20_000),
    batch("a" * 99, compression=CompressionType.ZSTD),
    batch("a", producer_id=7, producer_epoch=0, base_sequence=0),
    batch("a", producer_id=7, producer_epoch=0, base_sequence=5),
    batch("a", producer_id=7, producer_epoch=1, base_sequence=0),
    batch("a", producer_id=8, producer_epoch=0, base_sequence=0),
    batch("a", producer_id=7, producer_epoch=0, base_sequence=2, transactional=True),
)


@st.composite
def pipelines(draw):
    """Draw a list of similar requests with a few outliers."""
    alike = {"version": draw(st.sampled_from(PRODUCE.versions)), "acks": draw(st.sampled_from((-1, 1, 0)))}
    header = {"compression": draw(st.sampled_from(CompressionType))}
    is_idempotent, key = draw(st.booleans()), draw(st.sampled_from((b"k", b"k", None)))
    sequence = draw(st.sampled_from((0, 0, 3, 2**31 - 4)))
    times = st.sampled_from(draw(st.sampled_from(((0,), (0, 0, 0, 0, -1500, 900, 2500)))))
    records = st.builds(
        lambda size, time: NewRecord(key, b"x" * size, WALL_MS + 1000 + time), st.integers(0, 100), times
    )
    requests = []
    for number, each in enumerate(draw(st.lists(st.lists(records, min_size=1, max_size=3), min_size=4, max_size=12))):
        if is_idempotent:
            header |= {"producer_id": 7, "producer_epoch": 0, "base_sequence": sequence % 2**31}
        requests.append(request(number, build_batch(each, **header), **alike))
        sequence += len(each)
    for at in draw(st.sets(st.integers(0, len(requests) - 1), max_size=2)):
        unusual = st.sampled_from(UNUSUAL_BATCHES).map(lambda records: request(-1, records, **alike))
        others = st.sampled_from(({"partition": 1}, {"partition": 2}, {"acks": 2}, {"version": 11}))
        elsewhere = others.map(lambda other: request(-2, batch("a"), **(alike | other)))
        changed = bytearray(requests[at])
        changed[draw(st.integers(6, len(changed) - 1))] ^= draw(st.integers(1, 255))
        requests[at] = draw(unusual | elsewhere | st.just(bytes(changed)) | st.sampled_from(tuple(requests)))
    return requests


def stored(directory, *logs):
    """Close the logs and return the contents of their segments, indexes and producer snapshots."""
    for log in logs:
        log.finish()
        log.files.settle(log.directory)
        log.close()
    return {path.relative_to(directory): path.read_bytes() for path in Path(directory).rglob("0000*")}


async def outcome(pieces, config=None, others=None):
    """Send `pieces` and return everything that a client can observe, plus the stored files."""
    others = others or {name: values[0] for name, values in OTHER_SETTINGS.items()}
    with tempfile.TemporaryDirectory() as directory:
        leader = Leader(Path(directory), config, others["limits"])
        client, partition = leader.client, leader.partitions[0]
        group_commit = partition.log.config.flush_messages == 1
        minimum = others["min_insync_replicas"]
        partition.on_config(replace(partition.config, min_insync_replicas=minimum, group_commit=group_commit))
        partition.role.disconnected = others["gone_followers"]
        if others["quotas"]:
            leader.set_quotas(**others["quotas"])
        unread = b""
        for piece in pieces:
            client.send(unread + piece)
            unread = client.unread
        # Limits and quotas admit the remaining requests gradually.
        for _ in range(15):
            partition.log.mark_flushed(partition.log.flush_plan())
            partition.leading().on_durable()
            await leader.commit()
            client.clock.advance(1000)
            client.send(unread)
            unread = client.unread
        producers = partition.log.producers.entries
        return (
            client.received,
            client.transport.closed,
            producers,
            stored(directory, *(p.log for p in leader.partitions)),
        )


@settings(max_examples=max(200, settings.default.max_examples))
@given(pipelines(), some_of(LOG_SETTINGS), some_of(OTHER_SETTINGS), st.integers(0, 2000))
def test_responses_and_log_are_the_same_with_and_without_bursts(requests, log_settings, others, cut):
    config, rest = LogConfig(**log_settings), b"".join(requests[1:])
    # The first request is sent separately, so that its producer is known.
    together = asyncio.run(outcome((requests[0], rest[:cut], rest[cut:]), config, others))
    assert together == asyncio.run(outcome(requests, config, others))


@pytest.mark.long
@on_loop
async def test_bursts_are_equivalent_for_every_pair_of_log_configs():
    header = {"producer_id": 7, "producer_epoch": 0, "compression": CompressionType.SNAPPY}
    records = [NewRecord(b"k", b"x" * 20 * number, WALL_MS + 300 * number) for number in range(7)]
    requests = [request(at, build_batch([each], base_sequence=at, **header)) for at, each in enumerate(records)]
    for one, other in combinations(LOG_SETTINGS, 2):
        for values in product(LOG_SETTINGS[one][1:], LOG_SETTINGS[other][1:]):
            config = LogConfig(**dict(zip((one, other), values, strict=True)))
            assert await outcome((requests[0], b"".join(requests[1:])), config) == await outcome(requests, config)


@pytest.mark.long
@pytest.mark.parametrize("acks", [-1, 1])
@pytest.mark.parametrize("is_synced", [False, True])
@pytest.mark.parametrize("delay_ms", [0, 1, 999, 1000, 5000])
@on_loop
async def test_a_burst_waits_for_followers_and_the_disk_exactly_as_long_as_its_requests(
    tmp_path, acks, is_synced, delay_ms
):
    async def responses_over_time(name, pieces):
        leader = Leader(tmp_path / name, LogConfig(flush_messages=1) if is_synced else None)
        partition, clock = leader.partitions[0], leader.clock
        partition.on_config(replace(partition.config, group_commit=is_synced, replica_lag_time_max_ms=60_000))
        for piece in pieces:
            leader.client.send(piece)
        clock.advance(delay_ms)
        partition.leading().on_tick(clock.now_ms())
        await turn()
        early = results(leader.client)
        partition.log.mark_flushed(partition.log.flush_plan())
        partition.leading().on_durable()
        await leader.commit()
        return leader.appends, early, results(leader.client)

    appends, early, late = await responses_over_time("together", [b"".join(five(acks=acks))])
    assert (appends, (5, early, late)) == (1, await responses_over_time("alone", five(acks=acks)))
    has_timed_out = delay_ms >= 1000 and (acks == -1 or is_synced)
    assert {code for code, _ in late} == {ErrorCode.REQUEST_TIMED_OUT if has_timed_out else ErrorCode.NONE}


@pytest.mark.parametrize("version", PRODUCE.versions)
def test_the_merged_request_differs_from_the_first_only_in_its_records(version):
    received = memoryview(b"".join(five(version=version)))
    frame = received[4 : len(five(version=version)[0])]
    body_offset = decode_request_header(frame)[-1]
    first = decode_message(ProduceRequest, version, frame, body_offset)
    merged = find_burst(received, first, version, body_offset, 1 << 20, 100).request
    merged.topic_data[0].partition_data[0].records = first.topic_data[0].partition_data[0].records
    assert merged == first


@on_loop
async def test_trailing_bytes_of_a_request_are_not_mistaken_for_its_batch():
    other = batch("b")
    content = request(1, batch("a"), version=7)[4:] + len(other).to_bytes(4) + other
    requests = [len(content).to_bytes(4) + content] * 5
    assert await outcome([b"".join(requests)]) == await outcome(requests)


@on_loop
async def test_segments_roll_by_time_within_a_burst():
    requests = [request(number, build_batch([NewRecord(None, b"a", 2000 * number)])) for number in range(5)]
    config = LogConfig(segment_ms=1000)
    assert await outcome([b"".join(requests)], config) == await outcome(requests, config)


@pytest.mark.long
@given(pipelines(), some_of(LOG_SETTINGS))
def test_a_follower_stores_the_same_whether_batches_come_together_or_alone(requests, log_settings):
    config = LogConfig(**log_settings)
    files = asyncio.run(outcome(requests, config))[-1]
    whole = b"".join(files[path] for path in sorted(files) if path.match("t-0/*.log"))
    alone = [whole[position : position + header.size] for position, header in iterate_batches(whole)]

    def followed(pieces):
        with tempfile.TemporaryDirectory() as directory:
            broker = Broker(Path(directory), cluster_image({"t": [partition_image(leader=2)]}))
            log = broker.replicas.add("t", 0, config).log
            for piece in filter(None, pieces):
                log.append_as_follower(piece)
            return stored(directory, log)

    assert followed([b"".join(alone[:1]), b"".join(alone[1:])]) == followed([whole]) == followed(alone)
