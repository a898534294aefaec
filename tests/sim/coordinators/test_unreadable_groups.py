"""No broker keeps groups from their coordinator while the cluster looks healthy."""

import asyncio
from dataclasses import replace

import pytest

from broker.coordinator.groups.shard import GroupShard
from client.admin.health import check_health
from client.offsets import OffsetAndMetadata
from cluster.errors import KafkaError
from cluster.metadata.releases import OLDEST_PEER
from cluster.wire.primitives import DecodeError
from tests.sim.tiering.tiered_cluster import T0, TieredCluster
from tests.unit.controller.world import registration


@pytest.mark.parametrize(
    ("level", "refusal"),
    # A supported broker gets as far as the next check.
    [(OLDEST_PEER.level - 1, "release by release, or stop all nodes"), (OLDEST_PEER.level, "already running")],
)
def test_a_broker_from_before_the_previous_release_is_refused(level, refusal):
    async def story(lab):
        await lab.create()
        link = lab.world.machines[1].running["broker"].server._link
        with pytest.raises(KafkaError, match=refusal):
            await link.submit(replace(registration(1), cluster_id="", feature_level_max=level), 5000)

    TieredCluster().run(story)


def test_the_cluster_is_not_healthy_while_a_coordinator_cannot_load(monkeypatch):
    def replay(*_):
        raise DecodeError("OffsetCommitValue", "", 0, "16 bytes too many")

    async def problems_after_failover(lab):
        await lab.fail_over(T0._replace(topic="__consumer_offsets"))
        await asyncio.sleep(3)
        return (await check_health(lab.admin, 9000)).problems()

    async def story(lab):
        await lab.create()
        await lab.admin.alter_group_offsets("g", {T0: OffsetAndMetadata(0)})
        with monkeypatch.context() as patch:
            patch.setattr(GroupShard, "replay", replay)
            (problem,) = await problems_after_failover(lab)
        assert "cannot load the groups of __consumer_offsets-0" in problem
        assert not await problems_after_failover(lab)

    TieredCluster({"offsets.topic.num.partitions": "1"}).run(story)
