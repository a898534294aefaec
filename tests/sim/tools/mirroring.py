"""The mirror copies a transactional job's topic and group to a second cluster, and an operator switches.

Both clusters have faults of their own, and the commands are killed at any moment, often just while the switch makes the
topic writable. The source loses no record.

- M1 each partition of the destination is a prefix of the source's, batch for batch
- M2 the job's offset at the destination is never ahead of the job's committed output there
- M3 a switched topic has all records of the source, the group has its last offset, and the topic takes writes
- M4 the mirror reports no problem that an operator has to cure, and the switch succeeds once the faults are over
"""

import asyncio
import random
from contextlib import suppress
from dataclasses import replace

from client.group.coordinator import Identity
from client.producer.closing import close_quietly
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.mirroring import is_read_only
from cluster.records.batch import parse_header
from tests.sim.injection.faults import Injector
from tests.sim.simulator.clients import create_topics
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.real_clients import connect
from tests.sim.simulator.world import World, bootstrap
from tools.copying.calls import BackupAdmin
from tools.copying.errors import BackupError
from tools.copying.patterns import Patterns
from tools.mirror.errors import MirrorError
from tools.mirror.follower import Mirror
from tools.mirror.options import MirrorOptions
from tools.mirror.switch import switch

_TOPIC = _GROUP = "mirrored"
_INPUT, _OUTPUT = TopicPartition(_TOPIC, 0), TopicPartition(_TOPIC, 1)
_OPTIONS = MirrorOptions(servers=",".join(map(str, bootstrap())), topics=Patterns((_TOPIC,)))
_LIMITS = {"request_timeout_ms": 1500, "delivery_timeout_ms": 5000, "max_block_ms": 5000}


class Mirroring:
    def __init__(self, world, workload):
        self._source, self._workload = world, workload
        self._destination = World(world.scenario.mirror_destination, beside=world)
        self._injector = Injector(self._destination)
        self._random = random.Random(world.scenario.seed)
        self._job_end_s = world.scenario.duration_s * self._random.uniform(0.4, 1.0)
        #: For each offset that the job has tried to commit, the offset of the output in that transaction.
        self._outputs = {}
        self._last_offset = None
        self._last_failure = None
        self._is_calm = False
        self._aimed_kills = self._random.randint(0, 2)
        self._switching = None
        #: A throttled mirror falls behind the job, whose offsets it then reads before their output.
        self._bytes_per_second = self._random.choice((0, 200))

    def start(self):
        self._destination.start()
        self._destination.observer.image_listeners.append(self._on_image)
        self._faults = self._source.act(self._injector.run(), "faults of the destination")
        client, process = self._workload.client()
        self._job = self._source.act(self._run_job(client), "job", process)
        self._watching = self._source.act(self._watch(), "checks", process)
        self._following = self._source.act(self._repeat(Mirror.follow), "mirror")
        self._operator = self._source.act(self._operate(), "operator")

    async def calm(self):
        self._is_calm = True
        await self._faults
        await self._injector.heal()

    async def finish(self, timeout_s):
        if not await self._source.wait_for(self._operator.done, timeout_s):
            raise Violation(f"M4: no switch {timeout_s} s after all faults: {self._last_failure}")
        if not await self._source.wait_for(self._following.done, timeout_s):
            raise Violation(f"M4: the mirror still runs {timeout_s} s after the switch: {self._last_failure}")
        self._watching.cancel()
        await self._source.act(self._check_switched(), "checks", self._workload.client()[1])

    def _connect(self, world, kind=BackupAdmin, **settings):
        return connect(world, self._random, kind, **{"request_timeout_ms": 1500, **settings})

    # The job.

    async def _run_job(self, client):
        """End after a commit, so that the group's last offset is known."""
        await create_topics(client, [replace(self._source.scenario.topics[0], name=_TOPIC, partitions=2)])
        while self._last_offset is None:
            source = self._connect(self._source, Producer, **_LIMITS)
            producer = self._connect(self._source, Producer, transactional_id=_GROUP, **_LIMITS)
            with suppress(KafkaError):
                while self._last_offset is None:
                    await self._transact(source, producer)
            await asyncio.gather(close_quietly(source, timeout_ms=0), close_quietly(producer, timeout_ms=0))

    async def _transact(self, source, producer):
        offset = (await (await source.send(_TOPIC, b"input", partition=_INPUT.partition))).offset + 1
        await producer.begin()
        self._outputs[offset] = (await (await producer.send(_TOPIC, b"output", partition=_OUTPUT.partition))).offset
        await producer.send_offsets({_INPUT: offset}, Identity(group_id=_GROUP))
        await asyncio.sleep(self._random.uniform(0.0, 0.8))
        if self._random.random() < 0.2:
            del self._outputs[offset]
            await producer.abort()
            return
        await producer.commit()
        if self._source.loop.time() > self._job_end_s:
            self._last_offset = offset

    # The commands.

    async def _operate(self):
        await self._job
        if self._random.random() < 0.5:
            self._following.cancel()
        await self._repeat(switch)
        self._source.observer.count("switches after the faults" if self._is_calm else "switches under faults")

    async def _repeat(self, command):
        """Run `command` in one process after another, until it succeeds."""
        world = self._source
        while True:
            _, process = self._workload.client()
            task = world.act(self._attempt(command), command.__name__, process)
            if command is switch:
                self._switching = task
            try:
                await asyncio.wait([task], timeout=self._random.uniform(1.0, 15.0))
                if self._is_calm:
                    await asyncio.wait([task])
                if task.done() and not task.cancelled() and task.result():
                    return
            finally:
                world.loop.kill(process)
            await asyncio.sleep(self._random.uniform(0.1, 2.0))

    def _on_image(self, old, image):
        """The switch changes the metadata twice: it first skips producer ids, and then makes the topic writable."""
        before, after = ((each.next_producer_id, each.mirror_state(_TOPIC)) for each in (old, image))
        is_switching = self._switching is not None and not self._switching.done()
        if before != after and is_switching and self._aimed_kills and self._random.random() < 0.6:
            self._aimed_kills -= 1
            self._source.observer.count("switches interrupted between their steps")
            self._switching.cancel()

    async def _attempt(self, command):
        def check_problems(_note=""):
            if mirror.problems:
                raise Violation(f"M4: {mirror.problems}")

        options = _OPTIONS if command is switch else replace(_OPTIONS, bytes_per_second=self._bytes_per_second)
        mirror = Mirror(self._connect(self._source), self._connect(self._destination), options, check_problems)
        try:
            await mirror.prepare()
            if not mirror.is_switched:
                await command(mirror)
        except (KafkaError, MirrorError, BackupError) as error:
            self._last_failure = error
            check_problems()
            return False
        return True

    # The checks.

    async def _watch(self):
        """M1 and M2."""
        admin = self._connect(self._destination)
        while True:
            await asyncio.sleep(0.3)
            for key in (_INPUT, _OUTPUT):
                copied = _batches(self._destination, key)
                if copied != _batches(self._source, key)[: len(copied)]:
                    raise Violation(f"M1: {key} has batches at the destination that the source lacks")
            with suppress(KafkaError):
                if (offset := await _committed_offset(admin, 1500)) is not None:
                    self._check_output(offset)

    def _check_output(self, offset):
        self._source.observer.count("mirrored offsets compared")
        headers = map(parse_header, _batches(self._destination, _OUTPUT))
        last_marker = max((each.base_offset for each in headers if each.is_control), default=-1)
        if offset not in self._outputs or last_marker < self._outputs[offset]:
            raise Violation(f"M2: the destination has the job's offset {offset}, but not the output for it")

    async def _check_switched(self):
        """M3."""
        destination = self._destination
        for key in (_INPUT, _OUTPUT):
            if _batches(destination, key) != _batches(self._source, key):
                raise Violation(f"M3: {key} differs from its source after the switch")
        if (offset := await _committed_offset(self._connect(destination), 30_000)) != self._last_offset:
            raise Violation(f"M3: the job's offset is {offset} after the switch, and {self._last_offset} at the source")
        if is_read_only(destination.observer.image.mirror_state(_TOPIC)):
            raise Violation("M3: the topic is read-only after the switch")
        async with self._connect(destination, Producer) as producer:
            written = await (await producer.send(_TOPIC, b"new", partition=_INPUT.partition))
        if written.offset != self._source.observer.committed_end(_INPUT):
            raise Violation(f"M3: the first record after the switch has got the offset {written.offset}")


async def _committed_offset(admin, timeout_ms):
    found = await admin.list_group_offsets(_GROUP, timeout_ms=timeout_ms)
    return found[_INPUT].offset if found else None


def _batches(world, key):
    """Return the committed batches without their leader epochs, which each cluster sets itself."""
    topic_id = world.observer.image.topic_ids.get(key.topic)
    log = world.observer.committed.get(TopicIdPartition(topic_id, key.partition))
    return [] if log is None else [batch[:12] + bytes(4) + batch[16:] for batch in log.batches]
