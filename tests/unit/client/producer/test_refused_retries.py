"""A topic refuses the retry of a batch that may be written. No record is then duplicated, or failed without a need."""

import asyncio
from random import Random

import pytest

from client.config import producer_config
from client.producer.accumulator import Accumulator
from client.producer.sender import _accumulator_settings
from client.producer.sequence_history import ProducerId
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.batch import parse_header
from cluster.records.record import decode_records
from cluster.wire.messages.produce import PRODUCE
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.unit.client.fake_cluster import FakeLog, answer_produce
from tests.unit.client.producer.rig import VALUES, refusal, run, sizes

A = TopicPartition("orders", 0)


async def send_all(producer, values):
    return await asyncio.gather(*[await producer.send("orders", each) for each in values], return_exceptions=True)


@pytest.mark.parametrize("code", [ErrorCode.INVALID_TIMESTAMP, ErrorCode.MESSAGE_TOO_LARGE])
def test_a_written_batch_whose_retry_is_refused_is_not_duplicated(code):
    def write_and_time_out(broker, request):
        answer_produce(broker, request)
        return refusal(ErrorCode.REQUEST_TIMED_OUT)(broker, request)

    async def scenario(fake, producer):
        log = fake.add_topic("orders").logs[0]
        # Batches grow only after the first.
        await producer.send_and_wait("orders", VALUES[0])
        fake.script(PRODUCE, write_and_time_out, refusal(code))
        assert all("may have been written" in str(each) for each in await send_all(producer, VALUES[1:21]))
        await producer.send_and_wait("orders", VALUES[21])
        assert [value for _, value in log.records()] == VALUES[:22]

    run(scenario, brokers=1, linger_ms=20)


@pytest.mark.parametrize("large_at", [None, 0, 7])
@pytest.mark.parametrize("code", [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.REQUEST_TIMED_OUT])
def test_a_batch_that_was_always_too_large_is_delivered_in_parts_after_an_attempt_with_an_unknown_result(
    code, large_at
):
    values = [each * 6 if index == large_at else each for index, each in enumerate(VALUES[:20])]

    def answer(broker, request):
        return (refusal(ErrorCode.MESSAGE_TOO_LARGE) if max(sizes(request)) > 5000 else answer_produce)(broker, request)

    async def scenario(fake, producer):
        log = fake.add_topic("orders").logs[0]
        fake.script(PRODUCE, refusal(code), *[answer] * 100)
        results = await send_all(producer, values)
        assert [each.offset for index, each in enumerate(results) if index != large_at] == [*range(log.end)]
        assert [value for _, value in log.records()] == [each for each in values if len(each) < 5000]

    run(scenario, brokers=1, linger_ms=20)


def exchange(rng, sizes, limits, loss):
    """Send records of these sizes over a link that loses messages. Return the sent, stored and acknowledged ones."""
    config = producer_config({"bootstrap.servers": "host:1", "linger.ms": 0, "batch.size": 1000})
    accumulator, log, acknowledged = Accumulator(_accumulator_settings(config)), FakeLog(1), []
    accumulator.set_producer_id(ProducerId(1, 0))
    values = [b"%03d" % number + b"x" * rng.choice(sizes) for number in range(40)]
    for value in values:
        accumulator.append(A, (None, value, 0, ()), 0)
    while not accumulator.is_empty:
        limit, in_flight = rng.choice(limits), []
        while batches := accumulator.drain([A], 2**20, 0):
            in_flight += batches
        assert in_flight
        for batch in in_flight:
            result = -ErrorCode.NETWORK_EXCEPTION
            if rng.random() > loss:
                is_refused = len(batch.encoded) > limit
                result = -ErrorCode.MESSAGE_TOO_LARGE if is_refused else log.append(batch.encoded.copy())
            if rng.random() < loss:
                result = -ErrorCode.REQUEST_TIMED_OUT
            if result >= 0:
                records = decode_records(batch.encoded, parse_header(batch.encoded))
                acknowledged += [(result + index, each.value) for index, each in enumerate(records)]
                accumulator.on_acknowledged(batch)
            elif result != -ErrorCode.MESSAGE_TOO_LARGE or not accumulator.split(batch):
                accumulator.on_failed(batch, ErrorCode(-result), 0, 0)
    return values, [value for _, value in log.records()], acknowledged


@pytest.mark.long
def test_records_are_stored_once_in_order_and_as_acknowledged_while_the_limit_changes():
    for seed in range(400):
        _, stored, acknowledged = exchange(Random(seed), (20, 200, 600), (150, 400, 2000, 2000), 0.2)
        assert stored == sorted(set(stored)), seed
        assert set(acknowledged) <= set(enumerate(stored)), seed


@pytest.mark.long
def test_all_records_are_acknowledged_if_each_fits_a_constant_limit():
    for seed in range(100):
        values, stored, acknowledged = exchange(Random(seed), (20, 200), (400,), 0.2)
        assert (stored, sorted(acknowledged)) == (values, list(enumerate(values))), seed


@known_fault
def test_an_oversized_record_fails_no_other_record_when_responses_are_lost():
    for seed in range(100):
        values, stored, _ = exchange(Random(seed), (20, 200, 600), (400,), 0.2)
        assert stored == [each for each in values if len(each) < 400], KNOWN_FAULT
