"""Readers cannot tell where a record is. Each test removes the local copy before it reads."""

import asyncio
import itertools

import pytest

from broker.server import REDIRECT_MS
from broker.tiering import cache
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.batch import iterate_batches
from cluster.wire.messages import list_offsets
from cluster.wire.messages.list_offsets import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)
from tests.sim.simulator.store import StoreWeather
from tests.sim.tiering.tiered_cluster import T0, TIERED, TieredCluster, simulated, value, values

SPECIAL = (
    list_offsets.EARLIEST,
    list_offsets.EARLIEST_LOCAL,
    list_offsets.LATEST_TIERED,
    list_offsets.EARLIEST_PENDING_UPLOAD,
)


async def special_offsets(lab):
    return [(await lab.lookup(timestamp)).offset for timestamp in SPECIAL]


@simulated()
async def test_records_come_from_both_tiers_in_order(lab):
    await lab.create()
    await lab.write(range(40))
    await lab.evicted()
    await lab.alter(local_retention_ms=-1)
    await lab.write(range(40, 60))
    assert await lab.read() == values(range(60))
    assert await lab.read(max_partition_fetch_bytes=1) == values(range(60))
    assert lab.replica().log.log_start_offset == 40


@simulated()
async def test_list_offsets_follows_the_uploads(lab):
    await lab.create(local_retention_ms=-1)
    await lab.until(lambda: lab.state().is_tiered)
    assert await special_offsets(lab) == [0, 0, -1, -1]
    await lab.write(range(2))
    await asyncio.sleep(2)
    assert await special_offsets(lab) == [0, 0, -1, 0]
    await lab.write(range(2, 30))
    full = lab.replica().log.segments.active.base_offset
    await lab.until(lambda: lab.state().remote.end_offset == full)
    assert await special_offsets(lab) == [0, 0, full - 1, full]
    await lab.alter(local_retention_ms=1)
    await lab.evicted()
    assert await special_offsets(lab) == [0, 30, 29, -1]


@simulated()
async def test_every_lookup_by_time_equals_that_in_a_local_topic(lab):
    """Also with an empty local log, with times out of order, and with a log start offset inside a batch."""
    local, began_ms = TopicPartition("local", 0), lab.clock.wall_ms() - 10_000
    await lab.create()
    await lab.create("local", remote_storage_enable=False)
    times = [began_ms + 10 * (number * 17 % 41) for number in range(40)]
    for key in (T0, local):
        await lab.write(range(40), key, timestamp=times.__getitem__)
    await lab.evicted()
    for start_offset in (0, 5, 14, 39):
        for key in (T0, local):
            await lab.delete_before(start_offset, key)
        for timestamp in (0, *times[::3], max(times) + 1):
            found, expected = await lab.lookup(timestamp), await lab.lookup(timestamp, local)
            assert (found.error_code, found.offset, found.timestamp) == (0, expected.offset, expected.timestamp)
        largest = await lab.lookup(list_offsets.MAX_TIMESTAMP)
        assert largest.offset == times.index(max(times[start_offset:]))


@simulated()
async def test_aborted_records_stay_hidden_wherever_their_marker_is(lab):
    """Some segments have no aborted transaction, and some transactions span several segments."""
    await lab.create()
    first, second = (lab.client(Producer, transactional_id=name) for name in "ab")
    await lab.write(range(10))
    await first.begin()
    await second.begin()
    for numbers in (range(10, 20), range(20, 30)):
        await lab.write([1000 + each for each in numbers], producer=first)
        await lab.write(numbers, producer=second)
    await second.commit()
    await lab.write(range(30, 50))
    await first.abort()
    async with first.transaction():
        await lab.write(range(50, 54), producer=first)
    await lab.evicted()
    for size in (1, 1 << 20):
        found = await lab.read(isolation_level="read_committed", max_partition_fetch_bytes=size)
        assert found == values(range(54))
    assert len(await lab.read(isolation_level="read_uncommitted")) == 74


@simulated()
async def test_an_open_transaction_holds_back_uploads_and_eviction(lab):
    await lab.create()
    await lab.write(range(20))
    producer = lab.client(Producer, transactional_id="a")
    await producer.begin()
    await lab.write(range(20, 40), producer=producer)
    await asyncio.sleep(5)
    assert lab.replica().log.log_start_offset <= lab.state().remote.end_offset == 20
    (status,) = (await lab.log_dir()).tiered
    assert status.due_bytes == status.pending_bytes > 2000
    await producer.abort()
    await lab.evicted()
    assert await lab.read(isolation_level="read_committed") == values(range(20))


@simulated()
async def test_a_waiting_fetch_keeps_the_aborted_transactions_of_records_that_are_evicted_meanwhile(lab):
    await lab.create()
    producer = lab.client(Producer, transactional_id="a")
    await producer.begin()
    await lab.write(range(2), producer=producer)
    await producer.abort()
    await asyncio.sleep(0.1)
    assert lab.replica().log.log_start_offset == 0
    (data,) = await lab.fetch({0: 0}, isolation_level=1, min_bytes=10_000, max_wait_ms=4000)
    assert lab.replica().log.size_bytes == 0
    assert data.records
    assert [each.first_offset for each in data.aborted_transactions] == [0]


@simulated(log_cleaner_backoff_ms=200)
async def test_a_topic_that_was_compacted_is_read_across_its_gaps(lab):
    await lab.create(remote_storage_enable=False, cleanup_policy="compact", min_cleanable_dirty_ratio=0)
    await lab.write(range(60))
    await asyncio.sleep(5)
    before = await lab.read()
    assert len(before) < 20
    await lab.alter(cleanup_policy="delete", remote_storage_enable=True)
    await lab.evicted()
    await lab.fail_over()
    assert await lab.read() == before


@simulated()
async def test_one_fetch_reads_several_remote_partitions_within_its_limit(lab):
    await lab.admin.create_topic(NewTopic(name="t", assignments=[(1, 2)] * 3, configs=TIERED))
    for number in range(3):
        await lab.write(range(20), TopicPartition("t", number))
    for number in range(3):
        await lab.evicted(TopicPartition("t", number))
    wanted = dict.fromkeys(range(3), 0)
    assert all(each.records for each in await lab.fetch(wanted, min_bytes=100_000, max_wait_ms=500))
    batch_bytes = len((await lab.fetch({0: 0}, partition_max_bytes=1))[0].records)
    for limit in (1, batch_bytes, 2 * batch_bytes + 10, 5 * batch_bytes):
        found = await lab.fetch(wanted, max_bytes=limit)
        assert sum(len(each.records or b"") for each in found) == max(limit // batch_bytes, 1) * batch_bytes


@simulated()
async def test_the_first_fetch_has_remote_records_whatever_it_waits_for(lab):
    await lab.create()
    await lab.write(range(4))
    await lab.evicted()
    for min_bytes, max_wait_ms in itertools.product((0, 1), (0, 1, 500)):
        lab.replica().tiers._objects._cached.clear()
        (data,) = await lab.fetch({0: 0}, min_bytes=min_bytes, max_wait_ms=max_wait_ms)
        assert data.records, (min_bytes, max_wait_ms)


@simulated()
async def test_a_share_group_gets_remote_records_from_a_time_on_and_copies_its_dead_letters(lab):
    await lab.create()
    dead = {"errors.deadletterqueue.group.enable": "true"}
    await lab.admin.create_topic(NewTopic(name="dlq.t", partitions=1, replication_factor=3, configs=dead))
    now_ms = lab.clock.wall_ms()
    await lab.write(range(30), timestamp=lambda number: now_ms - (7_200_000 if number < 10 else 0))
    await lab.evicted()
    configs = {
        "share.auto.offset.reset": "by_duration:PT1H",
        "errors.deadletterqueue.topic.name": "dlq.t",
        "errors.deadletterqueue.copy.record.enable": "true",
    }
    await lab.admin.alter_configs(
        ConfigResource(ResourceType.GROUP, "g"), [ConfigChange(*each) for each in configs.items()]
    )
    consumer, found = lab.client(ShareConsumer, group_id="g"), []
    consumer.subscribe("t")
    async with asyncio.timeout(30):
        async for record in consumer:
            found.append(record.value)
            record.reject() if record.offset == 15 else record.accept()
            if len(found) == 20:
                break
    await consumer.close()
    await asyncio.sleep(2)
    assert found == values(range(10, 30))
    assert await lab.read(TopicPartition("dlq.t", 0)) == [value(15)]


@simulated()
async def test_the_leader_epochs_of_evicted_records_are_still_known(lab):
    await lab.create()
    ends = {}
    for start in (0, 10, 20):
        await lab.write(range(start, start + 10))
        ends[lab.state().leader_epoch] = start + 10
        await lab.fail_over()
    await lab.evicted()
    for epoch, end_offset in ends.items():
        wanted = OffsetForLeaderTopic(topic="t", partitions=[OffsetForLeaderPartition(partition=0, leader_epoch=epoch)])
        (found,) = (await lab.call(OffsetForLeaderEpochRequest(replica_id=-1, topics=[wanted]))).topics[0].partitions
        assert (found.leader_epoch, found.end_offset) == (epoch, end_offset)
    assert (await lab.lookup(list_offsets.EARLIEST)).leader_epoch == min(ends)


def lose(objects, name):
    del objects[name]


def empty(objects, name):
    objects[name] = b""


def cut(objects, name):
    objects[name] = objects[name][: len(objects[name]) // 2]


def flip(objects, name):
    """The bit is in the base offset of a batch, which its own checksum does not cover."""
    objects[name] = objects[name][:7] + bytes([objects[name][7] ^ 1]) + objects[name][8:]


def exchange(objects, name):
    kind = name.rpartition("/")[2].partition(".")[2] or "index"
    objects[name] = next((objects[each] for each in objects if each.endswith(kind) and each != name), b"other")


@pytest.mark.parametrize("harm", [lose, empty, cut, flip, exchange])
def test_no_damaged_object_changes_what_readers_get(harm):
    """The objects come from a listing. Each offset is served as before, or fails and is named."""

    async def sweep(lab):
        return [
            (await lab.fetch({0: offset}, partition_max_bytes=1, isolation_level=1))[0] for offset in range(0, 17, 2)
        ]

    async def story(lab):
        await lab.create()
        await lab.write(range(12))
        producer = lab.client(Producer, transactional_id="a")
        await producer.begin()
        await lab.write(range(4), producer=producer)
        await producer.abort()
        await lab.evicted()
        await asyncio.sleep(2)
        before, intact, failed = await sweep(lab), dict(lab.store.objects), set()
        for name in lab.objects():
            harm(lab.store.objects, name)
            lab.replica().tiers._objects._cached.clear()
            for found, expected in zip(await sweep(lab), before, strict=True):
                if found.error_code:
                    assert found.error_code == ErrorCode.KAFKA_STORAGE_ERROR
                    assert name in await lab.problems()
                    failed.add(name)
                else:
                    assert found == expected
            lab.store.objects |= intact
            await asyncio.sleep(1.1)
            assert await sweep(lab) == before
            assert not await lab.problems()
        assert failed == set(lab.objects("/segments/")), "one copy of the manifest is enough"

    TieredCluster().run(story)


@simulated()
async def test_a_consumer_waits_at_a_missing_object_until_the_operator_deletes_its_records(lab):
    await lab.create()
    await lab.write(range(30))
    await lab.evicted()
    lost = lab.segments()[1]
    del lab.store.objects[lost.directory + "0.log"]
    consumer, found = lab.client(Consumer, auto_offset_reset="earliest"), []
    consumer.assign([T0])
    for _ in range(10):
        found += await consumer.poll(500)
    assert [record.offset for record in found] == list(range(lost.base_offset))
    assert f"offsets {lost.base_offset} to {lost.next_offset - 1} cannot be read" in await lab.problems()
    assert "restored from" not in await lab.problems()
    await lab.delete_before(lost.next_offset)
    assert await lab.read() == values(range(lost.next_offset, 30))
    assert not await lab.problems()


@simulated()
async def test_a_hung_store_delays_only_its_readers(lab):
    await lab.create()
    await lab.write(range(20))
    await lab.evicted()
    lab.store.weather = StoreWeather(hangs=1.0)
    began_ms = lab.clock.now_ms()
    (data,) = await lab.fetch({0: 0}, min_bytes=1, max_wait_ms=100)
    assert (data.error_code, bytes(data.records or b""), data.high_watermark) == (0, b"", 20)
    assert 500 <= lab.clock.now_ms() - began_ms < 600
    assert (await lab.fetch({0: 0}))[0].error_code == ErrorCode.KAFKA_STORAGE_ERROR
    await lab.write(range(20, 60))
    await lab.fail_over()
    (data,) = await lab.fetch({0: 20})
    assert next(iterate_batches(bytes(data.records)))[1].base_offset == 20
    await asyncio.sleep(3)
    log_dir = await lab.log_dir()
    assert "has not responded in 1 s" in log_dir.store_problem
    assert log_dir.tiered[0].pending_bytes >= log_dir.tiered[0].due_bytes > 4000
    began_ms, machine = lab.clock.now_ms(), lab.world.machines[lab.state().leader]
    await lab.world.stop_role(machine, "broker")
    assert lab.clock.now_ms() - began_ms < REDIRECT_MS + 500
    lab.store.weather = StoreWeather()
    await lab.until(lambda: len(lab.state().isr) == 3)
    await lab.evicted()
    assert await lab.read() == values(range(60))


def test_many_readers_share_a_small_cache(monkeypatch):
    monkeypatch.setattr(cache, "CACHE_BYTES_MAX", 20_000)
    monkeypatch.setattr(cache, "LOADS_MAX", 4)

    async def story(lab):
        keys = [TopicPartition("t", number) for number in range(12)]
        await lab.admin.create_topic(NewTopic(name="t", assignments=[(1,)] * 12, configs=TIERED))
        await asyncio.gather(*(lab.write(range(20), key) for key in keys))
        for key in keys:
            await lab.evicted(key)
        assert await asyncio.gather(*map(lab.read, keys)) == [values(range(20))] * 12
        assert lab.replica().tiers._objects.size_bytes <= 20_000

    TieredCluster().run(story)


@simulated(blumfeld_remote_storage_timeout_ms="60000")
async def test_a_store_that_is_silent_from_the_start_is_named_before_its_timeout(lab):
    await lab.create(replicas=1)
    leader = lab.state().leader
    lab.store.weather = StoreWeather(hangs=1.0)
    await lab.world.stop_role(lab.world.machines[leader], "broker")
    lab.kill(leader)
    lab.start(leader)
    await lab.write(range(20))
    await asyncio.sleep(15)
    assert "has not responded" in (await lab.log_dir()).store_problem


@simulated()
async def test_a_replay_gets_adjacent_blocks_with_one_request_and_none_twice(lab):
    await lab.create(segment_bytes=1 << 20)
    await lab.write(range(100))
    await lab.evicted()
    get, requested = lab.store.get, []
    lab.store.get = lambda name, part=None: requested.append(name) or get(name, part)
    assert await lab.read() == values(range(100))
    # The reader itself asks for the first block.
    assert sum(name.endswith(".log") for name in requested) - len(lab.objects(".log")) in (0, 1)
    assert lab.replica().tiers._objects.loaded_bytes == lab.state().remote.uploaded.size_bytes
