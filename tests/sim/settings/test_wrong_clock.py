"""One wrong clock deletes nothing, and any wrong clocks delete no more than they would on Apache Kafka."""

import asyncio
import random

import pytest

from client.offsets import OffsetAndMetadata
from client.producer.producer import Producer
from cluster.ids import TopicPartition
from tests.sim.injection.wrong_clocks import set_clocks, shift_clocks
from tests.sim.settings.differing_inputs import DAY_MS
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, simulated, value, values
from tests.sim.tiering.tiered_steps import limit_disks


@pytest.mark.parametrize("is_nearly_full", [False, True])
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_one_wrong_clock_deletes_no_record(role, is_nearly_full):
    async def story(lab):
        await lab.create(remote_storage_enable=False, retention_ms=7 * DAY_MS)
        await lab.write(range(30))
        node = lab.state().replicas[role == "follower"]
        if is_nearly_full:
            limit_disks(lab, 2**20)
        await shift_clocks(lab, [node], 8)
        await lab.fail_over()
        assert await lab.read() == values(range(30))
        assert [lab.replica(each).log.log_start_offset for each in (1, 2, 3)] == [0] * 3
        await shift_clocks(lab, [1, 2, 3], 8)
        assert [lab.replica(each).log.size_bytes for each in (1, 2, 3)] == [0] * 3

    TieredCluster().run(story)


def test_one_wrong_clock_deletes_nothing_from_the_object_store():
    async def story(lab):
        await lab.create(retention_ms=7 * DAY_MS)
        await lab.write(range(30))
        await lab.evicted()
        await shift_clocks(lab, [lab.state().leader], 8)
        assert await lab.read() == values(range(30))

    TieredCluster().run(story)


@pytest.mark.parametrize(
    ("days", "lag_ms", "kept"), [(8, 0, None), (-8, 0, None), (8, DAY_MS, value(0))], ids=["ahead", "behind", "lag"]
)
def test_compaction_by_a_wrong_clock_keeps_tombstones_and_young_records(days, lag_ms, kept):
    async def story(lab):
        await lab.create(
            remote_storage_enable=False,
            cleanup_policy="compact",
            min_cleanable_dirty_ratio=0.01,
            min_compaction_lag_ms=lag_ms,
        )
        producer = lab.client(Producer)
        await producer.send("t", None, key=b"deleted")
        await producer.close()
        follower = lab.state().replicas[1]
        for number, skew_days in enumerate((min(days, 0), days, 0)):
            set_clocks(lab, [follower], skew_days * DAY_MS)
            await lab.write(range(20 * number, 20 * number + 20))
            await asyncio.sleep(2)
        assert (lab.replica(follower).log.clean_end_offset > 40) == (not lag_ms)
        await lab.make_leader(follower)
        assert kept in await lab.read()

    TieredCluster({"log.cleaner.backoff.ms": "300"}).run(story)


@simulated()
async def test_the_only_replica_deletes_nothing_by_a_wrong_clock_while_it_is_cut_off(lab):
    await lab.create(remote_storage_enable=False, replicas=1, retention_ms=7 * DAY_MS)
    await lab.write(range(30))
    leader = lab.state().leader
    set_clocks(lab, [leader], 8 * DAY_MS)
    await asyncio.sleep(3)
    for node in {1, 2, 3} - {leader}:
        lab.world.network.cut(f"node-{leader}", f"node-{node}")
        lab.world.network.cut(f"node-{node}", f"node-{leader}")
    await asyncio.sleep(15)
    assert lab.replica(leader).log.log_start_offset == 0


WEEK_MS = 7 * DAY_MS
OFFSETS = TopicPartition("__consumer_offsets", 0)
EXPIRING = {
    "offsets.topic.num.partitions": "1",
    "offsets.retention.check.interval.ms": "500",
    "producer.id.expiration.ms": str(WEEK_MS),
    "producer.id.expiration.check.interval.ms": "500",
    "log.message.timestamp.after.max.ms": str(2**62),
}


class Model:
    """What Kafka's rules would keep. No true day passes, and the clients have the true time."""

    def __init__(self, lab):
        self.lab = lab
        self.skews = dict.fromkeys((1, 2, 3), 0)
        self.kept_offset = 0
        #: For each group, how far its coordinator's clock was off at the commit.
        self.commits = {}
        self.producers = set()

    async def write(self, number):
        lab = self.lab
        await lab.write([number], timestamp=lambda _: -1 if number % 4 == 3 else None)
        entries = lab.replica().log.producers.entries
        self.producers.add(max(entries, key=lambda each: entries[each].batches[-1].last_offset))
        await lab.admin.alter_group_offsets(f"group-{number}", {T0: OffsetAndMetadata(1)})
        self.commits[f"group-{number}"] = self.skews[lab.state(OFFSETS).leader]

    def expire(self, coordinators):
        if max(self.skews.values()) >= WEEK_MS:
            self.kept_offset, self.producers = self.lab.replica().log.log_end_offset, set()
        skew_ms = max(self.skews[each] for each in coordinators)
        self.commits = {group: then_ms for group, then_ms in self.commits.items() if skew_ms - then_ms < WEEK_MS}

    async def check(self):
        assert self.lab.replica().tiers.start_offset <= self.kept_offset
        assert self.producers <= self.lab.replica().log.producers.entries.keys()
        for group in self.commits:
            assert T0 in await self.lab.admin.list_group_offsets(group), group


@pytest.mark.parametrize("seed", range(12))
def test_nothing_expires_earlier_than_on_kafka_with_the_same_clocks(seed):
    rng = random.Random(seed)

    async def story(lab):
        await lab.create(
            remote_storage_enable=seed % 3 == 2, retention_ms=WEEK_MS, segment_bytes=200, local_retention_ms=WEEK_MS
        )
        model = Model(lab)
        for number in range(8):
            await model.write(number)
            model.expire([lab.state(OFFSETS).leader])
            await asyncio.sleep(rng.choice((0, 1)))
            nodes = (1, 2, 3) if seed % 2 else rng.sample((1, 2, 3), rng.randint(1, 3))
            stopped = rng.sample((1, 2, 3), rng.choice((0, 0, 1, 3)))
            if stopped:
                model.expire((1, 2, 3))
            for node in stopped:
                await lab.stop(node)
            skew_ms = rng.choice((-365, -60, -30, -3, 0, 0, 0, 3, 30)) * DAY_MS
            set_clocks(lab, nodes, skew_ms)
            model.skews |= dict.fromkeys(nodes, skew_ms)
            for node in stopped:
                lab.start(node)
            await lab.until(lambda: all(len(state.isr) == 3 for _, _, state in lab.image.partitions()))
            await asyncio.sleep(rng.choice((0.1, 3)))
            model.expire((1, 2, 3) if stopped else [lab.state(OFFSETS).leader])
            await model.check()

    TieredCluster(EXPIRING | ({"blumfeld.machine": "laptop"} if seed % 4 == 1 else {}), seed=seed).run(story)
