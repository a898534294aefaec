"""Files and directories that vanish under faults, in logs that are compacted and trimmed meanwhile.

A script writes to a plain, a compacted and a trimmed topic, and deletes segments or whole logs of these and of the
internal topic of committed offsets, on one or two replicas. The third replica keeps a sound copy. The replication
invariants compare logs byte for byte, so they leave these topics out. Instead:

- F1 a reader never passes an acknowledged record, unless compaction or retention may have removed it
- F2 once the faults are over, every replica has all such records, no damage remains, and no committed offset is lost
"""

import asyncio
import logging
import random
from contextlib import suppress
from dataclasses import replace

from broker.log import names
from client.errors import ClientError
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.batch import iterate_batches
from cluster.records.record import NewRecord, build_batch, decode_records
from cluster.topic_names import CONSUMER_OFFSETS
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.topics import CreatableTopicConfig, CreateTopicsRequest
from tests.sim.clients import NAMES_ONLY, creatable
from tests.sim.loop import Violation
from tests.sim.replicas import stored_entry
from tests.sim.scenario import NODES, TopicPlan
from tests.sim.schedule import Fault, FaultKind

log = logging.getLogger(__name__)

_PLAN = TopicPlan(
    name="", partitions=1, replication_factor=3, min_insync_replicas=2, group_commit=True, segment_bytes=1024
)
_CONFIGS = {
    "plain": {},
    "compacted": {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.1", "file.delete.delay.ms": "0"},
    "trimmed": {"retention.bytes": "4096", "file.delete.delay.ms": "3000"},
}
#: Retention leaves at least this many of the newest records of "trimmed".
_RETAINED = 10
_PLACES = ("first", "middle", "last", "directory")
COVERAGE = (
    *(f"lost files: {place}" for place in _PLACES),
    *(f"lost files in {topic}" for topic in (*_CONFIGS, CONSUMER_OFFSETS)),
    "lost files on two replicas",
    "lost files under a running broker",
)


class _Topic:
    """What the clients of one topic know."""

    def __init__(self, name):
        self.partition = TopicPartition(name, 0)
        #: The key and value at each acknowledged offset.
        self.acknowledged = {}
        #: The value of the last write that was attempted for each key.
        self.attempted = {}

    def check(self, where, records, first_offset, next_offset):
        """Raise Violation unless `records` has all that must remain from `first_offset` up to `next_offset`."""
        found = {record.offset: (record.key, record.value) for record in records}
        for offset in range(first_offset, next_offset):
            written = self.acknowledged.get(offset)
            if written is None or found.get(offset) == written:
                continue
            if offset in found or self.partition.topic != "compacted" or self.attempted[written[0]] == written[1]:
                raise Violation(f"{where} has {found.get(offset)} at offset {offset} of {self.partition}: {written}")

    def check_start(self, where, start_offset):
        removable = max(self.acknowledged, default=0) - _RETAINED if self.partition.topic == "trimmed" else 0
        unknown = len(self.attempted) - len(self.acknowledged)
        if start_offset > max(removable + unknown * (self.partition.topic == "trimmed"), 0):
            raise Violation(f"{where} starts {self.partition} at {start_offset}")


class LostFiles:
    """Does nothing unless the scenario asks for lost files."""

    def __init__(self, world, workload):
        self._world = world
        self._workload = workload
        self._observer = world.observer
        self._random = random.Random(world.scenario.seed * 179_424_673 + 23)
        self._topics = [_Topic(name) for name in _CONFIGS]
        self._tasks = []
        if world.scenario.lost_files:
            self._observer.lossy_topics.update((*_CONFIGS, CONSUMER_OFFSETS))

    def start(self, injector):
        if self._world.scenario.lost_files:
            self._injector = injector
            self._tasks.append(self._world.act(self._lose_files(), "lost files"))
            self.start_clients()

    def start_clients(self):
        for topic in self._topics:
            for work in (self._write, self._read):
                client, process = self._workload.client()
                self._tasks.append(self._world.act(work(client, topic), topic.partition.topic, process))

    def calm(self):
        for task in self._tasks:
            task.cancel()

    async def finish(self, timeout_s):
        """F2. Raises Violation."""
        if not self._tasks:
            return
        if not await self._world.wait_for(lambda: all(map(self._is_whole, self._partitions())), timeout_s, 0.5):
            broken = [name for name in self._partitions() if not self._is_whole(name)]
            raise Violation(f"F2: {broken} are not whole {timeout_s} s after all faults")
        for node in NODES:
            for topic in self._topics:
                if (found := self._logs(node).logs.get(topic.partition)) is not None:
                    topic.check_start(f"F2: broker {node}", found.log_start_offset)
                    end_offset = max(topic.acknowledged, default=-1) + 1
                    topic.check(f"F2: broker {node}", _records_in(found), found.log_start_offset, end_offset)

    # Clients.

    async def _write(self, client, topic):
        name, configs = topic.partition.topic, _CONFIGS[topic.partition.topic]
        wanted = creatable(replace(_PLAN, name=name))
        wanted.configs = (*wanted.configs, *(CreatableTopicConfig(name=k, value=v) for k, v in configs.items()))
        while self._observer.image.topic(name) is None:
            with suppress(ClientError):
                await client.ask_anybody(CreateTopicsRequest(topics=(wanted,), timeout_ms=2000))
            await client.pause()
        for number in range(10**9):
            is_update = name == "compacted" and client.random.random() < 0.6
            key, value = b"%d" % (client.random.randrange(5) if is_update else number + 5), b"%0100d" % number
            topic.attempted[key] = value
            data = PartitionProduceData(index=0, records=build_batch([NewRecord(key, value, client.clock.wall_ms())]))
            request = ProduceRequest(
                acks=-1, timeout_ms=1000, topic_data=(TopicProduceData(name=name, partition_data=(data,)),)
            )
            result = await self._ask_leader(client, topic, request, lambda topic: topic.partition_responses[0])
            if result is not None and result.error_code == ErrorCode.NONE:
                topic.acknowledged[result.base_offset] = (key, value)
            await asyncio.sleep(client.random.uniform(0.02, 0.2))

    async def _read(self, client, topic):
        """F1. Read the topic from its start again and again."""
        offset = 0
        while True:
            await asyncio.sleep(client.random.uniform(0.02, 0.2))
            wanted = FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=2000)
            request = FetchRequest(topics=(FetchTopic(topic=topic.partition.topic, partitions=(wanted,)),))
            found = await self._ask_leader(client, topic, request, lambda topic: topic.partitions[0])
            if found is not None and found.error_code == ErrorCode.NONE:
                data = bytes(found.records or b"")
                ends = [header.next_offset for _, header in iterate_batches(data)]
                topic.check_start("F1: a leader", found.log_start_offset)
                topic.check("F1: a reader", _records_of(data), offset, max(ends, default=offset))
                offset = max(ends, default=found.log_start_offset)
            elif found is not None and found.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                logs = (self._logs(node).logs.get(topic.partition) for node in NODES if self._logs(node))
                offset = max((log.log_start_offset for log in logs if log is not None), default=0)

    async def _ask_leader(self, client, topic, request, partition_of):
        try:
            connection, _ = await client.leader(topic.partition)
            result = partition_of((await connection.call(request, version_max=NAMES_ONLY)).responses[0])
        except ClientError:
            result = None
        if result is None or result.error_code != ErrorCode.NONE:
            client.forget_leader(topic.partition)
        return result

    # Losses.

    def _logs(self, node):
        broker = self._observer.brokers.get(node)
        return broker.server._logs if broker is not None and self._observer.is_registered(broker) else None

    def _partitions(self):
        image = self._observer.image
        topics = (topic for name in (*_CONFIGS, CONSUMER_OFFSETS) if (topic := image.topic(name)) is not None)
        return [TopicPartition(topic.name, number) for topic in topics for number in range(len(topic.partitions))]

    def _is_whole(self, name):
        """Return whether all replicas are in sync and have all their files."""
        state = self._observer.image.topic(name.topic).partitions[name.partition]
        for node in NODES:
            logs, medium = self._logs(node), self._world.machines[node].media["broker"]
            log = None if logs is None else logs.logs.get(name)
            if log is None or node not in state.isr or log.damage() or logs.files.deferred(log.directory):
                return False
            if not all(each.is_lost or medium.find(each.path(names.LOG_SUFFIX)) for each in log.segments):
                return False
        return True

    async def _lose_files(self):
        rng = self._random
        while True:
            await asyncio.sleep(rng.uniform(0.3, 2.0))
            whole = [name for name in self._partitions() if self._is_whole(name)]
            if not whole:
                continue
            name, victims = rng.choice(whole), rng.sample(NODES, rng.choice((1, 1, 2)))
            # Two brokers that go on writing to deleted files could acknowledge records that no disk has.
            running = victims[:1] if rng.random() < 0.4 else []
            for node in victims:
                if node not in running:
                    kind = rng.choice((FaultKind.KILL_BROKER, FaultKind.STOP_BROKER))
                    self._injector.strike(Fault(at_s=0.0, kind=kind, node=node, duration_s=1.0))
            stopped = [self._world.machines[node] for node in victims if node not in running]
            await self._world.wait_for(
                lambda stopped=stopped: all("broker" not in each.running for each in stopped), 1, 0.05
            )
            state = self._observer.image.topic(name.topic).partitions[name.partition]
            has_sound_copy = all(node in state.isr for node in NODES if node not in victims)
            if has_sound_copy and sum(self._delete(node, name) for node in victims) > 1:
                self._observer.count("lost files on two replicas")

    def _delete(self, node, name):
        """Delete a segment that the catalog lists, or the directory. Return whether there was one."""
        machine, rng = self._world.machines[node], self._random
        medium = machine.media["broker"]
        folder, listed = medium.find(str(name)), stored_entry(medium, name)
        if folder is None or listed is None or not listed.known_end_offset:
            return False
        bases = [base for base, *_ in listed.segments if names.segment_file(base, names.LOG_SUFFIX) in folder.entries]
        if not bases:
            return False
        place = rng.choice(_PLACES)
        if place == "directory":
            folder, removed = medium.root, [str(name)]
        else:
            base = {"first": bases[0], "middle": rng.choice(bases), "last": bases[-1]}[place]
            stem = names.segment_file(base, rng.choice((".", names.LOG_SUFFIX)))
            removed = [each for each in folder.entries if each.startswith(stem)]
        folder.change(dict.fromkeys(removed))
        folder.sync(folder.made)
        self._world.loop.note("lost files", node, name, place)
        log.info("deleted on node %d in %s: %s", node, name, removed)
        self._observer.rotted.add((node, name))
        self._observer.count(f"lost files: {place}")
        self._observer.count(f"lost files in {name.topic}")
        if "broker" in machine.running:
            self._observer.count("lost files under a running broker")
        return True


def _records_of(data):
    return [record for at, header in iterate_batches(data) for record in decode_records(data, header, at)]


def _records_in(log):
    records, offset = [], log.log_start_offset
    while (piece := log.read(offset, 1 << 20)).data:
        records += _records_of(piece.data)
        offset = piece.next_offset
    return records
