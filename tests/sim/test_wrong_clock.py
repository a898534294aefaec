"""One wrong clock deletes nothing, whatever the role of its broker."""

import asyncio

import pytest

from client.producer.producer import Producer
from tests.sim.differing_inputs import DAY_MS, set_clock
from tests.sim.test_tiered_changes import limit_disks
from tests.sim.tiered_cluster import TieredCluster, value, values


async def shift_clocks(lab, nodes, days):
    """Let some clocks be wrong during several checks of retention and compaction."""
    for skew_ms in (days * DAY_MS, 0):
        set_clocks(lab, nodes, skew_ms)
        await asyncio.sleep(4)


def set_clocks(lab, nodes, skew_ms):
    for node in nodes:
        set_clock(lab.world.machines[node], skew_ms)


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
