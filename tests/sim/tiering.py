"""Troubles the object store of a scenario with a tiered topic, and judges what is in it.

- R1 no replica evicts an offset before the controller has committed its upload
- R2 no object is deleted while the committed manifest lists it above the log start offset
- R3 after the faults, all stable records are uploaded, and the store holds no garbage

`stored_ledger.py` judges the records, those that readers get and those that this file reads from the objects.
"""

import asyncio
import random

from broker.log.remote.index import parse_index
from broker.tiering import leader, upload
from cluster.bucket import names
from cluster.bucket.documents import unframe
from cluster.bucket.manifest import RemoteManifest, parse_manifest
from cluster.ids import TopicIdPartition
from tests.sim.copiers import committed_records
from tests.sim.loop import Violation
from tests.sim.store import StoreWeather

# Segments have a kilobyte here, so lower the limits to get several blocks and parts.
upload.READ_BYTES, upload.BLOCK_BYTES, upload.PART_BYTES = 150, 400, 700
leader.COLLECT_MS_MAX = 10_000

COVERAGE = ("reads from the store", "evictions", "objects collected", "store outages")
_WEATHERS = (
    StoreWeather(),
    StoreWeather(delay_s=(0.01, 0.1), repeats=0.1),
    StoreWeather(fails=0.05, hangs=0.01, repeats=0.3),
)
_OUTAGES = (StoreWeather(fails=1.0, repeats=0.3), StoreWeather(hangs=1.0, repeats=0.3))


def manifest_in(store, remote):
    if remote is None or remote.is_empty:
        return RemoteManifest()
    name = remote.uploaded.manifest + names.MANIFEST_SUFFIX
    return parse_manifest(unframe(name, store.objects[name]))


def remote_records(store, remote, end_offset):
    """Return the committed records below `end_offset`, read from the objects without a broker's reader."""
    records = []
    for segment in manifest_in(store, remote).segments:
        if segment.next_offset > remote.start_offset:
            name = segment.directory + names.INDEX
            aborted = parse_index(unframe(name, store.objects[name])).aborted
            data = b"".join(store.objects[names.part_name(segment.directory, part)] for part in range(segment.parts))
            records += committed_records(data, aborted, max(segment.base_offset, remote.start_offset))
    return [record for record in records if record.offset < end_offset]


class Tiering:
    """Does nothing unless the scenario has a tiered topic."""

    def __init__(self, world):
        self._world = world
        self._store = world.store
        self._topics = [plan.name for plan in world.scenario.stored if plan.is_tiered]
        self._random = random.Random(world.scenario.seed * 256_203_161 + 31)
        self._tasks = []

    def start(self, _injector):
        if self._topics:
            self._store.on_delete = self._check_deletion
            self._tasks = [self._world.act(work, "tiering") for work in (self._trouble(), self._watch())]

    def calm(self):
        for task in self._tasks[:1]:
            task.cancel()
            self._store.weather = StoreWeather()

    async def finish(self, timeout_s):
        """Raises Violation."""
        if not await self._world.wait_for(lambda: not self._unfinished(), timeout_s, 0.5):
            raise Violation(f"R3: {timeout_s} s after all faults, {self._unfinished()}")
        for task in self._tasks:
            task.cancel()

    async def _trouble(self):
        while True:
            self._store.weather = self._random.choice(_WEATHERS)
            await asyncio.sleep(self._random.uniform(2.0, 8.0))
            self._store.weather = self._random.choice(_OUTAGES)
            self._world.observer.count("store outages")
            await asyncio.sleep(self._random.choice((0.3, 1.0, 4.0)))

    def _partitions(self):
        image = self._world.observer.image
        for topic in filter(None, map(image.topic, self._topics)):
            yield TopicIdPartition(topic.topic_id, 0), topic.partitions[0].remote

    def _replicas(self, key):
        managers = (broker.server._replicas for broker in self._world.observer.brokers.values())
        return [found for each in managers if each is not None and (found := each._partitions.get(key))]

    async def _watch(self):
        while True:
            await asyncio.sleep(0.05)
            for key, remote in self._partitions():
                for replica in self._replicas(key) if remote is not None and not remote.is_empty else ():
                    if replica.log.log_start_offset > remote.end_offset:
                        raise Violation(f"R1: {replica.log} has evicted more than {remote}")
                    if replica.log.log_start_offset > remote.start_offset:
                        self._world.observer.coverage["evictions"] = 1

    def _needed(self, remote):
        if remote is None or remote.is_empty:
            return ()
        segments = manifest_in(self._store, remote).segments
        return (
            remote.uploaded.manifest,
            *(each.directory for each in segments if each.next_offset > remote.start_offset),
        )

    def _check_deletion(self, name):
        for _, remote in self._partitions():
            if name.startswith(self._needed(remote)):
                self._world.fail(f"R2: {name} is deleted, which {remote} needs")
        if names.SEGMENTS in name:
            self._world.observer.coverage["objects collected"] = 1

    def _unfinished(self):
        for key, remote in self._partitions():
            end_offset = max((each.log.log_end_offset for each in self._replicas(key)), default=0)
            if remote is None or remote.end_offset < end_offset:
                return f"the log ends at {end_offset}, and the store has {remote}"
            directory = names.partition_directory(names.cluster_directory(self._world.observer.image), key)
            needed = (remote.uploaded.manifest or "-", *self._needed(remote))
            for name in self._store.objects:
                # An attempt that has failed since the last commit is collected after the next one.
                is_unneeded = name.startswith(directory) and not name.startswith(needed)
                if is_unneeded and names.number_of(name[len(directory) :].partition("/")[2]) <= remote.sequence:
                    return f"{name} is not collected; the store has {remote}"
        return ""
