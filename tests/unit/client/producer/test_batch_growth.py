"""Batches grow under load, and a producer still delivers all that it would with batches of batch.size."""

import asyncio
from contextvars import Context, ContextVar
from itertools import cycle, groupby

import pytest

from client.config import producer_config
from client.producer.accumulator import Accumulator
from client.producer.batch_growth import BatchGrowth
from client.producer.sender import _accumulator_settings
from client.producer.sequence_history import ProducerId
from cluster.errors import ErrorCode
from cluster.host.clock import SystemClock
from cluster.ids import TopicPartition
from cluster.records.batch import parse_header
from cluster.wire.codec import records_view
from cluster.wire.messages.produce import PRODUCE
from cluster.wire.messages.share_fetch import SHARE_FETCH
from tests.unit.client.fake_cluster import answer_produce
from tests.unit.client.producer.rig import VALUES, refusal, run, sizes


class StoppedClock(SystemClock):
    """No batch is sent because the machine is slow."""

    def now_ms(self):
        return 0


@pytest.mark.parametrize(
    ("settings", "size"),
    [
        ({}, 2**18),
        ({"transactional_id": "job"}, 2**18),
        ({"buffer_memory": 2**20}, 2**16),
        ({"max.request.size": 50_000}, 50_000),
        ({"batch.size": 16384}, 0),
        ({"max_batch_size": 16384}, 0),
        ({"retries": 10}, 0),
        ({"acks": 1}, 0),
        ({"linger_ms": 1000}, 0),
    ],
)
def test_the_settings_limit_the_growth(settings, size):
    assert producer_config({"bootstrap.servers": "host:1"} | settings).grown_batch_size == size


def test_one_batch_at_a_time_exceeds_the_accepted_size_and_none_after_a_refusal():
    growth = BatchGrowth(100, 5000, 30_000)
    assert growth.limit_for(0, 100) == 100
    growth.on_sent(0, 100, 1)
    assert growth.limit_for(1, 100) == 5000
    growth.on_sent(1, 700, 1)
    assert growth.limit_for(2, 100) == 100
    growth.on_accepted(700), growth.on_removed(1)
    assert [growth.limit_for(number, 100) for number in (3, 4)] == [5000, 700]
    growth.on_too_large(5000), growth.on_removed(3)
    assert growth.limit_for(5, 100) == 700
    growth.on_too_large(700)
    assert growth.limit_for(6, 100) == 100


@pytest.mark.long
@pytest.mark.parametrize("code", [None, ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE])
def test_a_topic_that_refuses_grown_batches_gets_every_record_in_order_after_few_refusals(code):
    def answer(broker, request):
        return (refusal(code) if code and max(sizes(request)) > 20_000 else answer_produce)(broker, request)

    async def scenario(fake, producer):
        log = fake.add_topic("orders").logs[0]
        fake.script(PRODUCE, *[answer] * 10_000)
        deliveries = [await producer.send("orders", value, key=b"k") for value in VALUES]
        assert [(await each).offset for each in deliveries] == list(range(len(VALUES)))
        assert [value for _, value in log.records()] == VALUES
        large = [size for request in fake.requests_of(PRODUCE) for size in sizes(request) if size > 20_000]
        assert 1 <= len(large) <= (20 if code else 100)

    run(scenario, brokers=1, linger_ms=100, buffer_memory=2**21)


@pytest.mark.long
def test_a_loop_of_sends_that_becomes_slow_lets_its_grown_batch_be_sent():
    class Clock(SystemClock):
        work_ms = 0

        def now_ms(self):
            return super().now_ms() + self.work_ms

        def wall_ms(self):
            return super().wall_ms() + self.work_ms

    async def scenario(fake, producer):
        fake.add_topic("orders")
        for value in VALUES:
            await producer.send("orders", value, key=b"k")
        await producer.flush()
        for value in VALUES[:200]:
            clock.work_ms += 1000
            await producer.send("orders", value, key=b"k")
        await producer.flush()
        assert producer.counters.failed == 0

    run(scenario, brokers=1, clock=(clock := Clock()), linger_ms=5)


def test_records_without_a_key_switch_partitions_after_batch_size():
    async def scenario(fake, producer):
        fake.add_topic("orders", 3)
        deliveries = [await producer.send("orders", value) for value in VALUES[:160]]
        partitions = [(await each).partition for each in deliveries]
        assert [index for index in range(1, 160) if partitions[index] != partitions[index - 1]] == [*range(16, 160, 16)]

    run(scenario, brokers=1, linger_ms=100)


@pytest.mark.long
@pytest.mark.parametrize("value_serializer", [None, bytes])
def test_records_without_a_key_stay_with_their_grown_batch_and_then_switch_partitions(value_serializer):
    async def scenario(fake, producer):
        fake.add_topic("orders", 3)
        for _ in range(2):
            deliveries = [await producer.send("orders", value) for value in VALUES]
            await producer.flush()
        partitions = [(await each).partition for each in deliveries]
        assert 100 < max(len(list(same)) for _, same in groupby(partitions)) < 300

    run(scenario, brokers=1, linger_ms=100, clock=StoppedClock(), value_serializer=value_serializer)


@pytest.mark.long
@pytest.mark.parametrize("value_serializer", [None, bytes])
def test_records_without_a_key_leave_a_partition_whose_batches_a_frequent_key_opens(value_serializer):
    async def scenario(fake, producer):
        fake.add_topic("orders", 2)
        deliveries = []
        for _ in range(50):
            await producer.send("orders", b"", key=b"frequent")
            deliveries += [await producer.send("orders", bytes(1000)) for _ in range(4)]
            await producer.flush()
        partitions = [(await each).partition for each in deliveries]
        assert max(len(list(same)) for _, same in groupby(partitions)) <= 20

    run(scenario, brokers=1, linger_ms=100, clock=StoppedClock(), value_serializer=value_serializer)


@pytest.mark.long
@pytest.mark.parametrize(
    ("has_share_groups", "acquires_parts", "records_max"),
    [(True, False, 250), (True, True, 1000), (False, False, 1000)],
)
def test_a_batch_exceeds_250_records_only_if_no_share_fetch_acquires_all(has_share_groups, acquires_parts, records_max):
    async def scenario(fake, producer):
        fake.add_topic("orders")
        fake.versions[SHARE_FETCH] = SHARE_FETCH.versions if has_share_groups else range(0)
        fake.acquires_parts_of_batches = acquires_parts
        for _ in range(3):
            for _ in range(1500):
                await producer.send("orders", bytes(200), key=b"k")
            await producer.flush()
        batches = [request.topic_data[0].partition_data[0].records for request in fake.requests_of(PRODUCE)]
        assert 0.9 < max(parse_header(each).record_count for each in batches) / records_max < 1.1

    run(scenario, brokers=1, linger_ms=100, clock=StoppedClock())


def test_a_callback_of_a_caller_without_context_variables_sets_none_for_the_next():
    name, seen = ContextVar("name"), []

    def report(*_):
        seen.append(name.get(None))
        name.set("earlier")

    async def send_all(producer):
        for _ in range(3):
            await producer.send("orders", b"", key=b"k", on_delivery=report)
        await producer.flush()

    async def scenario(fake, producer):
        fake.add_topic("orders")
        await asyncio.create_task(send_all(producer), context=Context())
        assert seen == [None] * 3

    run(scenario, brokers=1, linger_ms=60_000)


def test_each_callback_of_a_batch_runs_in_its_own_context_also_after_another_has_raised():
    number, seen, errors = ContextVar("number"), [], []

    def report(metadata, _error):
        seen.append((number.get(), metadata.offset))
        raise LookupError

    async def scenario(fake, producer):
        fake.add_topic("orders")
        asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context["exception"]))
        for each in range(3):
            number.set(each)
            await producer.send("orders", b"", key=b"k", on_delivery=report)
        await producer.flush()
        assert (seen, len(errors)) == ([(0, 0), (1, 1), (2, 2)], 3)

    run(scenario, brokers=1, linger_ms=60_000)


@pytest.mark.long
@pytest.mark.parametrize("code", [ErrorCode.INVALID_RECORD, ErrorCode.INVALID_TIMESTAMP])
def test_an_invalid_record_fails_no_more_than_batch_size(code):
    values, invalid = VALUES[:600], (100, 400)

    def answer(broker, request):
        data = bytes(records_view(request.topic_data[0].partition_data[0].records))
        return (refusal(code) if any(values[each] in data for each in invalid) else answer_produce)(broker, request)

    async def scenario(fake, producer):
        log, errors = fake.add_topic("orders").logs[0], {}
        fake.script(PRODUCE, *[answer] * 10_000)
        for index, value in enumerate(values):
            await producer.send("orders", value, key=b"k", on_delivery=lambda _, e, at=index: errors.update({at: e}))
        await producer.flush()
        failed = {index for index, error in errors.items() if error}
        assert {errors[each].code for each in failed} == {code}
        assert {*invalid} <= failed <= {each + distance for each in invalid for distance in range(-15, 16)}
        assert [value for _, value in log.records()] == [v for at, v in enumerate(values) if at not in failed]

    run(scenario, brokers=1, linger_ms=100)


@pytest.mark.parametrize(("bytes_per_ms", "timeout_ms"), [(3, 30_000), (60, 3000), (10_000, 30_000)])
def test_batches_grow_only_as_far_as_the_link_carries_them_in_time(bytes_per_ms, timeout_ms):
    config = producer_config({"bootstrap.servers": "host:1", "request.timeout.ms": timeout_ms, "linger.ms": 0})
    accumulator, partition, now_ms, sent = Accumulator(_accumulator_settings(config)), TopicPartition("a", 0), 0, []
    accumulator.set_producer_id(ProducerId(1, 0))
    for _ in range(3):
        for value in VALUES[:300]:
            accumulator.append(partition, (None, value, 0, ()), now_ms)
        while batches := accumulator.drain([partition], 2**20, now_ms):
            sent.append(batches[0].builder_size_bytes)
            now_ms += sent[-1] // bytes_per_ms
            accumulator.note_round_trip(batches[0], now_ms)
            accumulator.on_acknowledged(batches[0])
    assert min(250_000, bytes_per_ms * timeout_ms // 20) < max(sent) < bytes_per_ms * timeout_ms


@pytest.mark.parametrize(
    "sizes",
    [[90], [400, 90, 90], [90] * 99 + [5000], [5000] * 40 + [None] + [90] * 3000, [5000] + [90] * 3000],
    ids=["equal", "mixed", "rarely large", "small after large", "a large one first"],
)
def test_a_batch_grows_only_to_about_250_records(sizes):
    """A share fetch may acquire a whole batch. In `sizes`, None stands for a flush."""

    def send_all():
        while batches := accumulator.drain([partition], 2**20, 0):
            sent.append((batches[0].record_count, batches[0].builder_size_bytes))
            accumulator.note_round_trip(batches[0], 0)
            accumulator.on_acknowledged(batches[0])

    config = producer_config({"bootstrap.servers": "host:1", "linger.ms": 0})
    accumulator, partition, sent = Accumulator(_accumulator_settings(config)), TopicPartition("a", 0), []
    accumulator.set_producer_id(ProducerId(1, 0))
    for number, size in zip(range(1, 3001), cycle(sizes)):
        if size is not None:
            accumulator.append(partition, (None, bytes(size), 0, ()), 0)
        if size is None or number % 1000 == 0:
            send_all()
    assert max(count for count, _ in sent) <= 350
    assert max(size_bytes for _, size_bytes in sent) > 24_000


def test_a_grown_batch_gets_twice_the_time_after_each_timeout_until_the_link_is_fast_again():
    growth, extra = BatchGrowth(100, 1600, 1000), []
    growth.on_timeout(100)
    for _ in range(6):
        extra.append(growth.extra_ms(1600))
        growth.on_timeout(1600)
    assert extra == [0, 1000, 3000, 7000, 15_000, 15_000]
    assert (growth.extra_ms(100), growth.extra_ms(250), growth.limit_for(0, 100)) == (0, 2000, 100)
    growth.on_round_trip(1600, 9000)
    assert growth.extra_ms(1600) == 15_000
    growth.on_round_trip(1600, 900)
    assert growth.extra_ms(1600) == 0


def test_a_large_record_gets_no_more_time_if_batches_do_not_grow():
    growth = BatchGrowth(0, 0, 1000)
    growth.on_timeout(5000)
    assert growth.extra_ms(5000) == 0
