"""Troubles the object store of a scenario with a tiered topic, and judges what is in it.

- R1 no replica evicts an offset before the controller has committed its upload
- R2 no object is deleted while the committed manifest lists it above the log start offset, or the newest point does
- R3 after the faults, all stable records are uploaded, and the store holds no garbage and a new restore point

At times an empty store takes the place of the right one, or the store is emptied until its objects are put back. Two
random moments are restored after the run, which `stored_job.py` judges.

`stored_model.py` judges the records, those that readers get and those that this file reads from the objects.
"""

import asyncio
import random
from collections import ChainMap
from functools import partial

from broker.log.remote.index import parse_index
from broker.tiering import collector, upload
from cluster.bucket import names, tree
from cluster.bucket.documents import unframe
from cluster.bucket.manifest import Page, parse_manifest, parse_page
from cluster.bucket.points import Point, parse_point
from cluster.ids import TopicIdPartition
from tests.sim.coordinators.copiers import committed_records
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.real_clients import connect
from tests.sim.simulator.store import StoreWeather
from tests.sim.tiering import stored_job

# Segments have a kilobyte here, so lower the limits to get several blocks and parts.
upload.READ_BYTES, upload.BLOCK_BYTES, upload.PART_BYTES = 150, 400, 700
collector.COLLECT_MS_MAX = collector.SWEEP_MS = 10_000
tree.PAGE_ENTRIES = 2

COVERAGE = (
    "reads from the store",
    "evictions",
    "objects collected",
    "store outages",
    "stores swapped",
    "stores emptied",
    "restores of a point",
    "restores of all records",
)
_WEATHERS = (
    StoreWeather(),
    StoreWeather(delay_s=(0.01, 0.1), repeats=0.1),
    StoreWeather(fails=0.05, hangs=0.01, repeats=0.3),
)
_OUTAGES = (StoreWeather(fails=1.0, repeats=0.3), StoreWeather(hangs=1.0, repeats=0.3))
_TROUBLES_S = (0.3, 1.0, 4.0)


def entries_in(objects, remote):
    """Return the pages and segments of the committed manifest, read without the code of a broker."""

    def below(entries):
        for each in entries:
            if each.next_offset > remote.start_offset:
                yield each
                if isinstance(each, Page):
                    name, position, size, _ = each.place
                    yield from below(parse_page(objects[names.page_copies(name)[0]][position : position + size]))

    if remote is None or remote.is_empty:
        return []
    name = remote.uploaded.manifest + names.MANIFEST_SUFFIX
    return list(below(parse_manifest(unframe(name, objects[name])).entries))


def segments_in(store, remote):
    return [each for each in entries_in(store.objects, remote) if not isinstance(each, Page)]


def needed_by(objects, remote):
    """Return the beginnings of the names of the objects that a reader may need."""
    found = [each.place.name if isinstance(each, Page) else each.directory for each in entries_in(objects, remote)]
    return (remote.uploaded.manifest, *found) if found else ()


def newest_point(objects):
    name = max((name for name in objects if name.endswith(names.POINT_SUFFIX)), default=None)
    return Point() if name is None else parse_point(unframe(name, objects[name]))


def remote_records(store, remote, end_offset):
    """Return the committed records below `end_offset`, read from the objects without a broker's reader."""
    records = []
    for segment in segments_in(store, remote):
        if segment.next_offset > remote.start_offset:
            name = segment.directory + names.INDEX
            aborted = parse_index(unframe(name, store.objects[name])).aborted
            data = b"".join(store.objects[names.part_name(segment.directory, part)] for part in range(segment.parts))
            records += committed_records(data, aborted, max(segment.base_offset, remote.start_offset))
    return [record for record in records if record.offset < end_offset]


class Tiering:
    """Does nothing unless the scenario has a tiered topic."""

    def __init__(self, world, workload):
        self._workload = workload
        self._world = world
        self._store = world.store
        self._topics = [plan.name for plan in world.scenario.stored if plan.is_tiered]
        self._random = random.Random(world.scenario.seed * 256_203_161 + 31)
        self._tasks = []
        #: The objects of the right store, and those that have gone to another one.
        self._right, self._strays = world.store.objects, {}
        self._is_emptied = False
        self._last_point = None
        #: For each kind of restore, the objects at some moment, and whether writes had gone to another store by then.
        self.moments = {}
        self._moment_count = 0

    def start(self, _injector):
        if self._topics:
            self._store.on_delete = self._check_deletion
            self._world.observer.lossy_topics.update(stored_job.CONFIGS)
            self._tasks = [
                self._world.act(work, "tiering") for work in (self._watch(), self._trouble(), self._sample())
            ]
            client, process = self._workload.client()
            job = stored_job.run_job(partial(connect, self._world, client.random), client.random)
            self._tasks.append(self._world.act(job, "job", process))

    def calm(self):
        for task in self._tasks[1:]:
            task.cancel()
        self._store.weather = StoreWeather()
        self._put_back()
        self._last_point = newest_point(self._right)

    async def finish(self, timeout_s):
        """Raises Violation."""
        if not await self._world.wait_for(lambda: not self._unfinished(), timeout_s, 0.5):
            raise Violation(f"R3: {timeout_s} s after all faults, {self._unfinished()}")
        for task in self._tasks:
            task.cancel()
        self._consider_moment()

    async def _trouble(self):
        # Between outages, few short runs upload enough for another store to matter. So half of the runs wait for that.
        if self._random.random() < 0.5 and await self._world.wait_for(
            self._has_uploads, self._world.scenario.duration_s
        ):
            await self._replace_store()
        while True:
            self._store.weather = self._random.choice(_WEATHERS)
            await asyncio.sleep(self._random.uniform(2.0, 8.0))
            if self._has_uploads() and self._random.random() < 0.4:
                await self._replace_store()
            else:
                self._store.weather = self._random.choice(_OUTAGES)
                self._world.observer.count("store outages")
                await asyncio.sleep(self._random.choice(_TROUBLES_S))

    def _has_uploads(self):
        """A cluster without uploaded records and copies accepts any store. Those of the job never expire."""
        output = self._world.observer.image.topic(stored_job.OUTPUT.topic)
        remote = output and output.partitions[0].remote
        return bool(remote) and remote.sequence > 2

    async def _replace_store(self):
        self._store.objects, self._is_emptied = {}, self._random.random() < 0.5
        self._world.observer.count("stores emptied" if self._is_emptied else "stores swapped")
        await asyncio.sleep(self._random.choice(_TROUBLES_S))
        self._put_back()

    def _put_back(self):
        if self._store.objects is not self._right:
            (self._right if self._is_emptied else self._strays).update(self._store.objects)
            self._store.objects = self._right

    async def _sample(self):
        while True:
            await asyncio.sleep(self._random.uniform(0.0, 1.0))
            self._consider_moment()

    def _consider_moment(self):
        """Choose evenly among the moments at which the store has a point with the job's group."""
        if stored_job.GROUP in newest_point(self._right).groups:
            self._moment_count += 1
            for is_consistent in (False, True):
                if self._random.random() < 1 / self._moment_count:
                    self.moments[is_consistent] = dict(self._right), bool(self._strays)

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
            if conflicts := [name for name in self._store.objects if name.endswith("-conflict")]:
                raise Violation(f"R3: the cluster takes its own history for another: {conflicts}")
            for key, remote in self._partitions():
                for replica in self._replicas(key) if remote is not None and not remote.is_empty else ():
                    if replica.log.log_start_offset > remote.end_offset:
                        raise Violation(f"R1: {replica.log} has evicted more than {remote}")
                    if replica.log.log_start_offset > remote.start_offset:
                        self._world.observer.coverage["evictions"] = 1

    def _needed(self, remote):
        return needed_by(ChainMap(self._right, self._strays, self._store.objects), remote)

    def _check_deletion(self, name):
        if names.COPIES in name and name in newest_point(self._store.objects).piece_names():
            self._world.fail(f"R2: {name} is deleted, which the newest restore point needs")
        for _, remote in self._partitions():
            if name.startswith(self._needed(remote)):
                self._world.fail(f"R2: {name} is deleted, which {remote} needs")
        if names.SEGMENTS in name:
            self._world.observer.coverage["objects collected"] = 1

    def _unfinished(self):
        if any(self._partitions()) and newest_point(self._right) == self._last_point:
            return "the store has no new restore point"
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
