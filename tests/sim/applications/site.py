"""The simulated cluster of one application, its faults, and the choices of its seed.

The subject is the client. So most clusters have one node, and nothing observes the brokers, which makes a seed cheap.
"""

import asyncio
import sys
from dataclasses import replace
from random import Random

from client import Admin, Consumer, NewTopic, Producer, ShareConsumer
from client.config import client_config, consumer_config, producer_config, share_consumer_config
from client.network.client import Cluster
from cluster.ids import TopicPartition
from tests.sim.applications.cancellation import Cancellation, cancel_during
from tests.sim.applications.delegation import WAYS
from tests.sim.checks.invariants import Observer
from tests.sim.run import run_story
from tests.sim.scenario import draw
from tests.sim.simulator.host import SimClock, SimRng
from tests.sim.simulator.loop import PROCESS
from tests.sim.simulator.wire import Weather
from tests.sim.simulator.world import CLIENT_PORT, CONTROLLER_PORT, World

STORM_S = 4
#: The faults are much shorter, and the client's default timeouts longer.
CALL_S_MAX = 50
NETWORK = {"request_timeout_ms": (700, 3000), "metadata_max_age_ms": (700, 9000), "retry_backoff_ms": (30, 100)}
WRITING = NETWORK | {
    "batch_size": (0, 200, 1000, 16384),
    "max_request_size": (400, 400, 1500, 2**20),
    "buffer_memory": (600, 5000, 2**25),
    "linger_ms": (0, 5, 100),
    "delivery_timeout_ms": (3200, 120_000),
    "max_block_ms": (300, 60_000),
    "max_in_flight_requests_per_connection": (1, 5),
    "compression_type": ("none", "gzip"),
}
READING = NETWORK | {
    "max_poll_records": (1, 7, 500),
    "fetch_max_bytes": (1, 500, 2**25),
    "max_partition_fetch_bytes": (1, 300, 2**20),
    "auto_commit_interval_ms": (100, 5000),
    "max_poll_interval_ms": (1500, 10_000),
}
GROUP = {
    "group_id": ("workers",),
    "group_protocol": ("classic", "consumer"),
    "partition_assignment_strategy": ("range", "cooperative-sticky"),
    "session_timeout_ms": (6000,),
    "heartbeat_interval_ms": (400,),
    "auto_offset_reset": ("earliest",),
}
_PROPERTIES = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "group.share.record.lock.duration.ms": "2000",
    "group.share.min.record.lock.duration.ms": "2000",
    "group.share.delivery.count.limit": "10",
    **{
        f"group.{kind}.{bound}{name}": value
        for kind in ("consumer", "share")
        for bound in ("", "min.")
        for name, value in (("heartbeat.interval.ms", "400"), ("session.timeout.ms", "6000"))
    },
}
_CONFIGS = {
    Admin: client_config,
    Producer: producer_config,
    Consumer: consumer_config,
    ShareConsumer: share_consumer_config,
}


class WorkFailed(Exception):
    """The application's own work has failed."""


class _NoObserver(Observer):
    def _ignore(self, *_arguments, **_keywords):
        pass

    on_command = on_applied = on_broker_step = on_controller_step = on_broker_death = _ignore


class Site:
    def __init__(self, seed, properties=()):
        self.rng = Random(seed)
        scenario = replace(
            draw(0, 1.0),
            seed=seed,
            weather=Weather(),
            sync_s=(0.001, 0.002),
            raft_heartbeat_ms=300,
            snapshot_entries=10_000,
            properties=_PROPERTIES | dict(properties),
        )
        self.world = World(scenario)
        self.world.observer = _NoObserver()
        self.loop = self.world.loop
        self.is_storm = True
        self._process = self.loop.new_process("application", "application")
        self._spared = set()
        if self.rng.random() < 0.5 and sys.version_info >= (3, 12):
            self._start_tasks_eagerly()

    def _start_tasks_eagerly(self):
        """Give the application, and not the nodes, the effect of `asyncio.eager_task_factory`."""
        create = self.loop.get_task_factory()
        self.loop.set_task_factory(
            lambda loop, work, **options: create(
                loop, work, **options | {"eager_start": PROCESS.get() is self._process}
            )
        )

    def run(self, application):
        async def main():
            task = self.world.act(application(self), "model", self.loop.new_process("model", "model"))
            assert (await asyncio.wait([task], timeout=300))[0], "the application does not end"
            task.result()

        run_story(self.world, main())

    # Choices.

    def draw(self, choices):
        return {name: self.rng.choice(values) for name, values in choices.items()}

    def chance(self, probability):
        """Nothing goes wrong after the storm, so that the application can finish."""
        return self.is_storm and self.rng.random() < probability

    # The cluster.

    def start_cluster(self, nodes=None):
        if (nodes or (3 if self.rng.random() < 0.1 else 1)) == 3:
            self.world.start()
        else:
            self.world.machines.clear()
            self.start_single(1, {})
        self.bootstrap = ",".join(f"{each.name}:{CLIENT_PORT}" for each in self.world.machines.values())

    def start_single(self, number, properties):
        """Start a cluster of one node with empty disks, in place of what runs on that machine."""
        world = self.world
        if old := world.machines.get(number):
            old.held_down.update(roles := ("broker", "controller"))
            for role in roles:
                world.kill(old, role)
        alone = {"node.id": "1", "controller.quorum.voters": f"1@node-{number}:{CONTROLLER_PORT}"}
        world.scenario = replace(world.scenario, properties=_PROPERTIES | alone | properties)
        world.machines[number] = replace(world._machine(number), node=1)
        world.start()

    def client(self, kind, *, creates_topics=False, arguments=(), **settings):
        settings = {"bootstrap.servers": self.bootstrap} | {
            name.replace("_", "."): each for name, each in settings.items()
        }
        rng = SimRng(self.rng.getrandbits(30))
        return kind(
            settings,
            cluster=Cluster(_CONFIGS[kind](settings), auto_create=creates_topics, clock=SimClock(self.loop), rng=rng),
            **dict(arguments),
        )

    async def create(self, name, count, **options):
        async with self.client(Admin) as admin:
            while len((await admin.describe_cluster()).brokers) <= self.bootstrap.count(","):  # noqa: ASYNC110
                await asyncio.sleep(0.1)
            await admin.create_topic(NewTopic(name=name, partitions=count, **options))
            await admin.wait_for_topic(name)
        return [TopicPartition(name, number) for number in range(count)]

    async def delete(self, name):
        async with self.client(Admin) as admin:
            await admin.delete_topics([name])

    async def stored(self, partitions):
        """Return the committed records, once the transactions that are open now have ended."""
        async with self.client(Consumer, isolation_level="read_uncommitted") as other:
            ends = await other.end_offsets(partitions)
        async with self.client(Consumer, auto_offset_reset="earliest", isolation_level="read_committed") as reader:
            reader.assign(partitions)
            records = []
            while any([await reader.position(each) < end for each, end in ends.items()]):
                records += await reader.poll(200)
        return sorted(records, key=lambda record: record[:3])

    # The application and its faults.

    def start(self, work):
        """Start a task of the application. It must not raise, and `cancel_all` spares it."""
        return self.spare(self.world.act(work, "application", self._process))

    def spare(self, task):
        self._spared.add(task)
        return task

    async def delegate(self, function, way=None):
        """Await an async function of the application in one of the `WAYS`."""
        way = way or self.rng.choice(WAYS)
        return await way(function, lambda each: self.spare(asyncio.create_task(each())))

    async def call(self, work, probability=0.15):
        """Await a call of the client. Raises Cut if it was cancelled, which happens with this probability."""
        began_s = self.loop.time()
        if self.chance(probability):
            work = cancel_during(work, self.rng.randint(1, 14), self.rng.choice(list(Cancellation)))
        try:
            return await work
        finally:
            if self.loop.time() - began_s > CALL_S_MAX:
                self.world.fail("a call has waited without a reason")

    def cancel_all(self):
        """Do what the end of `asyncio.run` does, also in its arbitrary order."""
        tasks = [task for task in self._process.tasks if task not in self._spared and not task.done()]
        for task in self.rng.sample(tasks, len(tasks)):
            task.cancel()

    async def storm(self, faults=("kill", "cut", "cancel", "cancel")):
        rng, world = self.rng, self.world
        faults, end_s = rng.sample([*faults, "none"], 2), self.loop.time() + STORM_S
        while self.loop.time() < end_s:
            await asyncio.sleep(rng.uniform(0.05, 1.2))
            machine, fault = rng.choice(list(world.machines.values())), rng.choice(faults)
            if fault == "kill":
                world.kill(machine, "broker")
                await asyncio.sleep(2)
            elif fault == "cut":
                world.network.cut(*(link := rng.sample([machine.name, "application"], 2)))
                if "cancel" in faults:
                    await asyncio.sleep(0.3)
                    self.cancel_all()
                await asyncio.sleep(rng.choice((0.2, 1, 2, 6)))
                world.network.heal(*link)
            elif fault == "cancel":
                # Steps take no time, so this is how a cancellation falls between two of them.
                for _ in range(rng.randint(1, 40)):
                    await self.next_step()
                self.cancel_all()
        self.is_storm = False

    async def next_step(self):
        """Return just after the application's process has run a step, or after 10 ms."""
        stepped = asyncio.Event()
        self._process.on_step = stepped.set
        timer = self.loop.call_later(0.01, stepped.set)
        await stepped.wait()
        timer.cancel()

    async def until(self, condition, claim):
        assert await self.world.wait_for(condition, 60, 0.2), claim
