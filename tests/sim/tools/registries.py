"""Two schema registries with generated requests, under pauses, kills, cut links and failovers of brokers.

An acknowledged id or version never changes its meaning, and each serializer gets an id with its own message indexes.
"""

import asyncio
import json
import math
from contextlib import asynccontextmanager
from random import Random
from typing import NamedTuple

from client.admin.admin import NewTopic
from client.network.client import Cluster
from client.schemas import format
from node.registry.app import App
from node.registry.server import _refresh
from node.registry.settings import RegistrySettings
from node.registry.store import Store
from node.registry.topic import Topic
from tests.sim.simulator.host import SimClock, SimRng
from tests.sim.simulator.story_cluster import StoryCluster
from tests.sim.simulator.world import bootstrap
from tests.unit.node.registry.protobuf_files import SERIALIZERS, WRITERS, Box
from tools.target import Target

SUBJECTS = ("a", "b")
#: The subject of Protobuf files that need two ids.
BOXES = "boxes"
#: Stands for more than a day: brokers close idle connections, forget producers, and remove tombstones.
LONG_S = 12
PROPERTIES = {
    "connections.max.idle.ms": "3000",
    "producer.id.expiration.ms": "8000",
    "producer.id.expiration.check.interval.ms": "500",
    "log.cleaner.enable": "true",
    "log.cleaner.backoff.ms": "500",
}
QUICK_COMPACTION = {
    "cleanup.policy": "compact",
    "min.insync.replicas": "2",
    "segment.ms": "1000",
    "delete.retention.ms": "2000",
    "min.cleanable.dirty.ratio": "0",
}


class Sighting(NamedTuple):
    """What a version was at some moment of a request."""

    began_s: float
    ended_s: float
    #: The subject and the version.
    place: tuple[str, int]
    #: None if the version was absent.
    id: int | None


class History:
    """Judges by the requests and responses alone."""

    def __init__(self):
        self.texts, self.sightings = {}, []
        #: (subject, what the request may remove, start, end). Without a response, the end is unknown.
        self.removals = []

    def note_id(self, id, text):
        if "map_entry" in text:
            # By id, such a file has placeholders at the same indexes.
            schema = format.parse("PROTOBUF", text)
            text = schema.text_with(schema.indexes()[0])
        assert self.texts.setdefault(id, text) == text, f"registry: id {id} was {self.texts[id]}, and is {text}"

    def check_versions(self):
        for first in (each for each in self.sightings if each.id is not None):
            for later in self.sightings:
                if later.began_s > first.ended_s and later.id != first.id and later.place == first.place:
                    assert self._may_be_removed(first, later.ended_s), f"registry: {first}, but {later}"

    def _may_be_removed(self, seen, until_s):
        names = ("all", seen.place[1], self.texts[seen.id])
        return any(
            subject == seen.place[0] and name in names and began_s <= until_s and ended_s >= seen.began_s
            for subject, name, began_s, ended_s in self.removals
        )


class Instance:
    """One process of the registry, without the HTTP server."""

    def __init__(self, world, machine, random):
        self.world, self.process = world, world.loop.new_process(machine, machine)
        #: The process is paused before a write takes its connection or sends its batch, when this count reaches zero.
        self.steps_until_pause = math.inf
        # The clock of a suspended machine stands still, so no timeout may end a request during a pause.
        target = Target(bootstrap_servers=",".join(map(str, bootstrap())), timeout_ms=120_000, settings={})
        config = RegistrySettings(target=target).client()
        cluster = Cluster(config, clock=SimClock(world.loop), rng=SimRng(random.randrange(1 << 30)))
        self._connect, cluster.connection = cluster.connection, self._connection
        store = Store(Topic(cluster, "_schemas"), "NONE")
        self._app = App(store, None)
        world.act(_refresh(store), "refresh", self.process)

    async def _connection(self, node_id, *channel):
        """Only a write names its channel."""
        if channel:
            await self._step()
        connection = await self._connect(node_id, *channel)
        if channel and "call" not in vars(connection):
            call = connection.call

            async def call_after_step(*arguments, **options):
                await self._step()
                return await call(*arguments, **options)

            connection.call = call_after_step
        return connection

    async def _step(self):
        self.steps_until_pause -= 1
        if self.steps_until_pause == 0:
            self.world.loop.pause(self.process)
            await asyncio.sleep(0)

    async def call(self, line, **body):
        """Return the status and the response. A killed process gives the status 500."""
        method, target = line.split()
        path, _, query = target.encode().partition(b"?")
        headers, sent = [(b"confluent-accept-unknown-properties", b"true")], []

        async def receive():
            return {"type": "http.request", "body": json.dumps(body).encode()}

        async def send(message):
            sent.append(message)

        scope = {"type": "http", "method": method, "raw_path": path, "query_string": query, "headers": headers}
        task = self.world.act(self._app(scope, receive, send), line, self.process)
        while self.process.alive and not task.done():
            await asyncio.wait([task], timeout=1)
        if not sent:
            return 500, None
        status, response = sent[0]["status"], json.loads(sent[1]["body"])
        assert status < 500 or response["error_code"] != 500, f"registry: {line} has raised an exception"
        return status, response


class Registries(StoryCluster):
    def __init__(self, seed):
        super().__init__(PROPERTIES, seed=seed)
        self.random, self.history, self.loop = Random(seed), History(), self.world.loop
        self._is_compacted = seed % 2 == 1
        self._first_pause_step = 1 + seed // 2 % 4
        self._texts, self._boxes = [], [Box(package="p0")]

    async def story(self, _):
        if self._is_compacted:
            topic = NewTopic(name="_schemas", partitions=1, replication_factor=3, configs=QUICK_COMPACTION)
            await self.admin.create_topic(topic)
        self.instances = [self._start(number) for number in range(2)]
        await asyncio.gather(*(self._register(each, "a") for each in self.instances))
        faults = [self._pause_in_write, self._pause, self._kill, self._fail_over]
        for fault in (self._pause_in_rare_write, *self.random.sample(faults, len(faults))):
            self.random.shuffle(self.instances)
            await fault(*self.instances)
            await self._compare()
            await self._work(*self.instances)
        await self._compare()

    async def power_cut_story(self, _):
        """All machines lose power at once, right after each registration."""
        await self.admin.create_topic(NewTopic(name="a", partitions=1, replication_factor=3))
        self.instances = [self._start(number) for number in range(2)]
        for instance in 2 * self.instances:
            await self._register(instance, "a", novelty=1)
            for switch in (self.world.power_off, self.world.power_on):
                for machine in self.world.machines.values():
                    switch(machine)
        await self._compare()

    async def quota_story(self, _):
        """The instances share a quota for reads, and exceed it."""
        await self.admin.alter_client_quotas({"client-id": None}, {"consumer_byte_rate": 100})
        self.instances = [self._start(number) for number in range(2)]
        await asyncio.gather(*(self._register(each, "a", novelty=1) for each in 4 * self.instances))
        assert len(self.history.texts) == 8
        await self._compare()

    def _start(self, number):
        return Instance(self.world, f"registry-{number}", self.random)

    async def _compare(self):
        """Both instances, and one that starts now, have the same versions."""
        fresh = self._start(2)
        listings = [await self._list(each) for each in (*self.instances, fresh)]
        self.loop.kill(fresh.process)
        self.history.check_versions()
        assert listings[0] == listings[1] == listings[2] is not None, f"registry: the instances differ: {listings}"

    # Faults

    async def _pause_in_rare_write(self, victim, other):
        """Both instances decide on the same version, and the brokers forget the producer before each write."""
        await asyncio.sleep(LONG_S)
        async with self._paused(victim, self._first_pause_step, self._register(victim, "b", novelty=0)):
            await self._register(other, "b", novelty=1)
            await asyncio.sleep(LONG_S)

    async def _pause_in_write(self, victim, other):
        subject = self.random.choice(SUBJECTS)
        async with self._paused(victim, self.random.randint(1, 2), self._change(victim, subject)):
            for _ in range(self.random.randint(1, 7)):
                await self._change(other, subject)
            await asyncio.sleep(self.random.choice((0, 0, LONG_S)))

    @asynccontextmanager
    async def _paused(self, victim, step, request):
        victim.steps_until_pause, task = step, asyncio.ensure_future(request)
        await self.until(lambda: victim.process.paused or task.done())
        yield
        victim.steps_until_pause = math.inf
        self.loop.resume(victim.process)
        await task

    async def _pause(self, victim, other):
        work = await self._begin_work(victim)
        self.loop.pause(victim.process)
        for subject in 2 * SUBJECTS:
            await self._delete(other, subject)
            await self._work(other)
            await asyncio.sleep(LONG_S / 4)
        self.loop.resume(victim.process)
        await work

    async def _kill(self, victim, other):
        work = await self._begin_work(victim, other)
        self.loop.kill(victim.process)
        self.instances[0] = Instance(self.world, victim.process.machine, self.random)
        await asyncio.gather(work, self._work(self.instances[0]))

    async def _fail_over(self, *instances):
        """Kill the leader, or cut it off from all but the first instance."""

        def leader():
            return self.world.machines.get(self.image.topic("_schemas").partitions[0].leader)

        work, former, network = await self._begin_work(*instances), leader(), self.world.network
        others = [each.name for each in self.world.machines.values() if each is not former]
        links = [(former.name, each)[::way] for each in (*others, instances[1].process.machine) for way in (1, -1)]
        if self.random.random() < 0.5:
            self.world.kill(former, "broker")
        else:
            for link in links:
                network.cut(*link)
        await self.until(lambda: leader() not in (former, None))
        more_work = await self._begin_work(*instances)
        await asyncio.sleep(3)
        for link in links:
            if network.is_cut(*link):
                network.heal(*link)
        self.world.start_role(former, "broker")
        await asyncio.gather(work, more_work)

    # Requests

    async def _begin_work(self, *instances):
        work = asyncio.ensure_future(self._work(*instances))
        await asyncio.sleep(self.random.uniform(0, 0.05))
        return work

    async def _work(self, *instances):
        async def client(instance):
            for _ in range(3):
                if instance.process.alive:
                    await self.random.choice((self._change, self._read))(instance, self.random.choice(SUBJECTS))

        await asyncio.gather(*map(client, 2 * instances), *map(self._use_boxes, instances))

    async def _use_boxes(self, instance):
        """Register a file, look it up, and sometimes delete a version. Each serializer's id must have its indexes."""
        if self.random.random() < 0.5:
            self._boxes.append(Box(package=f"p{len(self._boxes)}"))
        box = self._boxes[-1]
        for route, writers in (("/versions", WRITERS[::2]), ("", SERIALIZERS)):
            writer = self.random.choice(writers)
            if not instance.process.alive:
                return
            status, response = await instance.call(
                f"POST /subjects/{BOXES}{route}{writer.query}", **box.request(writer)
            )
            if status == 200:
                self.history.note_id(response["id"], response["schema"])
                is_right = writer not in SERIALIZERS or not box.misread(writer, response["schema"])
                assert is_right, f"registry: {writer} is misread with {response}"
        if instance.process.alive and self.random.random() < 0.4:
            await self._delete(instance, BOXES)

    async def _change(self, instance, subject):
        await self.random.choice((self._register, self._register, self._delete))(instance, subject)

    async def _register(self, instance, subject, novelty=0.8):
        """`novelty` is the probability of a schema that no request has had."""
        began_s, is_new = self.loop.time(), not self._texts or self.random.random() < novelty
        if is_new:
            self._texts.append(f'{{"type":"fixed","name":"F","size":{len(self._texts) + 1}}}')
        text = self._texts[-1] if is_new else self.random.choice(self._texts)
        status, response = await instance.call(f"POST /subjects/{subject}/versions", schema=text)
        assert status in (200, 500), response
        if not is_new:
            # A schema that is registered again replaces its soft-deleted version.
            self._note_removal(subject, text, began_s, status)
        if status == 200:
            self._note(began_s, response | {"subject": subject, "schema": text})

    async def _delete(self, instance, subject):
        version = self.random.choice(("all", self.random.randint(1, 4)))
        line = f"DELETE /subjects/{subject}" + ("" if version == "all" else f"/versions/{version}")
        await instance.call(line)
        if instance.process.alive and self.random.random() < 0.6:
            began_s = self.loop.time()
            self._note_removal(subject, version, began_s, (await instance.call(f"{line}?permanent=true"))[0])

    async def _read(self, instance, subject):
        began_s, (id, text) = self.loop.time(), self.random.choice(list(self.history.texts.items()))
        status, response = await instance.call(f"GET /schemas/ids/{id}")
        if status == 200:
            self.history.note_id(id, response["schema"])
        status, response = await instance.call(f"POST /subjects/{subject}", schema=text)
        if status == 200:
            self._note(began_s, response | {"schema": text})
        await self._list(instance)

    async def _list(self, instance):
        began_s = self.loop.time()
        status, listing = await instance.call("GET /schemas?deleted=true")
        if status != 200:
            return None
        for entry in listing:
            self.history.note_id(entry["id"], entry["schema"])
            if entry["subject"] in SUBJECTS:
                self._note(began_s, entry)
        absent = {each.place for each in self.history.sightings} - {(it["subject"], it["version"]) for it in listing}
        self.history.sightings += [Sighting(began_s, self.loop.time(), place, None) for place in sorted(absent)]
        return listing

    def _note(self, began_s, entry):
        self.history.note_id(entry["id"], entry["schema"])
        sighting = Sighting(began_s, self.loop.time(), (entry["subject"], entry["version"]), entry["id"])
        self.history.sightings.append(sighting)

    def _note_removal(self, subject, name, began_s, status):
        self.history.removals.append((subject, name, began_s, math.inf if status == 500 else self.loop.time()))
