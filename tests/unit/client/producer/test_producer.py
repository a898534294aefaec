"""Tests that the producer writes every acknowledged record exactly once and in order."""

import asyncio
import tracemalloc
from collections.abc import Awaitable

import pytest

from client.errors import ClientError
from client.producer.accumulator import Accumulator
from client.producer.partitioner import partition_for_key
from client.producer.producer import Producer, RecordMetadata
from client.serializers import Json
from cluster.errors import ErrorCode
from cluster.records.batch import parse_header
from cluster.records.compression import CompressionType
from cluster.wire.messages.metadata import METADATA
from cluster.wire.messages.produce import (
    PRODUCE,
    BatchIndexAndErrorMessage,
    LeaderIdAndEpoch,
    NodeEndpoint,
    ProduceRequest,
    ProduceResponse,
)
from cluster.wire.messages.transactions import INIT_PRODUCER_ID, InitProducerIdResponse
from tests.fakes.clocks import FastForwardClock
from tests.unit.client.fake_cluster import FakeBroker, FakeCluster, FakeLog, InjectedFault, answer_produce
from tests.unit.client.producer.rig import refusal, run, values


def test_an_acknowledged_record_is_where_its_metadata_says() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders", 3)
        first = await producer.send_and_wait("orders", b"v0", partition=2, timestamp_ms=77)
        second = await producer.send_and_wait("orders", b"v1", partition=2, headers=[("h", None)])
        assert first == RecordMetadata("orders", 2, 0, 77)
        assert second.offset == 1
        assert values(fake, partition=2) == [b"v0", b"v1"]

    run(scenario)


def test_records_that_are_sent_together_share_a_batch_and_have_offsets_of_their_own() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        deliveries = [await producer.send("orders", b"v%d" % number) for number in range(100)]
        await producer.flush()
        assert all(delivery.done() for delivery in deliveries)
        assert [(await delivery).offset for delivery in deliveries] == list(range(100))
        assert len(fake.requests_of(PRODUCE)) == 1
        assert (producer.counters.acknowledged, producer.counters.pending) == (100, 0)

    run(scenario, linger_ms=1000)


def test_exiting_the_context_manager_flushes_lingering_records() -> None:
    async def main() -> None:
        async with FakeCluster() as fake, asyncio.timeout(10):
            fake.add_topic("orders")
            async with Producer(bootstrap_servers=fake.bootstrap_servers, linger_ms=60_000) as producer:
                await producer.send("orders", b"v")
            assert values(fake) == [b"v"]

    asyncio.run(main())


def test_keyed_records_are_partitioned_by_key_hash() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders", 5)
        for key in (b"a", b"b", b"c", b"a"):
            reported = await producer.send_and_wait("orders", b"v", key=key)
            assert reported.partition == partition_for_key(key, 5)

    run(scenario)


def test_pipelined_batches_are_written_once_and_in_order_despite_faults() -> None:
    """KIP-98: closed connections, timeouts, lost responses and errors, with five batches in flight."""

    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        busy = refusal(ErrorCode.NOT_ENOUGH_REPLICAS)
        fake.script(
            PRODUCE,
            answer_produce,
            InjectedFault.CLOSE_AFTER,
            busy,
            answer_produce,
            busy,
            InjectedFault.CLOSE,
            InjectedFault.CLOSE_AFTER,
        )
        fake.script(PRODUCE, busy, InjectedFault.CLOSE_AFTER, answer_produce, busy, busy, InjectedFault.CLOSE_AFTER)
        sent = [b"%d" % number + b"x" * 100 for number in range(60)]
        for value in sent:
            await producer.send("orders", value)
        await producer.flush()
        assert values(fake) == sent
        assert len(fake.topics["orders"].logs[0].batches) == 30
        assert producer.counters.failed == 0

    run(scenario, batch_size=330, linger_ms=60_000)


def test_the_new_leader_gets_the_records_when_the_old_one_dies() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        log = fake.add_topic("orders").logs[0]
        await producer.send_and_wait("orders", b"before")
        await fake.brokers[1].stop()
        del fake.brokers[1]
        log.leader, log.leader_epoch = 2, 1
        await producer.send_and_wait("orders", b"after")
        assert values(fake) == [b"before", b"after"]

    run(scenario)


def test_a_leader_hint_avoids_a_metadata_request() -> None:
    """KIP-951."""

    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        log = fake.add_topic("orders").logs[0]
        await producer.send_and_wait("orders", b"before")
        log.leader, log.leader_epoch = 3, 1
        refuse = refusal(ErrorCode.NOT_LEADER_OR_FOLLOWER, current_leader=LeaderIdAndEpoch(leader_id=3, leader_epoch=1))

        def answer(broker: FakeBroker, request: ProduceRequest) -> ProduceResponse:
            response = refuse(broker, request)
            assert isinstance(response, ProduceResponse)
            endpoint = fake.brokers[3].endpoint
            response.node_endpoints = [NodeEndpoint(node_id=3, host=endpoint.host, port=endpoint.port)]
            return response

        fake.script(PRODUCE, answer)
        metadata_requests = len(fake.requests_of(METADATA))
        await producer.send_and_wait("orders", b"after")
        assert values(fake) == [b"before", b"after"]
        assert len(fake.requests_of(METADATA)) == metadata_requests

    run(scenario)


def test_a_broker_error_fails_the_affected_records_with_the_broker_message() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders", 2)
        record_error = BatchIndexAndErrorMessage(
            batch_index=0, batch_index_error_message="Null key in compacted topic."
        )
        fake.script(PRODUCE, refusal(ErrorCode.INVALID_RECORD, record_errors=[record_error]))
        with pytest.raises(ClientError, match="orders/1: Null key in compacted topic -> give every record"):
            await producer.send_and_wait("orders", b"v", partition=1)
        assert (producer.counters.failed, producer.counters.acknowledged) == (1, 0)
        await producer.send_and_wait("orders", b"w", partition=1)
        header = parse_header(fake.topics["orders"].logs[1].batches[0])
        assert (header.producer_epoch, header.base_sequence) == (1, 0)

    run(scenario)


def test_expired_records_fail_with_the_elapsed_time() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        log = fake.add_topic("orders").logs[0]
        await producer.send_and_wait("orders", b"v")
        log.leader = -1
        with pytest.raises(ClientError, match=r"orders/0: not acknowledged within delivery\.timeout\.ms=60") as raised:
            await producer.send_and_wait("orders", b"v")
        assert raised.value.code is ErrorCode.REQUEST_TIMED_OUT

    run(scenario, clock=FastForwardClock(), delivery_timeout_ms=60)


def test_a_delivery_timeout_reports_its_cause() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        fake.script(PRODUCE, *[refusal(ErrorCode.NOT_ENOUGH_REPLICAS)] * 10_000)
        delivery = await producer.send("orders", b"v")
        with pytest.raises(ClientError, match=r"NOT_ENOUGH_REPLICAS.*fewer replicas.*bring the missing brokers"):
            await delivery
        assert producer.trouble is None

    run(scenario, delivery_timeout_ms=100)


def test_an_attempt_that_the_delivery_timeout_interrupts_does_not_hide_the_cause() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        fake.script(PRODUCE, refusal(ErrorCode.NOT_ENOUGH_REPLICAS), InjectedFault.SILENCE)
        with pytest.raises(ClientError, match=r"NOT_ENOUGH_REPLICAS.*bring the missing brokers") as raised:
            await producer.send_and_wait("orders", b"v")
        # The last attempt may have written the record.
        assert raised.value.code is ErrorCode.REQUEST_TIMED_OUT

    run(scenario, delivery_timeout_ms=1000)


def test_a_silent_leader_is_not_waited_for_longer_than_the_delivery_timeout() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        fake.script(PRODUCE, *[InjectedFault.SILENCE] * 20)
        with pytest.raises(ClientError):
            await producer.send_and_wait("orders", b"v")

    run(scenario, delivery_timeout_ms=30)


def test_send_blocks_while_the_buffer_is_full_and_resumes_in_call_order() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        await asyncio.gather(*(producer.send("orders", b"%03d" % number + b"x" * 500) for number in range(40)))
        await producer.flush()
        assert [(value or b"")[:3] for value in values(fake)] == [b"%03d" % number for number in range(40)]

    run(scenario, buffer_memory=2000, linger_ms=60_000)


def test_send_times_out_if_the_buffer_stays_full() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        await producer.partitions_for("orders")
        fake.topics["orders"].logs[0].leader = -1
        fake.script(PRODUCE, *[refusal(ErrorCode.LEADER_NOT_AVAILABLE)] * 1000)
        await producer.send("orders", b"x" * 800, on_delivery=lambda *_: None)
        with pytest.raises(
            ClientError, match=r"buffer\.memory: no buffer space for a record of 832 bytes within 20 ms"
        ):
            await producer.send("orders", b"x" * 800)

    run(scenario, clock=FastForwardClock(), buffer_memory=1000, max_block_ms=20, delivery_timeout_ms=200)


def test_send_raises_for_a_record_that_can_never_be_sent() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders", 2)
        with pytest.raises(ClientError, match=r"max\.request\.size is 1000") as raised:
            await producer.send("orders", b"x" * 1000)
        assert raised.value.code is ErrorCode.MESSAGE_TOO_LARGE
        with pytest.raises(ClientError, match="orders/2: the topic has 2 partitions, numbered from 0"):
            await producer.send("orders", b"v", partition=2)
        with pytest.raises(ClientError, match="absent: there is no such topic or partition; gave up after 20 ms"):
            await producer.send("absent", b"v")

    run(scenario, clock=FastForwardClock(), max_request_size=1000, max_block_ms=20)


def test_send_can_auto_create_a_topic() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.auto_create = True
        await producer.send_and_wait("fresh", b"v")
        assert values(fake, "fresh") == [b"v"]

    run(scenario)


def test_asking_about_a_topic_does_not_create_it() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.auto_create = True
        with pytest.raises(ClientError, match="misspelt"):
            await asyncio.gather(producer.partitions_for("misspelt"), producer.send_and_wait("fresh", b"v"))
        await producer.send_and_wait("later", b"v")
        assert list(fake.topics) == ["fresh", "later"]

    run(scenario, max_block_ms=100)


def test_each_topic_can_have_its_own_serializer() -> None:
    async def scenario(fake: FakeCluster, _producer: Producer) -> None:
        serializers = {"orders": Json(), "names": str.upper, "raw": None}
        for topic in serializers:
            fake.add_topic(topic)
        async with Producer(bootstrap_servers=fake.bootstrap_servers, value_serializer=serializers) as producer:
            for topic in serializers:
                await producer.send(topic, "tea")
            with pytest.raises(ValueError, match="value_serializer has no entry for the topic 'other'"):
                await producer.send("other", "tea")
            with pytest.raises(TypeError, match="value must be bytes"):
                await producer.send("raw", {})
        assert [values(fake, topic) for topic in serializers] == [[b'"tea"'], [b"TEA"], [b"tea"]]
        with pytest.raises(TypeError, match=r"key_serializer\['orders'\] must be an instance"):
            Producer(bootstrap_servers=fake.bootstrap_servers, key_serializer={"orders": Json})

    run(scenario)


def test_acks_1_batches_have_no_sequence_numbers() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        await producer.send_and_wait("orders", b"v")
        assert fake.requests_of(PRODUCE)[0].acks == 1
        assert fake.requests_of(INIT_PRODUCER_ID) == []

    run(scenario, acks="1")


def test_acks_0_awaits_no_response_and_returns_no_offset() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        arrived = fake.appended
        assert (await producer.send_and_wait("orders", b"v")).offset == -1
        await arrived.wait()
        assert values(fake) == [b"v"]

    run(scenario, acks="0")


@pytest.mark.parametrize("change", ["a new leader", "a new topic of the same name"])
def test_acks_0_follows_a_change_that_the_broker_reports_by_closing_the_connection(change):
    async def scenario(fake, producer):
        log = fake.add_topic("orders").logs[0]
        arrived = fake.appended
        await producer.send_and_wait("orders", b"before")
        await arrived.wait()
        if change == "a new leader":
            log.leader, log.leader_epoch = 2, 1
        else:
            fake.add_topic("orders").topic_id = b"n" * 16
        while b"after" not in values(fake):
            await producer.send_and_wait("orders", b"after")
            await asyncio.sleep(0.01)

    run(scenario, acks="0")


@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
def test_batches_are_compressed_as_configured(codec: str) -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        await producer.send_and_wait("orders", b"x" * 1000)
        (batch,) = fake.topics["orders"].logs[0].batches
        assert parse_header(batch).compression == CompressionType[codec.upper()]
        assert len(batch) < 500
        assert values(fake) == [b"x" * 1000]

    run(scenario, compression_type=codec)


def test_init_producer_id_is_retried_until_it_succeeds() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        fake.script(INIT_PRODUCER_ID, InjectedFault.CLOSE, InjectedFault.CLOSE_AFTER)
        await producer.send_and_wait("orders", b"v")
        assert parse_header(fake.topics["orders"].logs[0].batches[0]).producer_id == 1002

    run(scenario)


def test_a_denied_producer_id_names_the_missing_permission() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        denied = InitProducerIdResponse(error_code=ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
        fake.script(INIT_PRODUCER_ID, lambda broker, request: denied)
        with pytest.raises(ClientError, match="WRITE on a topic"):
            await producer.send_and_wait("orders", b"v")

    run(scenario)


@pytest.mark.parametrize("highest", [3, 8, 9, 12, 13])
def test_produce_uses_the_highest_version_that_the_broker_supports(highest: int) -> None:
    """From version 13 on topics have ids in place of names (KIP-516)."""

    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        assert (await producer.send_and_wait("orders", b"v")).offset == 0

    run(scenario, versions={PRODUCE: range(3, highest + 1)})


def test_topic_names_are_used_with_a_broker_without_topic_ids() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        assert (await producer.send_and_wait("orders", b"v")).offset == 0
        assert fake.requests_of(PRODUCE)[0].topic_data[0].name == "orders"

    run(scenario, versions={METADATA: range(9)})


def test_closing_without_waiting_fails_pending_records() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        fake.script(PRODUCE, InjectedFault.SILENCE)
        delivery = await producer.send("orders", b"v")
        with pytest.raises(ClientError, match="1 record could not be sent: the producer was closed"):
            await producer.close(timeout_ms=5)
        with pytest.raises(ClientError, match="the producer was closed before the broker acknowledged"):
            await delivery
        await producer.close()

    run(scenario)


def test_a_delivery_that_is_no_longer_awaited_is_still_delivered() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        one, other = await producer.send("orders", b"1"), await producer.send("orders", b"2")

        async def wait(delivery: Awaitable[RecordMetadata]) -> int:
            return (await delivery).offset

        task = asyncio.ensure_future(wait(one))
        await asyncio.sleep(0)
        task.cancel()
        await producer.flush()
        assert (await wait(one), await wait(other)) == (0, 1)

    run(scenario, linger_ms=60_000)


def test_a_partition_that_was_just_added_takes_records_in_order() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        topic = fake.add_topic("orders")
        await producer.send_and_wait("orders", b"v")
        topic.logs.append(FakeLog(1))
        sent = await asyncio.gather(*(producer.send_and_wait("orders", b"v", partition=1) for _ in range(3)))
        assert [(each.partition, each.offset) for each in sent] == [(1, 0), (1, 1), (1, 2)]

    run(scenario)


@pytest.mark.long
def test_the_work_for_a_record_does_not_grow_with_the_partitions(monkeypatch: pytest.MonkeyPatch) -> None:
    """With keys and many partitions, almost every record starts a batch."""
    partitions, sendable, checks = 500, Accumulator._sendable, []
    monkeypatch.setattr(Accumulator, "_sendable", lambda *arguments: checks.append(1) or sendable(*arguments))

    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders", partitions)
        for number in range(partitions):
            await producer.send("orders", b"x", partition=number)
        assert len(checks) < 50 * partitions
        await producer.flush()
        checks.clear()
        await producer.send_and_wait("orders", b"x", partition=0)
        assert len(checks) < 50

    run(scenario)


def test_closing_with_acks_0_does_not_drop_what_the_socket_has_not_taken():
    async def scenario(fake, producer):
        fake.add_topic("t", 1)
        await producer.send("t", bytes(12_000_000))
        await producer.close()
        assert any(isinstance(request, ProduceRequest) for _, request in fake.requests)

    run(scenario, acks="0", max_request_size=16_000_000)


def test_only_a_topic_that_is_being_written_is_created() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.auto_create = True
        await (await producer.send("deleted", b"1"))
        del fake.topics["deleted"]
        await (await producer.send("other", b"1"))
        assert list(fake.topics) == ["other"]
        fake.add_topic("filler")
        await (await producer.send("deleted", b"2"))
        assert fake.topics["deleted"].logs[0].records() == [(None, b"2")]

    run(scenario, enable_idempotence=False)


def test_idle_topics_are_forgotten_and_can_be_written_again() -> None:
    clock = FastForwardClock()

    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        idle, busy = fake.add_topic("idle", 100), fake.add_topic("busy")
        for partition in range(100):
            await producer.send("idle", b"1", partition=partition)
        await producer.flush()
        clock.time_ms += 6000
        await (await producer.send("busy", b"1"))
        assert [each.name for each in fake.requests_of(METADATA)[-1].topics] == ["busy"]
        assert list(producer.writer.cluster.metadata.topics) == list(producer.writer.intake._routes) == ["busy"]
        assert {each.topic for each in producer.writer.sender._accumulator.partitions} == {"busy"}
        await (await producer.send("idle", b"2", partition=0))
        assert (idle.logs[0].records(), len(busy.logs[0].records())) == ([(None, b"1"), (None, b"2")], 1)

    run(scenario, clock=clock, metadata_max_idle_ms=5000)


def test_an_idle_topic_is_kept_while_the_cluster_is_down_so_that_send_still_buffers() -> None:
    clock = FastForwardClock()

    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        await producer.send_and_wait("orders", b"before")
        await fake.brokers[1].stop()
        clock.time_ms += 6000
        with pytest.raises(ClientError):
            await producer.writer.cluster.refresh(producer.writer.cluster.deadline(100))
        delivery = await producer.send("orders", b"meanwhile")
        await fake.brokers[1].start()
        await delivery
        assert values(fake) == [b"before", b"meanwhile"]

    run(scenario, brokers=1, clock=clock, metadata_max_idle_ms=5000, max_block_ms=100, delivery_timeout_ms=10**9)


@pytest.mark.parametrize("has_rival", [True, False])
def test_a_producer_id_is_not_used_in_a_cluster_that_was_created_again(has_rival) -> None:
    """The new cluster gives out the same ids, so its leaders would take records for another producer's duplicates."""

    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        first_id, expected = fake.next_producer_id, []
        fake.add_topic("orders")
        await producer.send_and_wait("orders", b"old")
        await fake.brokers[1].stop()
        fake.cluster_id, fake.next_producer_id = "created again", first_id
        fake.add_topic("orders")
        await fake.brokers[1].start()
        if has_rival:
            expected = [b"a", b"b"]
            async with Producer(bootstrap_servers=fake.bootstrap_servers) as rival:
                for value in expected:
                    await rival.send_and_wait("orders", value)
        for value in (b"1", b"2"):
            await producer.send_and_wait("orders", value)
        assert values(fake) == [*expected, b"1", b"2"]

    run(scenario, brokers=1)


def test_a_record_that_follows_the_cancellation_of_the_sender_is_not_taken_for_a_duplicate() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        log = fake.add_topic("orders").logs[0]
        await producer.send_and_wait("orders", b"started")
        (sender,) = (task for task in asyncio.all_tasks() if task.get_name() == "producer sender")
        sender.cancel()
        await asyncio.wait([sender])
        await producer.send_and_wait("orders", b"stopped")
        assert [value for _, value in log.records()] == [b"started", b"stopped"]

    run(scenario)


@pytest.mark.long
@pytest.mark.parametrize("on_delivery", [None, lambda *_: None])
def test_pending_records_and_their_callbacks_stay_within_buffer_memory(on_delivery) -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.add_topic("orders")
        await producer.send("orders", b"first")
        tracemalloc.start()
        try:
            while producer.writer.sender.free_bytes > 1000:
                await producer.send("orders", b"value", on_delivery=on_delivery)
            used_bytes, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        assert used_bytes <= 300_000
        await producer.flush()
        assert producer.writer.sender.free_bytes == 300_000

    run(scenario, buffer_memory=300_000, batch_size=300_000, linger_ms=60_000)


def test_keys_follow_added_partitions_while_their_batches_are_open():
    async def scenario(fake, producer):
        topic, keys = fake.add_topic("orders", 2), [b"%d" % number for number in range(30)]
        deliveries = [await producer.send("orders", key=key) for key in keys]
        topic.logs.append(FakeLog(1))
        await producer.writer.cluster.refresh(producer.writer.cluster.deadline())
        deliveries += [await producer.send("orders", key=key) for key in keys]
        assert producer.counters.pending == 60
        await producer.flush()
        expected = [partition_for_key(key, count) for count in (2, 3) for key in keys]
        assert [(await each).partition for each in deliveries] == expected

    run(scenario, linger_ms=60_000)


def test_a_small_record_does_not_pass_a_waiting_one_through_an_open_batch():
    async def scenario(fake, producer):
        fake.add_topic("orders")
        for _ in range(2):
            await producer.send("orders", key=b"a")
        deliveries = await asyncio.gather(*(producer.send("orders", bytes(size), key=b"a") for size in (950, 1)))
        await producer.flush()
        assert [(await each).offset for each in deliveries] == [2, 3]

    run(scenario, linger_ms=60_000, buffer_memory=1000)


def test_simultaneous_first_sends_share_a_request_and_fail_one_by_one() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        for name in "abc":
            fake.add_topic(name)
        sends = (producer.send_and_wait(name, str(number)) for number, name in enumerate("abxca"))
        results = await asyncio.gather(*sends, return_exceptions=True)
        assert [topic.name for topic in fake.requests_of(METADATA)[0].topics] == list("abcx")
        assert results.pop(2).code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        assert [(each.topic, each.offset) for each in results] == [("a", 0), ("b", 0), ("c", 0), ("a", 1)]

    run(scenario, max_block_ms=1000)
