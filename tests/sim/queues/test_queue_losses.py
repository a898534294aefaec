"""A queue keeps its facts in three logs, each of which can lose its end: a job that is written afterwards arrives."""

import asyncio
import os
import random
from itertools import product

import pytest

from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE
from cluster.records.batch import iterate_batches
from tests.sim.replication.site import Site

#: The only broker that has each log.
BROKERS = {"t": 1, CONSUMER_OFFSETS: 2, SHARE_GROUP_STATE: 3}
OPERATIONS = ("work", "seek", "add_partition", "delete_group")
CUTS = [*([each] for each in BROKERS), list(BROKERS)]
SEEDS = range(6 if os.environ.get("BLUMFELD_TEST_LEVEL") == "all" else 1)
SETTINGS = {
    "min.insync.replicas": "1",
    "offsets.topic.num.partitions": "1",
    "offsets.topic.replication.factor": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}


class Queue(Site):
    def __init__(self):
        super().__init__(2, "brokers", SETTINGS)
        self.count, self.ends = 0, {}

    async def begin(self, reset):
        for name, broker in BROKERS.items():
            await self.admin.create_topic(NewTopic(name=name, assignments=[(broker,)]))
        change = ConfigChange("share.auto.offset.reset", reset)
        await self.admin.alter_configs(ConfigResource(ResourceType.GROUP, "g"), [change])
        await self.write()
        await self.work()

    async def write(self):
        values = set()
        async with self.client(Producer) as producer:
            for number in 2 * list(range(len(self.image.topic("t").partitions))):
                self.count += 1
                values.add(b"%d" % self.count)
                written = await producer.send_and_wait("t", b"%d" % self.count, partition=number)
                self.ends[TopicPartition("t", number)] = written.offset + 1
        return values

    async def work(self, awaited=frozenset(), meanwhile=None):
        """Run a worker until it has got `awaited`, and some jobs that are written after its start."""
        delivered = set()

        async def poll():
            for job in await worker.poll(1000):
                delivered.add(job.value)
                job.accept()

        async with self.client(ShareConsumer, group_id="g") as worker, asyncio.timeout(40):
            worker.subscribe("t")
            await poll()
            if meanwhile:
                await meanwhile()
            awaited = awaited | await self.write()
            while not awaited <= delivered:
                await poll()
        return delivered

    async def seek(self):
        await self.write()
        assert not any((await self.admin.alter_share_group_offsets("g", self.ends)).values())

    async def add_partition(self):
        await self.admin.create_partitions("t", 2)
        await self.admin.alter_partition_reassignments({TopicPartition("t", 1): [BROKERS["t"]]})
        await self.until(lambda: self.image.topic("t").partitions[1].replicas == (BROKERS["t"],))
        await self.work()

    async def delete_group(self):
        assert not any((await self.admin.delete_groups(["g"])).values())
        await self.work()

    async def cut(self, topics, choose):
        """`choose` selects the first lost batch from the positions of a log's batches."""
        nodes = [BROKERS[each] for each in topics]
        await self.down(dict.fromkeys(nodes, "kill"))
        for node in nodes:
            for path, file in self.world.machines[node].media["broker"].files().items():
                if path.endswith(".log") and path.partition("-")[0] in topics and file.content:
                    file.change(choose([position for position, _ in iterate_batches(bytes(file.content))]), None)
        await self.until(lambda: not any(self.image.brokers[each].active for each in nodes))
        self.up(*nodes)
        await self.until(lambda: all(each.leader > 0 for _, _, each in self.image.partitions()))


@pytest.mark.parametrize(("operation", "topics", "number"), list(product(OPERATIONS, CUTS, SEEDS)), ids=str)
def test_a_record_that_is_written_afterwards_is_delivered(operation, topics, number):
    rng = random.Random(f"{operation} {topics} {number}")
    # A group of which no log knows any more is a new one, and `latest` applies.
    may_be_new = len(topics) > 1 or operation == "delete_group"

    async def story(queue):
        await queue.begin("earliest" if may_be_new else "latest")
        await getattr(queue, operation)()
        await queue.cut(topics, rng.choice)
        await queue.work(await queue.write())

    Queue().run(story)


@pytest.mark.parametrize(("kept", "is_working"), list(product((0, 1), (False, True))))
def test_a_group_that_has_lost_its_first_state_does_not_start_at_the_end(kept, is_working):
    async def story(queue):
        async def cut():
            await queue.cut([SHARE_GROUP_STATE], lambda positions: positions[kept])

        await queue.begin("latest")
        await (queue.work(meanwhile=cut) if is_working else cut())
        await queue.work(await queue.write())

    Queue().run(story)


def test_a_seek_counts_after_the_group_has_lost_its_epochs():
    async def story(queue):
        await queue.begin("latest")
        await queue.seek()
        await queue.cut([CONSUMER_OFFSETS], min)
        await queue.seek()
        assert len(await queue.work()) == 2

    Queue().run(story)


def test_jobs_at_reused_offsets_count_as_lag_without_a_worker():
    async def story(queue):
        await queue.begin("latest")
        await queue.cut(["t"], min)
        await queue.write()
        assert [each.lag for each in await queue.admin.list_share_group_offsets("g")] == [2]

    Queue().run(story)
