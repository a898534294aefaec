"""A simulated cluster with an object store and without faults, for tests that tell a story of their own."""

import asyncio

from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.admin.cluster import ElectionType
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from cluster.wire.messages.log_dirs import DescribeLogDirsRequest
from tests.sim.scenario import TIERING_PROPERTIES
from tests.sim.simulator.clients import NAMES_ONLY
from tests.sim.simulator.disk import Medium
from tests.sim.simulator.story_cluster import StoryCluster
from tests.sim.simulator.world import _config
from tests.sim.tiering import tiering

T0 = TopicPartition("t", 0)
PROPERTIES = TIERING_PROPERTIES | {
    "blumfeld.remote.upload.max.lag.ms": "3600000",
    "offsets.topic.num.partitions": "2",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "auto.leader.rebalance.enable": "false",
    "log.retention.check.interval.ms": "500",
    "blumfeld.disk.reserve.bytes": "0",
}
TIERED = {
    "remote.storage.enable": "true",
    "segment.bytes": "1024",
    "retention.ms": "-1",
    "local.retention.ms": "1000",
    "file.delete.delay.ms": "500",
}


def value(number):
    return b"%0100d" % number


def values(numbers):
    return [value(number) for number in numbers]


class TieredCluster(StoryCluster):
    """`objects` are those of another cluster's store."""

    def __init__(self, properties=None, *, seed=1, objects=None):
        super().__init__(PROPERTIES | (properties or {}), seed=seed)
        self.store = self.world.store
        self.store.objects = {} if objects is None else objects

    # What the nodes hold.

    def state(self, key=T0):
        return self.image.topic(key.topic).partitions[key.partition]

    def replica(self, node=None, key=T0):
        server = self.world.machines[node or self.state(key).leader].running["broker"].server
        return server._replicas.partition(*key)

    def segments(self, key=T0):
        return tiering.segments_in(self.store, self.state(key).remote)

    def objects(self, part="/topics/"):
        return sorted(name for name in self.store.objects if part in name)

    async def evicted(self, key=T0):
        """Wait until no running replica has a record on its disk."""

        def is_empty():
            nodes = [node for node in self.state(key).isr if "broker" in self.world.machines[node].running]
            return self.state(key).is_tiered and not any(self.replica(node, key).log.size_bytes for node in nodes)

        await self.until(is_empty)

    # Faults.

    def kill(self, node):
        self.world.machines[node].held_down.add("broker")
        self.world.kill(self.world.machines[node], "broker")

    async def stop(self, node):
        machine = self.world.machines[node]
        machine.held_down.add("broker")
        await self.world.stop_role(machine, "broker")

    def start(self, node, *, wiped=False, properties=None):
        machine = self.world.machines[node]
        if wiped:
            machine.media["broker"] = Medium(node)
        if properties is not None:
            machine.config = _config(node, properties)
        machine.held_down.clear()
        self.world.start_role(machine, "broker")

    async def fail_over(self, key=T0):
        """Restart the leader, and return once it is back in the ISR as a follower."""
        node = self.state(key).leader
        self.kill(node)
        await self.until(lambda: self.state(key).leader not in (node, -1))
        self.start(node)
        await self.until(lambda: node in self.state(key).isr)

    async def make_leader(self, node, key=T0):
        await self.until(lambda: node in self.state(key).isr)
        others = [each for each in self.state(key).replicas if each != node]
        await self.admin.alter_partition_reassignments({key: [node, *others]})
        await self.admin.elect_leaders(ElectionType.PREFERRED, [key])
        await self.until(lambda: self.state(key).leader == node)
        await asyncio.sleep(0.1)

    # Clients.

    async def create(self, name="t", partitions=1, replicas=3, **configs):
        """A config has underscores for dots."""
        configs = TIERED | {key.replace("_", "."): str(each) for key, each in configs.items()}
        topic = NewTopic(name=name, partitions=partitions, replication_factor=replicas, configs=configs)
        await self.admin.create_topic(topic)

    async def alter(self, name="t", **configs):
        changes = [ConfigChange(key.replace("_", "."), str(each)) for key, each in configs.items()]
        await self.admin.alter_configs(ConfigResource(ResourceType.TOPIC, name), changes)

    async def write(self, numbers, key=T0, *, producer=None, batch=2, timestamp=lambda number: None):
        """Write the value of each number, in batches of `batch` records."""
        sender = producer or self.client(Producer, linger_ms=5)
        for count, number in enumerate(numbers, 1):
            await sender.send(
                key.topic,
                value(number),
                key=b"%d" % (number % 7),
                partition=key.partition,
                timestamp_ms=timestamp(number),
            )
            if count % batch == 0:
                await sender.flush()
        await (sender.flush() if producer else sender.close())

    async def read(self, key=T0, isolation_level="read_uncommitted", **settings):
        """Return the values from the log start offset to the end."""
        consumer = self.client(Consumer, auto_offset_reset="earliest", isolation_level=isolation_level, **settings)
        end_offset, records = (await consumer.end_offsets([key]))[key], []
        consumer.assign([key])
        async with asyncio.timeout(60):
            while await consumer.position(key) < end_offset:
                records += await consumer.poll(100)
        await consumer.close()
        return [record.value for record in records]

    async def delete_before(self, offset, key=T0):
        result = (await self.admin.delete_records({key: offset}))[key]
        if isinstance(result, KafkaError):
            raise result
        return result

    async def call(self, request, key=T0, **options):
        await self.admin.describe_cluster()
        connection = await self.admin.cluster.connection(self.state(key).leader)
        return await connection.call(request, **options)

    async def fetch(self, offsets, *, partition_max_bytes=1 << 20, **fields):
        """Fetch from partitions of `t` with one leader. `offsets` has the offset for each partition."""
        partitions = [
            FetchPartition(partition=number, fetch_offset=offset, partition_max_bytes=partition_max_bytes)
            for number, offset in offsets.items()
        ]
        request = FetchRequest(topics=[FetchTopic(topic="t", partitions=partitions)], **fields)
        return (await self.call(request, version_max=NAMES_ONLY)).responses[0].partitions

    async def lookup(self, timestamp, key=T0):
        wanted = ListOffsetsPartition(partition_index=key.partition, timestamp=timestamp)
        request = ListOffsetsRequest(replica_id=-1, topics=[ListOffsetsTopic(name=key.topic, partitions=[wanted])])
        return (await self.call(request, key)).topics[0].partitions[0]

    async def log_dir(self, key=T0):
        return (await self.call(DescribeLogDirsRequest(topics=None, include_strays=True), key)).results[0]

    async def problems(self, key=T0):
        (status,) = [each for each in (await self.log_dir(key)).tiered if (each.topic, each.partition_index) == key]
        return " | ".join(status.problems)


def simulated(**properties):
    """Turn a story into a test. A property has underscores for dots."""

    def decorate(story):
        def test():
            TieredCluster({key.replace("_", "."): str(each) for key, each in properties.items()}).run(story)

        test.__doc__ = story.__doc__
        return test

    return decorate
