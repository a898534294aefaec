"""Share groups under the faults of a few seeds (Q1 to Q6)."""

import asyncio

import pytest

from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from client.share.consumer import ShareConsumer
from cluster.ids import TopicPartition
from tests.sim.run import run
from tests.sim.scenario import draw_with_share_group
from tests.sim.tiering.tiered_cluster import TieredCluster

DURATION_S = 12.0


@pytest.mark.parametrize("seed", range(301, 304))
def test_every_record_is_accepted_or_given_up_whatever_happens(seed):
    scenario = draw_with_share_group(seed, DURATION_S)
    result = run(scenario)
    assert result.violation is None
    assert result.coverage["share accept"]
    # With a long retry delay, a short run may give up no record.
    if "share reject" in result.coverage:
        assert ("share dead letters" in result.coverage) == scenario.sharing.has_dead_letters


def test_a_new_leader_writes_an_outstanding_dead_letter_without_a_worker():
    letters = TopicPartition("dlq.t", 0)

    def is_written():
        return lab.replica(key=letters).high_watermark > 0

    async def story(_):
        await lab.create(remote_storage_enable=False)
        await lab.create(
            letters.topic, replicas=1, remote_storage_enable=False, errors_deadletterqueue_group_enable=True
        )
        settings = {"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": letters.topic}
        changes = [ConfigChange(*each) for each in settings.items()]
        await lab.admin.alter_configs(ConfigResource(ResourceType.GROUP, "g"), changes)
        await lab.write([1])
        away = lab.state(letters).leader
        await lab.make_leader(away % 3 + 1)
        async with lab.client(ShareConsumer, group_id="g") as worker:
            worker.subscribe("t")
            (job,) = await worker.poll(20_000)
            await lab.stop(away)
            job.reject()
            await worker.commit()
        await lab.fail_over()
        lab.start(away)
        await lab.until(lambda: lab.state(letters).leader == away)
        await asyncio.sleep(30)
        was_written = is_written()
        async with lab.client(ShareConsumer, group_id="g") as worker:
            worker.subscribe("t")
            assert not await worker.poll(10_000)
        assert is_written()
        assert was_written

    lab = TieredCluster({"offsets.topic.replication.factor": "3", "share.coordinator.state.topic.min.isr": "1"})
    lab.run(story)
