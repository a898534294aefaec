"""Produce: appends, error codes, and when the response is sent."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from broker.log.config import CleanupPolicy, LogConfig
from broker.requests.responses import CloseConnection
from cluster.errors import ErrorCode
from cluster.records.batch import TimestampType
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from tests.unit.broker.api.produce.rig import alone, one, only, replicated
from tests.unit.broker.api.rig import (
    WALL_MS,
    Broker,
    batch,
    broker_image,
    cluster_image,
    commit,
    partition_image,
    topic_id,
)

# Acknowledgements.


def test_acks_1_is_answered_at_once_with_the_offset(tmp_path: Path) -> None:
    broker = replicated(tmp_path)
    broker.ask(one(batch("a", "b")), 7)
    response = only(broker.ask(one(batch("c")), 7))
    assert (response.error_code, response.base_offset, response.log_append_time_ms, response.log_start_offset) == (
        0,
        2,
        -1,
        0,
    )


def test_acks_1_waits_for_a_flush_if_the_topic_requires_it(tmp_path: Path) -> None:
    """With flush.messages=1, Apache Kafka also syncs before it responds."""
    broker = replicated(tmp_path)
    partition = broker.replicas.partition("t", 0)
    partition.on_config(replace(partition.config, group_commit=True))
    waiting = broker.ask_later(one(batch("a")), 9)
    assert not waiting.responses
    log = partition.log
    log.mark_flushed(log.flush_plan())
    partition.leading().on_durable()
    assert (only(waiting.response).error_code, only(waiting.response).base_offset) == (0, 0)
    assert partition.high_watermark == 0
    late = broker.ask_later(one(batch("b")), 9)
    partition.leading().on_tick(broker.clock.now_ms() + 1001)
    assert only(late.response).error_code == ErrorCode.REQUEST_TIMED_OUT
    gone = broker.ask_later(one(batch("d")), 9)
    partition.on_image(partition_image(leader=2, epoch=6), 0)
    assert only(gone.response).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_acks_all_is_answered_when_the_isr_has_it(tmp_path: Path) -> None:
    broker = replicated(tmp_path)
    waiting = broker.ask_later(one(batch("a"), acks=-1), 9)
    assert waiting.responses == []
    commit(broker.replicas.partition("t", 0))
    assert only(waiting.response).error_code == ErrorCode.NONE


def test_acks_all_of_many_partitions_is_answered_when_all_are_committed(tmp_path: Path) -> None:
    broker = replicated(tmp_path)
    request = ProduceRequest(
        acks=-1,
        timeout_ms=1000,
        topic_data=[
            TopicProduceData(
                name="t",
                partition_data=[PartitionProduceData(index=n, records=memoryview(batch("a"))) for n in (0, 1, 9)],
            )
        ],
    )
    waiting = broker.ask_later(request, 9)
    commit(broker.replicas.partition("t", 1))
    assert waiting.responses == []
    commit(broker.replicas.partition("t", 0))
    codes = [response.error_code for response in waiting.response.responses[0].partition_responses]
    assert codes == [ErrorCode.NONE, ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]


def test_acks_all_without_followers_is_answered_at_once(tmp_path: Path) -> None:
    assert only(alone(tmp_path).ask(one(batch("a"), acks=-1), 9)).error_code == ErrorCode.NONE


def test_acks_all_times_out_with_its_offset(tmp_path: Path) -> None:
    broker = replicated(tmp_path)
    waiting = broker.ask_later(one(batch("a"), acks=-1), 9)
    broker.replicas.partition("t", 0).leading().on_tick(broker.clock.now_ms() + 999)
    assert waiting.responses == []
    broker.replicas.partition("t", 0).leading().on_tick(broker.clock.now_ms() + 1000)
    response = only(waiting.response)
    assert (response.error_code, response.base_offset) == (ErrorCode.REQUEST_TIMED_OUT, 0)


def test_acks_all_needs_min_insync_replicas_before_anything_is_written(tmp_path: Path) -> None:
    broker = replicated(tmp_path, min_isr=2, isr=(1,))
    assert only(broker.ask(one(batch("a"), acks=-1), 9)).error_code == ErrorCode.NOT_ENOUGH_REPLICAS
    assert broker.replicas.partition("t", 0).log.log_end_offset == 0
    assert only(broker.ask(one(batch("a"), acks=1), 9)).error_code == ErrorCode.NONE


def test_acks_0_gets_no_response(tmp_path: Path) -> None:
    broker = alone(tmp_path)
    assert broker.call(one(batch("a"), acks=0), 9) is None
    assert broker.replicas.partition("t", 0).log.log_end_offset == 1


def test_a_failed_acks_0_closes_the_connection(tmp_path: Path) -> None:
    broker = alone(tmp_path)
    with pytest.raises(CloseConnection, match="UNKNOWN_TOPIC_OR_PARTITION"):
        broker.call(one(batch("a"), acks=0, topic="absent"), 9)


@pytest.mark.parametrize("acks", [2, -2, 300])
def test_other_acks_are_refused(tmp_path: Path, acks: int) -> None:
    broker = alone(tmp_path)
    response = only(broker.ask(one(batch("a"), acks=acks), 9))
    assert (response.error_code, response.base_offset) == (ErrorCode.INVALID_REQUIRED_ACKS, -1)
    assert broker.replicas.partition("t", 0).log.log_end_offset == 0


def test_a_waiting_request_gets_no_response_after_its_connection_closes(tmp_path: Path) -> None:
    broker = replicated(tmp_path)
    waiting = broker.ask_later(one(batch("a"), acks=-1), 9)
    waiting.later.abandon()
    commit(broker.replicas.partition("t", 0))
    assert broker.replicas.partition("t", 0).high_watermark == 1


# Order, idempotence.


def test_requests_are_appended_in_the_order_of_their_calls(tmp_path: Path) -> None:
    broker = replicated(tmp_path)
    waiting = [broker.ask_later(one(batch(str(n)), acks=-1), 9) for n in range(5)]
    commit(broker.replicas.partition("t", 0))
    assert [only(each.response).base_offset for each in waiting] == [0, 1, 2, 3, 4]


def test_a_duplicate_is_answered_with_the_offset_of_the_original(tmp_path: Path) -> None:
    """KIP-98: a producer that missed the first response still learns the offset of its records."""
    broker = replicated(tmp_path)
    first = batch("a", "b", producer_id=5, producer_epoch=0, base_sequence=0)
    waiting = [broker.ask_later(one(bytearray(first), acks=-1), 9) for _ in range(2)]
    commit(broker.replicas.partition("t", 0))
    assert [(only(w.response).error_code, only(w.response).base_offset) for w in waiting] == [(0, 0), (0, 0)]
    assert broker.replicas.partition("t", 0).log.log_end_offset == 2


def _numbered(sequence: int, *, producer_epoch: int = 0) -> ProduceRequest:
    records = batch(str(sequence), producer_id=5, producer_epoch=producer_epoch, base_sequence=sequence)
    return one(records, acks=-1)


@pytest.mark.parametrize("written", [0, 3])
def test_no_batch_overtakes_an_earlier_rejected_batch(tmp_path: Path, written: int) -> None:
    """A producer has several batches in flight when the first is rejected. All must be retried in order.

    Otherwise, if the rejected batch was the producer's first, it is lost although librdkafka reports it as delivered.
    If it was a later batch, the sequence gap makes librdkafka send records of other partitions twice.
    """
    broker = replicated(tmp_path)
    partition = broker.replicas.partition("t", 0)
    waiting = [broker.ask_later(_numbered(sequence), 9) for sequence in range(written)]
    commit(partition)
    assert [only(each.response).error_code for each in waiting] == [0] * written
    partition.on_image(partition_image(leader=2, epoch=6), 0)
    assert only(broker.ask(_numbered(written), 9)).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    partition.on_image(partition_image(epoch=7), 0)
    followers = [only(broker.ask(_numbered(written + ahead), 9)).error_code for ahead in (1, 2)]
    assert followers == [ErrorCode.NOT_ENOUGH_REPLICAS] * 2
    waiting = [broker.ask_later(_numbered(written + ahead), 9) for ahead in range(3)]
    commit(partition)
    assert [only(each.response).base_offset for each in waiting] == [written, written + 1, written + 2]


def test_a_batch_that_waits_is_not_refused_when_its_leader_leads_on_in_a_new_epoch(tmp_path: Path) -> None:
    """This happens when a reassignment ends. librdkafka would get the next batch's response first and report this batch
    as delivered.
    """
    broker = replicated(tmp_path)
    partition = broker.replicas.partition("t", 0)
    waiting = broker.ask_later(_numbered(0), 9)
    partition.on_image(partition_image(epoch=6), 0)
    assert waiting.responses == []
    commit(partition)
    assert (only(waiting.response).error_code, only(waiting.response).base_offset) == (0, 0)


# Rejected batches.


def corrupted() -> bytearray:
    data = batch("a")
    data[-1] ^= 1
    return data


def of_magic(magic: int) -> bytearray:
    data = batch("a")
    data[16] = magic
    return data


@pytest.mark.parametrize(
    ("records", "version", "code"),
    [
        (None, 9, ErrorCode.INVALID_RECORD),
        (b"", 9, ErrorCode.INVALID_RECORD),
        (bytearray(10), 9, ErrorCode.CORRUPT_MESSAGE),
        (corrupted(), 9, ErrorCode.CORRUPT_MESSAGE),
        (of_magic(1), 9, ErrorCode.INVALID_RECORD),
        (batch("a") + batch("b"), 9, ErrorCode.INVALID_RECORD),
        (batch("a", compression=CompressionType.ZSTD), 6, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE),
        (batch("a", compression=CompressionType.ZSTD), 7, ErrorCode.NONE),
        (batch("a", compression=CompressionType.LZ4), 3, ErrorCode.NONE),
        (
            batch("a", transactional=True, producer_id=5, producer_epoch=0, base_sequence=0),
            9,
            ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ),
    ],
)
def test_batches_are_validated_as_in_kafka(
    tmp_path: Path, records: bytes | None, version: int, code: ErrorCode
) -> None:
    data = None if records is None else bytearray(records)
    response = only(alone(tmp_path).ask(one(data), version))
    assert response.error_code == code
    assert (response.base_offset == -1) == (code is not ErrorCode.NONE)


def test_a_batch_above_max_message_bytes_is_too_large(tmp_path: Path) -> None:
    response = only(alone(tmp_path, LogConfig(max_message_bytes=100)).ask(one(batch("x" * 100)), 9))
    assert response.error_code == ErrorCode.MESSAGE_TOO_LARGE
    assert response.error_message is not None


def test_records_without_key_are_named_on_a_compacted_topic(tmp_path: Path) -> None:
    """KIP-467: the response identifies the invalid records."""
    broker = alone(tmp_path, LogConfig(cleanup_policy=frozenset((CleanupPolicy.COMPACT,))))
    records = build_batch([NewRecord(b"k", b"v", WALL_MS), NewRecord(None, b"v", WALL_MS)])
    response = only(broker.ask(one(records), 9))
    assert response.error_code == ErrorCode.INVALID_RECORD
    assert [error.batch_index for error in response.record_errors] == [1]


def test_log_append_time_is_returned_if_the_topic_uses_it(tmp_path: Path) -> None:
    broker = alone(tmp_path, LogConfig(message_timestamp_type=TimestampType.LOG_APPEND_TIME))
    assert only(broker.ask(one(batch("a")), 9)).log_append_time_ms == broker.clock.wall_ms()


@pytest.mark.parametrize("topic", ["__consumer_offsets", "__transaction_state"])
def test_clients_cannot_produce_to_internal_topics(tmp_path: Path, topic: str) -> None:
    broker = Broker(tmp_path, cluster_image({topic: [partition_image(replicas=(1,))]}))
    broker.replicas.add(topic, 0)
    assert only(broker.ask(one(batch("a"), topic=topic), 9)).error_code == ErrorCode.INVALID_TOPIC_EXCEPTION


# Partitions led by another broker.


def test_unknown_partitions_and_partitions_led_elsewhere_get_different_errors(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image(leader=2)]}))
    broker.replicas.add("t", 0)
    assert only(broker.ask(one(batch("a")), 9)).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert only(broker.ask(one(batch("a"), partition=1), 9)).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert only(broker.ask(one(batch("a"), topic="u"), 9)).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_the_new_leader_is_named_with_its_address_on_the_clients_listener(tmp_path: Path) -> None:
    """KIP-951: a producer need not ask for metadata to find the new leader."""
    brokers = [broker_image(1), broker_image(2, listeners=("PLAINTEXT", "EXTERNAL"), rack="b")]
    broker = Broker(tmp_path, cluster_image({"t": [partition_image(leader=2, epoch=9)]}, brokers=brokers))
    response = broker.ask(one(batch("a")), 10, listener="EXTERNAL")
    leader = only(response).current_leader
    assert leader is not None
    assert (leader.leader_id, leader.leader_epoch) == (2, 9)
    assert [(e.node_id, e.host, e.port, e.rack) for e in response.node_endpoints] == [(2, "host-2", 9093, "b")]
    assert only(broker.ask(one(batch("a")), 9)).current_leader is None


def test_topics_are_named_by_their_ids_from_version_13_on(tmp_path: Path) -> None:
    """KIP-516: a topic recreated under the same name is a different topic."""

    def by_id(name: str) -> ProduceRequest:
        request = one(batch("a"))
        request.topic_data = [
            TopicProduceData(topic_id=topic_id(name), partition_data=request.topic_data[0].partition_data)
        ]
        return request

    broker = replicated(tmp_path)
    response = broker.ask(by_id("t"), 13)
    assert (response.responses[0].topic_id, only(response).error_code) == (topic_id("t"), ErrorCode.NONE)
    assert only(broker.ask(by_id("gone"), 13)).error_code == ErrorCode.UNKNOWN_TOPIC_ID
    broker.controller.image = cluster_image({"t": [partition_image(leader=2, epoch=9)]})
    broker.replicas.partition("t", 0).on_image(partition_image(leader=2, epoch=9), 0)
    response = broker.ask(by_id("t"), 13)
    assert only(response).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert [endpoint.host for endpoint in response.node_endpoints] == ["host-2"]


def test_no_leader_hint_is_given_if_the_leader_is_uncertain(tmp_path: Path) -> None:
    """KIP-951: a wrong hint is worse than none."""
    image = cluster_image({"t": [partition_image(leader=2), partition_image(leader=-1), partition_image(leader=1)]})
    fenced = cluster_image({"t": [partition_image(leader=2)]}, brokers=[broker_image(1), broker_image(2, fenced=True)])
    broker = Broker(tmp_path, image)
    for number in (1, 2):
        response = broker.ask(one(batch("a"), partition=number), 10)
        assert only(response).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert only(response).current_leader is None
    broker.controller.image = fenced
    assert broker.ask(one(batch("a")), 10).node_endpoints == ()


def test_a_resigning_leader_names_its_successor_in_pending_responses(tmp_path: Path) -> None:
    broker = replicated(tmp_path)
    waiting = broker.ask_later(one(batch("a"), acks=-1), 10)
    broker.controller.image = cluster_image({"t": [partition_image(leader=3, epoch=6)]})
    broker.replicas.partition("t", 0).on_image(partition_image(leader=3, epoch=6), 0)
    response = only(waiting.response)
    assert response.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert response.current_leader is not None
    assert response.current_leader.leader_id == 3


def test_versions_below_3_are_advertised_and_not_served(tmp_path: Path) -> None:
    """KIP-896 removed these versions, but librdkafka chooses its compression codecs by the advertised range."""
    broker = alone(tmp_path)
    route = broker.table[0]
    assert route.advertised == (0, 0, 13)
    assert 2 not in route.versions


def test_produce_needs_no_event_loop(tmp_path: Path) -> None:
    """Appending is synchronous, so a connection's requests are appended in the order in which they arrive."""
    with pytest.raises(RuntimeError):
        asyncio.get_running_loop()
    assert only(alone(tmp_path).ask(one(batch("a")), 9)).base_offset == 0
