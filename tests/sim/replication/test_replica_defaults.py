"""The replicas and min.insync.replicas that topics get if the nodes' files have neither key."""

import asyncio

import pytest

from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.admin.health import check_health
from client.producer.producer import Producer
from cluster.ids import TopicPartition
from cluster.metadata.cluster_state import DEFAULT_OF_TWO_REPLICAS
from controller.replica_defaults import BROKERS_WAIT_MS
from tests.sim.replication.site import Site
from tools.copying.calls import BackupAdmin

MIN_ISR = "min.insync.replicas"
CLUSTER = ConfigResource(ResourceType.BROKER, "")


async def create(site, name, replicas=-1, **options):
    """Return the replication factor and min.insync.replicas of a new topic."""
    topic = NewTopic(name=name, partitions=1, replication_factor=replicas, **options)
    created = await site.admin.create_topic(topic, timeout_ms=60_000)
    return created.replication_factor, next(int(each.value) for each in created.configs if each.name == MIN_ISR)


class StartingSite(Site):
    """Only broker 1 starts."""

    def __init__(self):
        super().__init__(seed=2)

    async def _tell(self, story):
        for node in (2, 3):
            self.world.machines[node].held_down.add("broker")
            self.world.kill(self.world.machines[node], "broker")
        await self.until(lambda: any(each.active for each in self.image.brokers.values()))
        self.admin = self.client(BackupAdmin)
        await story(self)

    async def start_the_others(self):
        for node in (2, 3):
            self.world.machines[node].held_down.clear()
            self.up(node)
        await self.until(lambda: sum(each.active for each in self.image.brokers.values()) == 3)


def test_three_brokers_keep_three_copies_and_smaller_topics_accept_writes_while_a_broker_is_down():
    async def story(site):
        assert await create(site, "three") == (3, 2)
        assert await create(site, "two", 2) == (2, 1)
        assert await create(site, "strict", 2, configs={MIN_ISR: "2"}) == (2, 2)
        await create(site, "one", 1)
        assert [each.name for each in (await site.admin.describe_configs([CLUSTER]))[CLUSTER]] == [MIN_ISR]
        spared = site.image.topic("one").partitions[0].leader
        await site.down({max(set(site.image.topic("two").partitions[0].replicas) - {spared}): "kill"})
        async with site.client(Producer) as producer:
            for topic in ("three", "two", "one"):
                await (await producer.send(topic, b"x"))
        assert await create(site, "later") == (3, 2)

    Site(seed=2).run(story)


@pytest.mark.parametrize("value", [1, 2, 3])
@pytest.mark.parametrize("source", ["file", "client"])
def test_a_value_of_the_user_applies_to_every_topic_also_after_a_restart(source, value):
    async def story(site):
        if source == "client":
            await site.admin.alter_configs(CLUSTER, [ConfigChange(MIN_ISR, str(value))])
        await site.down(dict.fromkeys((1, 2, 3), "stop"))
        site.up(1, 2, 3)
        await asyncio.sleep(10)
        assert [await create(site, f"t{count}", count) for count in (2, 3)] == [(2, value), (3, value)]

    Site(seed=2, settings={MIN_ISR: str(value)} if source == "file" else {}).run(story)


def test_the_default_follows_a_topics_replicas_until_the_user_sets_a_value():
    async def min_isr_with(site, name, replicas):
        await site.admin.alter_partition_reassignments({TopicPartition(name, 0): replicas})
        await site.until(lambda: site.image.topic(name).partitions[0].replicas == replicas)
        resource = ConfigResource(ResourceType.TOPIC, name)
        return int((await site.admin.describe_configs([resource], names=[MIN_ISR]))[resource][0].value)

    async def story(site):
        await create(site, "t", 2)
        await create(site, "chosen", 2, configs={MIN_ISR: "1"})
        assert [await min_isr_with(site, "t", each) for each in ((1, 2, 3), (1, 2))] == [2, 1]
        assert await min_isr_with(site, "chosen", (1, 2, 3)) == 1
        await site.admin.alter_configs(CLUSTER, [ConfigChange(MIN_ISR, "2")])
        assert await min_isr_with(site, "t", (1, 2)) == 2

    Site(seed=2).run(story)


def test_a_value_that_follows_the_files_of_containers_stays_raised_and_continues_to_follow_them():
    async def story(site):
        await site.down({3: "stop"})
        site.up(3)
        await site.until(lambda: site.image.brokers[3].active)
        assert site.image.cluster_value(MIN_ISR) == "2"
        await site.down({3: "stop"})
        site.edit_file(3, {MIN_ISR: "1"})
        site.up(3)
        await site.until(lambda: site.image.brokers[3].active)
        assert await create(site, "t") == (3, 1)

    Site(seed=2, settings={"blumfeld.cluster.defaults": MIN_ISR}).run(story)


@pytest.mark.parametrize("value", [1, 2])
@pytest.mark.parametrize("settings", [{}, {"blumfeld.cluster.defaults": MIN_ISR}], ids=["plain", "containers"])
def test_a_value_that_is_added_to_the_files_later_applies_to_topics_with_two_replicas(settings, value):
    async def story(site):
        await create(site, "old", 2)
        await site.down(dict.fromkeys((1, 2, 3), "stop"))
        for node in (1, 2, 3):
            site.edit_file(node, {MIN_ISR: str(value)})
        site.up(1, 2, 3)
        await asyncio.sleep(10)
        assert await create(site, "new", 2) == (2, value)
        old = ConfigResource(ResourceType.TOPIC, "old")
        assert (await site.admin.describe_configs([old], names=[MIN_ISR]))[old][0].value == str(value)

    Site(seed=2, settings=settings).run(story)


def test_the_users_replication_factor_applies():
    async def story(site):
        assert await create(site, "t") == (2, 1)

    Site(seed=2, settings={"default.replication.factor": "2"}).run(story)


def test_a_topic_waits_for_the_brokers_of_a_cluster_that_is_starting():
    async def story(site):
        assert (await create(site, "chosen", 1))[0] == 1
        creation = asyncio.ensure_future(create(site, "t"))
        await asyncio.sleep(BROKERS_WAIT_MS / 2000)
        await site.start_the_others()
        assert await creation == (3, 2)

    StartingSite().run(story)


def test_a_cluster_that_stays_small_gets_its_topics_and_is_safe_once_it_has_grown():
    async def story(site):
        assert await create(site, "early") == (1, 1)
        await site.start_the_others()
        assert await create(site, "late") == (3, 2)
        assert any(
            "early" in each and "only copy" in each for each in (await check_health(site.admin, 5000)).warnings()
        )

    StartingSite().run(story)


def test_a_topic_that_is_restored_with_three_replicas_loses_the_default_of_two():
    async def story(site):
        await create(site, "old", 2)
        await create(site, "restored", 3, configs=dict(site.image.topic_config("old")))
        await site.until(lambda: MIN_ISR not in site.image.topic_config("restored"))

    Site(seed=2).run(story)


def test_a_value_of_the_user_applies_to_a_topic_that_is_restored_with_the_default_of_two():
    async def story(site):
        await create(site, "restored", 2, configs={MIN_ISR: DEFAULT_OF_TWO_REPLICAS})
        await site.until(lambda: MIN_ISR not in site.image.topic_config("restored"))

    Site(seed=2, settings={MIN_ISR: "2"}).run(story)
