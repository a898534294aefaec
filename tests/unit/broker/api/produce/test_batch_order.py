"""Kafka's rules judge a batch that is ahead of the log only when it returns as its producer's oldest."""

import pytest

from broker.api.produce.batch_order import ENTRIES_MAX, BatchOrder
from broker.log.config import LogConfig
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.records.batch import parse_header
from tests.unit.broker.api.produce.rig import alone, one, only, replicated
from tests.unit.broker.api.rig import batch, partition_image

OK, RETRY, GAP = ErrorCode.NONE, ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
LAST = 2**31 - 1
STORIES = {
    "the first batch was passed": ([1, 2, 0, 1, 2], [RETRY, RETRY, OK, OK, OK]),
    "a later batch was passed": ([0, 2, 3, 1, 2, 3], [OK, RETRY, RETRY, OK, OK, OK]),
    "a batch passes twice": ([0, 3, 1, 3, 2, 3], [OK, RETRY, OK, RETRY, OK, OK]),
    "the producer has expired": ([40, 41, 42, 40, 41, 42], [RETRY] * 3 + [OK] * 3),
    "an expired producer's batch was passed": ([41, 40, 41, 40, 41], [RETRY] * 3 + [OK] * 2),
    "the producer has given its oldest batch up": ([40, 41, 41], [RETRY, RETRY, OK]),
    "a true gap": ([0, 3, 2, 2], [OK, RETRY, RETRY, GAP]),
    "a true gap before many batches": ([0, *range(2, 12), 2], [OK, *[RETRY] * 10, GAP]),
    "a batch far behind the log": ([*range(7), 0], [OK] * 7 + [GAP]),
    "sequences wrap": ([LAST - 1, LAST - 1, 0, LAST, 0], [RETRY, OK, RETRY, OK, OK]),
}


def numbered(sequence, epoch=0):
    return batch("v", producer_id=7, producer_epoch=epoch, base_sequence=sequence)


def send(broker, sequence, epoch=0):
    return only(broker.ask(one(numbered(sequence, epoch)), 9)).error_code


@pytest.mark.parametrize("pause_ms", [0, 400 * 86_400_000])
@pytest.mark.parametrize(("sequences", "codes"), STORIES.values(), ids=STORIES)
def test_the_responses_depend_on_the_order_and_not_on_the_time(tmp_path, sequences, codes, pause_ms):
    broker, responses = alone(tmp_path), []
    for sequence in sequences:
        broker.clock.advance(pause_ms)
        broker.replicas.partition("t", 0).leading().on_tick(broker.clock.now_ms())
        responses.append(send(broker, sequence))
    assert responses == codes


def test_the_batches_behind_one_that_has_failed_for_good_need_no_retry(tmp_path):
    broker = alone(tmp_path, LogConfig(max_message_bytes=100))
    assert send(broker, 0) == OK
    too_large = batch("v" * 100, producer_id=7, producer_epoch=0, base_sequence=1)
    assert only(broker.ask(one(too_large), 9)).error_code == ErrorCode.MESSAGE_TOO_LARGE
    assert [send(broker, sequence) for sequence in (2, 3, 4, 5, 7)] == [GAP] * 4 + [RETRY]


def test_a_refusal_counts_only_in_its_leader_epoch(tmp_path):
    broker = replicated(tmp_path)
    partition = broker.replicas.partition("t", 0)
    assert send(broker, 5) == RETRY
    partition.on_image(partition_image(leader=2, epoch=6), 0)
    assert send(broker, 5) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    partition.on_image(partition_image(epoch=7), 0)
    assert [send(broker, 5) for _ in range(2)] == [RETRY, OK]


def test_a_refusal_counts_only_in_its_producer_epoch(tmp_path):
    broker = alone(tmp_path)
    assert [send(broker, 5, epoch) for epoch in (0, 1, 1)] == [RETRY, RETRY, OK]


def test_a_fenced_producer_hears_so_at_once(tmp_path):
    broker = alone(tmp_path)
    assert [send(broker, 0, epoch=1), send(broker, 5)] == [OK, ErrorCode.INVALID_PRODUCER_EPOCH]


@pytest.mark.parametrize(
    ("name", "code"),
    [
        *((name, RETRY) for name in ("librdkafka", "confluent-kafka-go", "blumfeld-python", "apache-kafka-java")),
        *((name, OK) for name in ("", "sarama", "platformatic-kafka", "a-future-client")),
    ],
)
def test_a_client_that_is_not_listed_gets_kafkas_rules_at_once(tmp_path, name, code):
    broker = alone(tmp_path)
    broker.software.identify(name)
    assert send(broker, 40) == code


@pytest.mark.parametrize(
    ("client_id", "version", "code"),
    [("rdkafka", "1.0", RETRY), ("orders", "1.0-rdkafka", RETRY), ("orders", "1.0", OK), ("my-rdkafka", "1.0", OK)],
)
def test_librdkafka_with_its_own_software_name_is_recognized_by_its_id_or_version(tmp_path, client_id, version, code):
    broker = alone(tmp_path)
    broker.client_id = client_id
    broker.software.identify("zig-kafka", version)
    assert send(broker, 40) == code


@pytest.mark.long
def test_only_the_newest_refusals_are_kept(tmp_path):
    broker, order, header = alone(tmp_path), BatchOrder(), parse_header(numbered(5))
    partition, context = broker.replicas.partition("t", 0), RequestContext(9, None, "", "", software=broker.software)
    for producer_id in (*range(ENTRIES_MAX + 1), 0):
        with pytest.raises(KafkaError):
            order.check(partition, header._replace(producer_id=producer_id), context)
    order.check(partition, header._replace(producer_id=ENTRIES_MAX), context)
