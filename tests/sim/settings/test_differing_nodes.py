"""A wrong value on one node, which follows, leads or is alone for a while and is then put right, destroys no
replicated record, stores none twice, and gives no client a false final error.
"""

import asyncio

import pytest

from broker.peer_state.polling import INTERVAL_MS
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.consumer.consumer import Consumer
from client.offsets import OffsetAndMetadata
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from cluster.config.differences import AGREED_KEYS, NO_COORDINATOR_LIMITS
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.batch import parse_header
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch, decode_records
from cluster.timeouts import ATTEMPT_MS
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.sim.settings.differing_inputs import CLOCK, DAY_MS, HOUR_MS, WRONG_VALUES, give
from tests.sim.simulator import host
from tests.sim.simulator.clients import NAMES_ONLY
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, values

PROPERTIES = {
    "min.insync.replicas": "2",
    "offsets.topic.num.partitions": "1",
    "log.cleaner.backoff.ms": "500",
    "log.cleaner.min.cleanable.ratio": "0.01",
    "log.cleaner.min.compaction.lag.ms": str(3 * DAY_MS),
    "producer.id.expiration.check.interval.ms": "500",
    "offsets.retention.check.interval.ms": "500",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "500",
}
#: `t` has the brokers' defaults. `young` is compacted but for its lag, and `deleted` keeps its tombstone for a day.
YOUNG, DELETED = TopicPartition("young", 0), TopicPartition("deleted", 0)
TOPICS = {
    T0: {"segment.index.bytes": "16", "index.interval.bytes": "0"},
    YOUNG: {"segment.bytes": "1024", "cleanup.policy": "compact"},
    DELETED: {"segment.bytes": "1024", "cleanup.policy": "compact", "min.compaction.lag.ms": "0"},
}
COORDINATORS = (TopicPartition("__consumer_offsets", 0), TopicPartition("__transaction_state", 0))
COORDINATOR_KEYS = {*NO_COORDINATOR_LIMITS, "message.max.bytes"}
WRONG, OTHERS = 1, (2, 3)
CHECKS_S = 1.5


class Lab(TieredCluster):
    def __init__(self, properties=None):
        super().__init__(PROPERTIES | (properties or {}))
        self.written = []

    async def fill(self):
        for key, configs in TOPICS.items():
            await self.admin.create_topic(NewTopic(name=key.topic, assignments=[[2, 3, 1]], configs=configs))
        async with self.client(Producer, transactional_id="job") as producer, producer.transaction():
            await producer.send(DELETED.topic, None, key=b"gone")
        old_ms = self.clock.wall_ms() - 2 * DAY_MS
        for key in TOPICS:
            await self.write(range(24), key, batch=6, timestamp=lambda _: old_ms)
        self.written += values(range(24))
        await self.admin.alter_group_offsets("idle", {T0: OffsetAndMetadata(5, metadata="note")})
        self.retried = build_batch(
            [NewRecord(b"k", b"once", old_ms)], producer_id=900, producer_epoch=0, base_sequence=0
        )
        assert await self.produce(self.retried, b"once") is ErrorCode.NONE

    async def produce(self, batch, value=None, acks=-1):
        data = TopicProduceData(name="t", partition_data=[PartitionProduceData(index=0, records=bytes(batch))])
        response = await self.call(
            ProduceRequest(acks=acks, timeout_ms=5000, topic_data=[data]), version_max=NAMES_ONLY
        )
        result = response.responses[0].partition_responses[0]
        if result.error_code == ErrorCode.NONE and value is not None:
            self.written.append(value)
        # A broker that has reached no other broker yet knows only its own timestamp type.
        assert result.log_append_time_ms == -1 or len(self.state().isr) == 1
        return ErrorCode(result.error_code)

    async def restart(self, node, wrong):
        give(self.world, node, wrong)
        await self.stop(node)
        self.start(node)
        await self.until(lambda: self.image.brokers[node].active and self.state().leader >= 0)

    async def in_sync(self):
        await self.until(lambda: all(len(state.isr) == 3 for _, _, state in self.image.partitions()))

    async def write_as_usual(self, acks):
        """Return the errors of a retry, and of a compressed batch without keys whose timestamps lie around now."""
        records = [NewRecord(None, b"%d" % len(self.written), self.clock.wall_ms() + ms) for ms in (-60_000, 60_000)]
        fresh = await self.produce(build_batch(records, compression=CompressionType.GZIP), acks=acks)
        self.written += [each.value for each in records] if fresh is ErrorCode.NONE else []
        return {fresh, await self.produce(self.retried, acks=acks)}

    async def use_coordinators(self):
        await self.admin.fence_producers(["other-job"])
        members = [self.client(Consumer, group_id="busy", group_protocol="classic") for _ in range(2)]

        async def join(member):
            member.subscribe(YOUNG.topic)
            for _ in range(8):
                await member.poll(200)

        await asyncio.gather(*map(join, members))
        assert len((await self.admin.describe_groups(["busy"]))["busy"].members) == 2
        for member in members:
            await member.close()

    def stored(self, node, key):
        log, found = self.replica(node, key).log, []
        offset = log.log_start_offset
        while (piece := log.read(offset, 1, min_one_batch=True)).data:
            header = parse_header(piece.data)
            found += [] if header.is_control else [each.value for each in decode_records(piece.data, header)]
            offset = piece.next_offset
        return found


@pytest.mark.release
@pytest.mark.parametrize("role", ["follows", "leads", "is alone"])
@pytest.mark.parametrize(("name", "value"), WRONG_VALUES)
def test_one_wrong_value_does_no_harm(name, value, role, monkeypatch):
    async def story(lab):
        await lab.fill()
        await asyncio.sleep(CHECKS_S)
        monkeypatch.setattr(host, "WALL_START_MS", host.WALL_START_MS + 12 * HOUR_MS)
        if role == "is alone":
            for node in OTHERS:
                await lab.stop(node)
        await lab.restart(WRONG, {name: value})
        for key in (*TOPICS, *COORDINATORS) if role == "leads" else ():
            await lab.make_leader(WRONG, key)
        await asyncio.sleep(CHECKS_S)
        if role == "is alone":
            assert await lab.write_as_usual(acks=1) <= {ErrorCode.NONE, ErrorCode.NOT_ENOUGH_REPLICAS}
            for node in OTHERS:
                lab.start(node)
            await lab.in_sync()
            # The followers may be in sync before the leader has read their settings.
            await asyncio.sleep((INTERVAL_MS + ATTEMPT_MS) / 1000)
        await lab.in_sync()
        assert await lab.write_as_usual(acks=-1) == {ErrorCode.NONE}
        await lab.use_coordinators()
        # More records make the next compaction due.
        await lab.write(range(24), DELETED, batch=6)
        await asyncio.sleep(CHECKS_S)

        await lab.restart(WRONG, {})
        await lab.in_sync()
        await lab.make_leader(WRONG)
        await asyncio.sleep(CHECKS_S)
        assert await lab.produce(lab.retried) is ErrorCode.NONE
        for node in (WRONG, *OTHERS):
            assert lab.stored(node, T0) == lab.written
            assert lab.stored(node, YOUNG) == values(range(24))
            assert lab.stored(node, DELETED)[0] is None
        assert (await lab.admin.list_group_offsets("idle"))[T0].offset == 5
        assert "job" in [each.transactional_id for each in await lab.admin.list_transactions()]

    Lab().run(story)


@pytest.mark.parametrize(("name", "value"), [each for each in WRONG_VALUES if each[0] in COORDINATOR_KEYS])
def test_a_coordinator_that_starts_alone_refuses_nothing_by_its_own_file(name, value):
    async def story(lab):
        await lab.fill()
        for node in OTHERS:
            await lab.stop(node)
        await lab.restart(WRONG, {name: value})
        await lab.use_coordinators()
        async with lab.client(Producer, transactional_id="job") as producer, producer.transaction():
            pass
        await lab.admin.alter_group_offsets("idle", {T0: OffsetAndMetadata(6, metadata="note")})
        assert (await lab.admin.list_group_offsets("idle"))[T0].offset == 6

    Lab({"min.insync.replicas": "1", "transaction.state.log.min.isr": "1"}).run(story)


@pytest.mark.parametrize("wrong", [1, 2, 3])
def test_a_leader_that_starts_alone_stamps_no_record_with_its_wrong_clock(wrong):
    async def story(lab):
        configs = {"retention_ms": 7 * DAY_MS, "message_timestamp_type": "LogAppendTime"}
        await lab.create(remote_storage_enable=False, min_insync_replicas=1, **configs)
        others = {1, 2, 3} - {wrong}
        for node in others:
            await lab.stop(node)
        await lab.restart(wrong, {CLOCK: -8 * DAY_MS})
        await lab.write(range(4))
        for node in others:
            lab.start(node)
        await lab.restart(wrong, {})
        await lab.in_sync()
        await asyncio.sleep(2 * INTERVAL_MS / 1000)
        assert await lab.read() == values(range(4))

    Lab().run(story)


@pytest.mark.parametrize("role", ["follows", "leads", "is alone"])
def test_a_record_without_a_key_that_a_wrong_policy_has_let_in_is_kept(role):
    async def story(lab):
        await lab.create(remote_storage_enable=False, min_insync_replicas=1, min_compaction_lag_ms=0)
        await lab.make_leader(2)
        for node in OTHERS if role == "is alone" else ():
            await lab.stop(node)
        await lab.restart(WRONG, {"log.cleanup.policy": "delete"})
        if role == "leads":
            await lab.in_sync()
            await lab.make_leader(WRONG)
        await asyncio.sleep((INTERVAL_MS + ATTEMPT_MS) / 1000)
        async with lab.client(Producer) as producer:
            await producer.send(T0.topic, b"no key")
        for node in OTHERS if role == "is alone" else ():
            lab.start(node)
        await lab.restart(WRONG, {})
        await lab.in_sync()
        await lab.write(range(30))
        await lab.until(lambda: all(lab.replica(node).log.clean_end_offset > 1 for node in (WRONG, *OTHERS)))
        assert [lab.stored(node, T0)[0] for node in (WRONG, *OTHERS)] == [b"no key"] * 3

        await lab.alter(cleanup_policy="compact")
        await lab.write(range(30))
        await lab.until(lambda: b"no key" not in lab.stored(WRONG, T0))

    Lab({"log.cleanup.policy": "compact"}).run(story)


def test_a_new_leader_whose_clock_is_ahead_keeps_a_retry_delay():
    async def story(lab):
        await lab.create(remote_storage_enable=False, min_insync_replicas=2)
        await lab.make_leader(2)
        settings = {"share.auto.offset.reset": "earliest", "blumfeld.share.retry.delay.ms": "60000"}
        changes = [ConfigChange(*each) for each in settings.items()]
        await lab.admin.alter_configs(ConfigResource(ResourceType.GROUP, "workers"), changes)
        await lab.write(range(1))
        worker = lab.client(ShareConsumer, group_id="workers")
        worker.subscribe(T0.topic)
        while not (records := await worker.poll(500)):
            pass
        records[0].release()
        await worker.commit()
        # With a third clock, the wrong one would be outvoted.
        await lab.stop(3)
        await lab.restart(WRONG, {CLOCK: 8 * DAY_MS})
        await asyncio.sleep(5)
        await lab.make_leader(WRONG)
        assert not await worker.poll(15_000)
        assert len(await worker.poll(70_000)) == 1

    Lab().run(story)


def test_every_agreed_key_has_a_wrong_value():
    assert AGREED_KEYS.keys() <= {name for name, _ in WRONG_VALUES}


@pytest.mark.parametrize(("nodes", "has_leader"), [((1,), False), ((2,), False), ((3,), False), ((1, 2, 3), True)])
def test_one_controllers_file_causes_no_unclean_election(nodes, has_leader):
    async def story(lab):
        await lab.create(remote_storage_enable=False, replicas=2, min_insync_replicas=1)
        leader, follower = lab.state().replicas
        await lab.stop(follower)
        await lab.write(range(2))
        await lab.stop(leader)
        lab.start(follower)
        await asyncio.sleep(20)
        assert (lab.state().leader == follower) == has_leader

    lab = Lab()
    for node in nodes:
        give(lab.world, node, {"unclean.leader.election.enable": "true"})
    lab.run(story)
