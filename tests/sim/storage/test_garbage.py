"""If what the policies keep fits on the disks, writes resume without an operator."""

import asyncio
import errno
import random
from itertools import pairwise

import pytest

from broker.maintenance import compactor, log_maintenance
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.admin.health import check_health
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import TRANSACTION_STATE
from tests.sim.scenario import TIERING_PROPERTIES
from tests.sim.simulator.disk import Folder, Inode, SimDisk
from tests.sim.storage.small_disks import KEY, latest_values, small_disks

MIB = 2**20
VALUE = bytes(50_000)
LARGE = ConfigResource(ResourceType.TOPIC, "large")


def brokers(site):
    return [machine for machine in site.world.machines.values() if "broker" in machine.running]


async def fill_with_other_files(site, machines=None):
    """Let the disks end where they are used now, so that only garbage can make space."""
    for machine in machines or brokers(site):
        medium = machine.media["broker"]
        medium.health.capacity = medium.used_bytes()
        machine.running["broker"].server._replicas.on_storage_error(OSError(errno.ENOSPC, "full"))
    await asyncio.sleep(0.1)


async def until_writes_resume(site):
    await site.until(lambda: not any(each.running["broker"].server._replicas.is_disk_full for each in brokers(site)))
    async with site.client(Producer) as producer:
        await producer.send_and_wait(KEY.topic, b"resumed", key=b"last")


def roomy_disks():
    return small_disks(1024 * MIB, {"blumfeld.disk.reserve.bytes": str(3 * MIB)})


async def create(site, name=KEY.topic, **configs):
    configs = {key.replace("_", "."): str(each) for key, each in configs.items()}
    await site.admin.create_topic(NewTopic(name=name, partitions=1, replication_factor=3, configs=configs))


async def write(site, keys, value=VALUE, topic=KEY.topic):
    async with site.client(Producer, delivery_timeout_ms=120_000) as producer:
        for key in keys:
            await producer.send(topic, value, key=key if isinstance(key, bytes) else b"%d" % key)


def test_the_size_limit_applies_inside_the_active_segment():
    async def story(site):
        await create(site, retention_bytes=MIB // 2)
        await write(site, range(160))
        await fill_with_other_files(site)
        await until_writes_resume(site)
        assert {b"%d" % each for each in range(149, 160)} <= (await latest_values(site)).keys()

    roomy_disks().run(story)


@pytest.mark.parametrize("full", [1, 3])
def test_the_age_limit_applies_inside_a_segment(full):
    async def story(site):
        await create(site, retention_ms=3_600_000)
        now_ms = brokers(site)[0].running["broker"].clock.wall_ms()
        async with site.client(Producer) as producer:
            # An old record behind a recent one stays.
            for key, age_ms in enumerate([3_700_000] * 160 + [3_400_000, 3_700_000, 0]):
                await producer.send_and_wait(KEY.topic, VALUE, key=b"%d" % key, timestamp_ms=now_ms - age_ms)
        await fill_with_other_files(site, brokers(site)[:full])
        await until_writes_resume(site)
        assert (await latest_values(site)).keys() == {b"160", b"161", b"162", b"last"}

    roomy_disks().run(story)


@pytest.mark.parametrize(
    ("full", "policy"),
    [(2, {"retention_bytes": MIB // 2}), (2, {"retention_ms": 10_000}), (1, {"retention_ms": 10_000})],
    ids=["size", "uncommitted tail", "writes go on"],
)
def test_a_leader_with_space_applies_retention_for_its_full_followers(full, policy):
    async def story(site):
        await create(site, **policy)
        await write(site, range(160))
        leader = site.image.topic(KEY.topic).partitions[0].leader
        followers = [machine for node, machine in site.world.machines.items() if node != leader]
        await fill_with_other_files(site, followers[:full])
        async with site.client(Producer, acks=1, enable_idempotence=False) as producer:
            for _ in range(8):
                await asyncio.sleep(2)
                await producer.send_and_wait(KEY.topic, b"late", key=b"late")
        assert not any(each.is_disk_full for each in site.image.brokers.values())
        assert b"late" in await latest_values(site)

    roomy_disks().run(story)


def test_retention_is_as_usual_once_a_full_follower_has_no_records_to_free():
    async def story(site):
        await create(site, retention_bytes=MIB // 8)
        await write(site, range(2))
        follower = site.image.topic(KEY.topic).partitions[0].replicas[-1]
        await fill_with_other_files(site, [site.world.machines[follower]])
        for keys in (range(2, 10), range(10, 20)):
            await write(site, keys)
            await asyncio.sleep(3)
        assert site.image.brokers[follower].is_disk_full
        kept = await latest_values(site)
        assert b"1" not in kept
        assert {b"%d" % each for each in range(10, 20)} <= kept.keys()

    roomy_disks().run(story)


def test_a_leader_rolls_few_logs_at_a_time_for_a_full_follower(monkeypatch):
    """Each roll holds files open until the next sync."""
    monkeypatch.setattr(log_maintenance, "ROLLS_MAX", 1)

    async def story(site):
        await site.admin.create_topic(NewTopic(name=KEY.topic, partitions=9, configs={"retention.ms": "604800000"}))
        async with site.client(Producer) as producer:
            for number in range(9):
                await producer.send(KEY.topic, 2 * VALUE, partition=number)
        await fill_with_other_files(site, [site.world.machines[3]])
        replicas = site.world.machines[1].running["broker"].server._replicas
        rolled = [0]
        for _ in range(16):
            await asyncio.sleep(0.5)
            rolled.append(sum(len(each.log.segments) - 1 for each in replicas.leaders()))
        assert rolled[-1] == len(list(replicas.leaders())) >= 3
        assert max(after - before for before, after in pairwise(rolled)) == 1

    roomy_disks().run(story)


@pytest.mark.parametrize("way", ["topic delete", "retention"])
def test_no_segment_that_is_set_aside_keeps_a_disk_full(way):
    """Twice the reserve is more space than such segments leave free."""

    async def story(site):
        await create(site)
        await create(site, "large", segment_bytes=MIB // 4)
        await write(site, range(160), topic="large")
        await fill_with_other_files(site)
        if way == "retention":
            await site.admin.alter_configs(LARGE, [ConfigChange("retention.ms", "1")])
        else:
            await site.admin.delete_topics(["large"])
        await until_writes_resume(site)

    roomy_disks().run(story)


def test_a_few_tombstones_in_the_active_segment_free_the_values_before_them():
    async def story(site):
        await create(site, cleanup_policy="compact", segment_bytes=MIB)
        await write(site, range(160))
        await asyncio.sleep(40)
        await write(site, range(1, 160), None)
        await fill_with_other_files(site)
        await until_writes_resume(site)
        assert (await latest_values(site))[b"0"] == VALUE

    roomy_disks().run(story)


def test_expired_tombstones_are_removed_although_nothing_is_dirty():
    async def story(site):
        await create(site, cleanup_policy="compact", segment_bytes=MIB, delete_retention_ms=60_000)
        await write(site, [b"%050000d" % each for each in range(160)], None)
        await asyncio.sleep(20)
        await fill_with_other_files(site)
        await asyncio.sleep(20)
        assert len(await latest_values(site)) == 160
        await asyncio.sleep(30)
        await until_writes_resume(site)

    roomy_disks().run(story)


@pytest.mark.parametrize("garbage", ["old values", "expired tombstones"])
def test_a_segment_is_compacted_although_its_live_records_exceed_the_reserve(garbage):
    async def story(site):
        await create(site, cleanup_policy="compact", delete_retention_ms=20_000)
        if garbage == "old values":
            await write(site, [key for each in range(90) for key in (each, b"old", b"old")])
        else:
            await write(site, range(90))
            await write(site, [b"%050000d" % each for each in range(180)], None)
        await fill_with_other_files(site)
        await asyncio.sleep(20)
        await until_writes_resume(site)
        found = await latest_values(site)
        assert all(found[b"%d" % each] == VALUE for each in range(90))

    roomy_disks().run(story)


def test_deleted_records_are_freed_although_the_rest_of_their_segment_exceeds_the_reserve():
    async def story(site):
        await create(site)
        await write(site, range(260))
        await fill_with_other_files(site)
        await site.admin.delete_records({KEY: 160})
        await until_writes_resume(site)
        assert (await latest_values(site)).keys() == {b"last", *(b"%d" % each for each in range(160, 260))}

    roomy_disks().run(story)


@pytest.fixture
def large_blocks(monkeypatch):
    """Each file takes whole blocks of 16 KiB, so that a few files use up the small reserve."""
    block = 16 * 1024

    def used_bytes(node):
        if isinstance(node, Inode):
            return -(-(len(node.content) + node.allocated) // block) * block
        return sum(map(used_bytes, node.entries.values()))

    monkeypatch.setattr(Folder, "used_bytes", used_bytes)


@pytest.mark.usefixtures("large_blocks")
@pytest.mark.parametrize("others", ["compact", "delete"])
def test_the_rolls_of_many_logs_do_not_use_up_the_reserve(others):
    async def story(site):
        configs = {"cleanup.policy": others}
        await site.admin.create_topic(NewTopic(name="others", partitions=70, replication_factor=3, configs=configs))
        await create(site, cleanup_policy="compact")
        async with site.client(Producer) as producer:
            for partition in range(70):
                await producer.send("others", bytes(70_000), key=b"only", partition=partition)
        await write(site, [key for each in range(40) for key in (each, *[b"old"] * 4)])
        await fill_with_other_files(site)
        await until_writes_resume(site)

    roomy_disks().run(story)


@pytest.mark.parametrize("configs", [{}, {"cleanup.policy": "compact", "max.compaction.lag.ms": "3000"}], ids=str)
def test_a_full_disk_rolls_no_logs_for_its_followers_or_for_their_age(configs):
    """The catalog needs the reserve, and no segment is deleted until the catalog is written."""

    async def story(site):
        await site.admin.create_topic(NewTopic(name=KEY.topic, partitions=3, replication_factor=3, configs=configs))
        async with site.client(Producer) as producer:
            for number in range(3):
                await producer.send(KEY.topic, b"small" if configs else 2 * VALUE, key=b"key", partition=number)
        await fill_with_other_files(site)
        await asyncio.sleep(12)
        for machine in brokers(site):
            assert {len(each.log.segments) for each in machine.running["broker"].server._replicas.partitions()} == {1}

    settings = {"blumfeld.disk.reserve.bytes": str(3 * MIB), "log.retention.check.interval.ms": "2000"}
    small_disks(1024 * MIB, settings).run(story)


@pytest.mark.parametrize("garbage", ["rolled later", "expires later"])
def test_a_segment_that_is_not_worth_a_split_does_not_hold_back_the_garbage_of_other_segments(garbage, monkeypatch):
    monkeypatch.setattr(compactor, "RETRY_MS", 10_000)

    async def story(site):
        await create(site, cleanup_policy="compact", segment_bytes=7 * MIB, delete_retention_ms=20_000)
        if garbage == "expires later":
            await write(site, [b"%050000d" % each for each in range(146)], None)
        await write(site, [*range(10)])
        await write(site, [b"twice", b"twice"], b"small")
        await write(site, range(10, 146))
        if garbage == "rolled later":
            await write(site, [b"old"] * 100)
            await create(site, "rolled-first", cleanup_policy="compact")
            await write(site, range(110), topic="rolled-first")
        await fill_with_other_files(site)
        await asyncio.sleep(30)
        await until_writes_resume(site)

    roomy_disks().run(story)


@pytest.mark.usefixtures("large_blocks")
def test_the_splits_of_many_logs_do_not_use_up_the_reserve():
    async def story(site):
        topics = [KEY.topic, *"abcdef"]
        for topic in topics:
            await create(site, topic)
            await write(site, range(130), topic=topic)
        await fill_with_other_files(site)
        await site.admin.delete_records({TopicPartition(topic, 0): 40 for topic in topics})
        await until_writes_resume(site)

    roomy_disks().run(story)


def test_no_segment_is_split_for_less_garbage_than_its_pieces_take():
    async def story(site):
        await create(site)
        await write(site, range(260))
        await fill_with_other_files(site)
        await site.admin.delete_records({KEY: 2})
        await asyncio.sleep(5)
        assert {
            len(each.running["broker"].server._replicas.partition(*KEY).log.segments) for each in brokers(site)
        } <= {1, 2}

    roomy_disks().run(story)


@pytest.mark.parametrize(("end", "full"), [("commit", 3), ("abort", 3), ("timeout", 3), ("commit", 2), ("abort", 1)])
def test_a_transaction_whose_own_records_are_the_garbage_ends_on_full_disks(end, full):
    async def story(site):
        await create(site, cleanup_policy="compact")
        timeout_ms = 30_000 if end == "timeout" else 900_000
        job = site.client(Producer, transactional_id="job", transaction_timeout_ms=timeout_ms)
        await (transaction := job.transaction()).__aenter__()
        await asyncio.gather(*[await job.send(KEY.topic, VALUE, key=b"job") for _ in range(160)])
        await fill_with_other_files(site, brokers(site)[:full])
        await asyncio.sleep(5)
        assert sum(each.is_disk_full for each in site.image.brokers.values()) == full
        if end != "timeout":
            await transaction.__aexit__(*((None,) * 3 if end == "commit" else (KeyError, KeyError(), None)))
        await until_writes_resume(site)
        assert (b"job" in await committed_values(site)) == (end == "commit")

    roomy_disks().run(story)


async def committed_values(site):
    async with site.client(Consumer, auto_offset_reset="earliest", isolation_level="read_committed") as consumer:
        consumer.assign([KEY])
        end_offset, latest = (await consumer.end_offsets([KEY]))[KEY], {}
        while await consumer.position(KEY) < end_offset:
            latest |= {each.key: each.value for each in await consumer.poll(100)}
    return {key: value for key, value in latest.items() if value is not None}


@pytest.mark.parametrize("seed", range(6))
def test_garbage_behind_open_transactions_is_compacted_and_no_reader_notices(seed):
    rng = random.Random(seed)

    async def story(site):
        await create(
            site, cleanup_policy="compact", segment_bytes=rng.choice((MIB // 4, 64 * MIB)), delete_retention_ms=0
        )
        jobs = [site.client(Producer, transactional_id=f"job-{n}", transaction_timeout_ms=900_000) for n in range(3)]
        transactions = {job: job.transaction() for job in jobs}
        #: (job or None, key, value) in log order, and the outcome of each job.
        written, outcomes = [], {None: True}

        async def send(job, producer, count):
            for _ in range(count):
                key, value = b"%d" % rng.randrange(5), rng.choice((None, *[b"%050000d" % len(written)] * 9))
                written.append((job, key, value))
                await producer.send_and_wait(KEY.topic, value, key=key)

        async def end(job):
            outcomes[job] = rng.random() < 0.5
            await transactions[job].__aexit__(*((None,) * 3 if outcomes[job] else (KeyError, KeyError(), None)))

        async def check():
            stable = next((at for at, (job, *_) in enumerate(written) if job not in outcomes), len(written))
            expected = {key: value for job, key, value in written[:stable] if outcomes[job]}
            await asyncio.sleep(1)
            found = await committed_values(site)
            found.pop(b"last", None)
            assert found == {key: value for key, value in expected.items() if value is not None}

        async with site.client(Producer) as plain:
            for number, job in enumerate(jobs):
                await send(None, plain, 5)
                await transactions[job].__aenter__()
                for each in jobs[: number + 1]:
                    await send(each, each, 2)
                await send(None, plain, 55)
        rng.shuffle(jobs)
        if seed % 2:
            await end(jobs.pop())
        await fill_with_other_files(site)
        await until_writes_resume(site)
        await check()
        for job in jobs:
            await end(job)
            await check()

    roomy_disks().run(story)


@pytest.mark.parametrize("seed", range(6))
def test_any_mix_of_policies_frees_small_disks(seed):
    rng = random.Random(seed)
    policies = [
        {"cleanup_policy": "compact"},
        {"cleanup_policy": "compact", "delete_retention_ms": 1000},
        {"cleanup_policy": "compact,delete", "retention_bytes": MIB // 2},
        {"retention_bytes": MIB // 2},
        {"retention_ms": 5000},
    ]

    async def story(site):
        topics = [f"t{number}" for number in range(rng.randint(1, 3))]
        for name in topics:
            await create(site, name, segment_bytes=rng.choice((MIB // 4, 4 * MIB, 1024 * MIB)), **rng.choice(policies))
        if seed % 3 == 0:
            job = site.client(Producer, transactional_id="job", transaction_timeout_ms=900_000)
            await (transaction := job.transaction()).__aenter__()
            for name in topics:
                await job.send_and_wait(name, b"open", key=b"job")
        if seed % 2:
            await site.down({rng.randint(1, 3): "kill"})
        for _ in range(20):
            topic = rng.choice(topics)
            async with site.client(Producer, delivery_timeout_ms=120_000) as producer:
                sent = [await producer.send(topic, VALUE, key=b"%d" % (key % 5)) for key in range(40)]
                sent.append(await producer.send(topic, None, key=b"0"))
                await asyncio.gather(*sent)
            await asyncio.sleep(rng.choice((0, 0, 1)))
        if seed % 3 == 0:
            await transaction.__aexit__(None, None, None)

    small_disks(16 * MIB).run(story)


TIERING = TIERING_PROPERTIES | {"transaction.state.log.num.partitions": "1"}
TIERED = {"remote_storage_enable": "true", "retention_ms": -1, "local_retention_ms": 1000}


def tiered_disks():
    return small_disks(1024 * MIB, TIERING | {"blumfeld.disk.reserve.bytes": str(3 * MIB)})


async def hold_back_uploads(site, timeout_ms, **configs):
    """Write 8 MB to a tiered topic behind an open transaction, and return that."""
    await create(site, segment_bytes=MIB, **TIERED, **configs)
    job = site.client(Producer, transactional_id="job", transaction_timeout_ms=timeout_ms)
    await (transaction := job.transaction()).__aenter__()
    await job.send_and_wait(KEY.topic, b"open", key=b"job")
    await write(site, range(160))
    return transaction


def log_sizes(site, topic):
    return [each.running["broker"].server._replicas.partition(topic, 0).log.size_bytes for each in brokers(site)]


@pytest.mark.parametrize(
    ("end", "outage"), [("commit", None), ("timeout", None), ("abort", "gone"), ("commit", "crash")]
)
def test_a_transaction_that_holds_back_uploads_ends_on_full_disks(end, outage):
    async def story(site):
        transaction = await hold_back_uploads(site, 30_000 if end == "timeout" else 900_000)
        if outage == "gone":
            await site.down({1: "kill"})
        await fill_with_other_files(site)
        await asyncio.sleep(5)
        if outage == "crash":
            (node, *_) = site.image.topic(KEY.topic).partitions[0].elr
            await site.down({node: "kill"})
            medium = site.world.machines[node].media["broker"]
            medium.health.capacity = medium.used_bytes() + 2 * MIB
            site.up(node)
            await asyncio.sleep(10)
        assert all(each.is_disk_full for each in site.image.brokers.values() if not each.fenced)
        for topic in (KEY.topic, TRANSACTION_STATE):
            state = site.image.topic(topic).partitions[0]
            log = site.world.machines[state.leader].running["broker"].server._replicas.partition(topic, 0).log
            assert state.last_eligible
            assert not set(state.last_eligible) & set(log.sync_state.outdated_replicas), "those get the next records"
        if end != "timeout":
            await transaction.__aexit__(*((None,) * 3 if end == "commit" else (KeyError, KeyError(), None)))
        await until_writes_resume(site)
        found = await committed_values(site)
        assert (b"job" in found) == (end == "commit")
        assert found.keys() >= {b"%d" % each for each in range(160)}

    tiered_disks().run(story)


@pytest.mark.parametrize("full", [(1, 2, 3), (1, 2)], ids=str)
def test_clients_write_nothing_into_the_reserve(full):
    async def story(site):
        transaction = await hold_back_uploads(site, 900_000)
        idle = site.client(Producer, transactional_id="idle")
        async with idle.transaction():
            await idle.send(KEY.topic, b"done", key=b"idle")
        await asyncio.sleep(1)
        for node in full:
            await fill_with_other_files(site, [site.world.machines[node]])
        await asyncio.sleep(2)
        before = log_sizes(site, KEY.topic), log_sizes(site, TRANSACTION_STATE)

        async def begin(job):
            async with job.transaction():
                await job.send_and_wait(KEY.topic, VALUE)

        unsafe = site.client(Producer, acks=1, enable_idempotence=False)
        for attempt in (unsafe.send_and_wait(KEY.topic, VALUE), begin(site.client(Producer, transactional_id="new"))):
            with pytest.raises((TimeoutError, KafkaError)):
                await asyncio.wait_for(attempt, 5)
        sent = asyncio.ensure_future(begin(idle))
        await asyncio.sleep(5)
        assert (log_sizes(site, KEY.topic), log_sizes(site, TRANSACTION_STATE)) == before
        await transaction.__aexit__(None, None, None)
        await until_writes_resume(site)
        await sent

    tiered_disks().run(story)


@pytest.mark.parametrize("seed", range(2))
def test_tiered_topics_with_open_transactions_free_small_disks(seed):
    rng = random.Random(seed)

    async def story(site):
        topics, transactions = [f"t{number}" for number in range(rng.randint(1, 2))], []
        for name in topics:
            await create(site, name, segment_bytes=rng.choice((MIB // 4, 1024 * MIB)), **TIERED)
        for number in range(rng.randint(1, 3)):
            job = site.client(
                Producer, transactional_id=f"job-{number}", transaction_timeout_ms=rng.choice((20_000, 40_000))
            )
            transactions.append(job.transaction())
            await transactions[-1].__aenter__()
            for name in topics:
                await job.send_and_wait(name, b"open", key=b"job")
        if seed % 2:
            await site.down({rng.randint(1, 3): "kill"})
        for _ in range(20):
            topic = rng.choice(topics)
            async with site.client(Producer, delivery_timeout_ms=120_000) as producer:
                await asyncio.gather(*[await producer.send(topic, VALUE) for _ in range(30)])
        assert any(each.text.endswith("has a full disk") for each in await site.admin.describe_history(limit=1000))

    small_disks(28 * MIB, TIERING).run(story)


def test_no_pass_fills_the_disk_with_the_files_that_it_has_replaced():
    async def story(site):
        await create(site, cleanup_policy="compact", segment_bytes=MIB, min_cleanable_dirty_ratio=0.01)
        await write(site, range(180))
        await asyncio.sleep(40)
        log = brokers(site)[0].running["broker"].server._replicas.partition(*KEY).log
        assert log.clean_end_offset == log.segments.active.base_offset
        assert not any(each.text.endswith("has a full disk") for each in await site.admin.describe_history(limit=1000))

    small_disks(16 * MIB).run(story)


def test_a_disk_without_inodes_stays_full_and_the_status_says_why(monkeypatch):
    async def story(site):
        await create(site)
        with monkeypatch.context() as patched:
            patched.setattr(SimDisk, "inodes", lambda self: (1, 1000))
            for machine in brokers(site):
                machine.running["broker"].server._replicas.on_storage_error(OSError(errno.ENOSPC, "no inodes"))
            await asyncio.sleep(5)
            assert all(each.is_disk_full for each in site.image.brokers.values())
            assert any("no inodes left" in each for each in (await check_health(site.admin, 10_000)).warnings())
        await until_writes_resume(site)

    roomy_disks().run(story)


def test_a_file_system_that_holds_no_reserve_keeps_a_margin_instead(monkeypatch):
    monkeypatch.setattr(SimDisk, "allocated_bytes", lambda self, path: 0)

    async def story(site):
        await create(site)
        medium = site.world.machines[1].media["broker"]
        medium.health.capacity = medium.used_bytes() + 2 * MIB
        await site.until(lambda: site.image.brokers[1].is_disk_full)
        medium.health.capacity = None
        await until_writes_resume(site)

    roomy_disks().run(story)


@pytest.mark.parametrize("seed", range(4))
def test_any_mix_of_large_segments_and_transactions_frees_disks_that_others_have_filled(seed):
    """The live records of each segment exceed the reserve, and a broker is killed while it frees space."""
    rng = random.Random(seed)

    async def story(site):
        await create(
            site, cleanup_policy=rng.choice(("compact", "compact,delete")), segment_bytes=rng.choice((8, 64)) * MIB
        )
        job = site.client(Producer, transactional_id="job", transaction_timeout_ms=rng.choice((20_000, 40_000)))
        await job.begin()
        async with site.client(Producer) as plain:
            for number in range(80):
                await plain.send(KEY.topic, VALUE, key=b"%d" % number)
                for _ in range(2):
                    await rng.choice((plain, job)).send_and_wait(KEY.topic, VALUE, key=b"old")
        await fill_with_other_files(site)
        await asyncio.sleep(rng.uniform(0.5, 1.5))
        await site.down({(node := rng.randint(1, 3)): "kill"})
        site.up(node)
        await asyncio.sleep(45)
        await until_writes_resume(site)
        assert (await committed_values(site)).keys() == {b"last", b"old", *(b"%d" % each for each in range(80))}

    roomy_disks().run(story)
