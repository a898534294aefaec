"""Clients of `client/` that show whether writes, reads, retention and compaction go on. Any error is a violation."""

import asyncio
import random
from itertools import count

from client.admin.admin import NewTopic
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import INTERNAL_TOPICS
from tests.sim.lasting.faults import SMALL_DISK_BYTES
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.real_clients import connect
from tools.copying.calls import BackupAdmin

#: Each broker leads one partition of this topic at first.
EXPIRING = tuple(TopicPartition("expiring", number) for number in range(3))
COMPACTED = TopicPartition("compacted", 0)
FILLING = TopicPartition("filling", 0)
_TOPICS = (
    (EXPIRING[0].topic, len(EXPIRING), {"retention.ms": "4000", "segment.ms": "4000"}),
    (COMPACTED.topic, 1, {"cleanup.policy": "compact", "max.compaction.lag.ms": "6000"}),
    (FILLING.topic, 1, {"cleanup.policy": "compact"}),
)
_PAUSE_S = (2.0, 4.0)
_FILLING_VALUE = bytes(100_000)
_FILLING_KEYS = 8
_HOUR_MS = 3_600_000


class Probes:
    def __init__(self, world, workload):
        self._world = world
        self._workload = workload
        self._random = random.Random(world.scenario.seed * 275_604_541 + 43)
        self._process = world.loop.new_process("probes", "client-1")
        #: For each partition, the time and the offset of each acknowledged write.
        self.writes = {each: [] for each in (*EXPIRING, COMPACTED, FILLING)}
        #: For each partition of the workload, the offset after the last record that was read.
        self.positions = dict.fromkeys(workload.partitions, 0)
        #: How many more records must be written, so that the small disks have been filled twice.
        self.left_to_fill = 0
        # The observer compares the bytes of whole logs.
        world.observer.lossy_topics.update(INTERNAL_TOPICS, (name for name, _, _ in _TOPICS))

    async def create_topics(self):
        await self._act(self._create_topics())

    def start(self, *, fills_disks):
        self._act(self._write())
        self._act(self._read())
        if fills_disks:
            self.left_to_fill = 2 * SMALL_DISK_BYTES // len(_FILLING_VALUE)
            self._act(self._fill())

    def stop(self):
        self._world.loop.kill(self._process)

    def first_write(self, partition, since_s):
        """Return the offset of the first write that was acknowledged after `since_s`, or None."""
        return next((offset for at_s, offset in self.writes[partition] if at_s > since_s), None)

    def _act(self, work):
        return self._world.act(work, "probe", self._process)

    def _client(self, kind, **settings):
        return connect(self._world, self._random, kind, request_timeout_ms=5000, **settings)

    async def _create_topics(self):
        image = self._world.observer
        async with self._client(BackupAdmin) as admin:
            for name, partitions, configs in _TOPICS:
                topic = NewTopic(name=name, partitions=partitions, replication_factor=3, configs=configs)
                for _ in range(20):
                    try:
                        await admin.create_topic(topic)
                    except KafkaError:
                        await asyncio.sleep(0.5)
                    if image.image.topic(name) is not None:
                        break
                else:
                    raise Violation(f"L0: the topic {name} cannot be created")

    async def _write(self):
        producer = self._client(Producer, delivery_timeout_ms=_HOUR_MS)

        async def write(partition):
            while True:
                await self._send(producer, partition, b"key", b"value")
                await asyncio.sleep(self._random.uniform(*_PAUSE_S))

        await asyncio.gather(*map(write, (*EXPIRING, COMPACTED)))

    async def _fill(self):
        producer = self._client(Producer, delivery_timeout_ms=_HOUR_MS)
        for number in count():
            if not self.left_to_fill:
                return
            await self._send(producer, FILLING, b"%d" % (number % _FILLING_KEYS), _FILLING_VALUE)
            self.left_to_fill -= 1

    async def _send(self, producer, partition, key, value):
        try:
            sent = await producer.send_and_wait(partition.topic, value, key=key, partition=partition.partition)
        except KafkaError as error:
            raise Violation(f"L8: a write to {partition} got the final error {error}") from error
        self.writes[partition].append((self._world.loop.time(), sent.offset))

    async def _read(self):
        consumer = self._client(Consumer, auto_offset_reset="earliest", fetch_max_wait_ms=2000)
        consumer.assign(self.positions)
        while True:
            try:
                records = await consumer.poll(5000)
            except KafkaError as error:
                raise Violation(f"L8: a consumer got the final error {error}") from error
            for record in records:
                self.positions[TopicPartition(record.topic, record.partition)] = record.offset + 1
            await asyncio.sleep(1.0)
