"""Every numeric setting at both ends of its range: it is refused by name, or no node ends, spins or loses a record.

A setting may make requests fail, as max.connections=0 does. So the records are read after a restart without it.
"""

import asyncio
import logging
import os
import re
import sys
from dataclasses import replace

import pytest

from client.admin.admin import Admin, ConfigChange, ConfigResource, NewTopic, ResourceType
from client.config import client_config, consumer_config, producer_config, share_consumer_config
from client.consumer.consumer import Consumer
from client.network.client import Cluster
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.resource_keys import GROUP_KEYS
from cluster.config.values import INT_MAX, LONG_MAX, ConfigError, ConfigType
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tests.sim.run import run_story
from tests.sim.scenario import draw
from tests.sim.simulator.host import SimClock, SimRng
from tests.sim.simulator.wire import Weather
from tests.sim.simulator.world import World, _config, bootstrap

pytestmark = pytest.mark.release


KEYS = {"topic": TOPIC_KEYS, "group": GROUP_KEYS, "broker": BROKER_KEYS}
TYPE_RANGES = {
    ConfigType.INT: (-INT_MAX - 1, INT_MAX),
    ConfigType.LONG: (-LONG_MAX - 1, LONG_MAX),
    ConfigType.DOUBLE: (-sys.float_info.max, sys.float_info.max),
}
CONFIGS = {
    Admin: client_config,
    Producer: producer_config,
    Consumer: consumer_config,
    ShareConsumer: share_consumer_config,
}
WORK_S = 3
#: A timer of a millisecond on every node stays below this.
STEPS_MAX = 400_000


def ends(key):
    low, high = TYPE_RANGES[key.type]
    return [str(low if key.minimum is None else key.minimum), str(high if key.maximum is None else key.maximum)]


INTERNAL_PARTITIONS = [name for name in BROKER_KEYS if name.endswith(".num.partitions")]
#: Small and quick enough to roll, compact and delete within the workload.
BASE = {
    **dict.fromkeys(INTERNAL_PARTITIONS, "1"),
    "log.segment.bytes": "300",
    "log.cleaner.backoff.ms": "200",
    "log.cleaner.min.cleanable.ratio": "0.01",
    "log.retention.check.interval.ms": "200",
    "offsets.retention.check.interval.ms": "500",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "500",
    "group.initial.rebalance.delay.ms": "0",
    "default.replication.factor": "3",
    "blumfeld.disk.reserve.bytes": "0",
} | {
    # The brokers allow groups the whole range of their settings.
    name: ends(key)[match[1] == "max"]
    for name, key in BROKER_KEYS.items()
    if (match := re.fullmatch(r"group\.\w+\.(min|max)\..*(ms|limit|locks|replicas)", name))
}
TOPICS = {"plain": {}, "compacted": {"cleanup.policy": "compact"}, "trimmed": {"retention.bytes": "300"}}
GROUPS = ("classic", "consumer", "share")
PARTS = {"transact", *TOPICS, *GROUPS}


class Trial:
    """A cluster with `setting` on all its brokers, topics or groups."""

    def __init__(self, kind, setting):
        self.settings = {each: setting if each == kind else {} for each in KEYS}
        codecs = (name.split(".")[1] for name in setting if name.startswith("compression."))
        balances = any(name.startswith("blumfeld.balance.") for name in setting)
        enabling = {"compression.type": next(codecs, "producer"), "blumfeld.balance.enable": str(balances)}
        properties = BASE | enabling | self.settings["broker"]
        self.world = World(replace(draw(1, 1.0), weather=Weather(), sync_s=(0.001, 0.002), properties=properties))
        #: For each topic and key, the values that a reader may get: the last acknowledged one and all sent later.
        self.allowed = {topic: {} for topic in TOPICS}
        self.acknowledged = set()
        self.completed = set()
        self.errors = []
        self.read = {}

    def client(self, kind, **settings):
        settings = {name.replace("_", "."): value for name, value in settings.items()}
        settings["bootstrap.servers"] = ",".join(map(str, bootstrap()))
        rng = SimRng(self.world.random.randrange(1 << 30))
        return kind(settings, cluster=Cluster(CONFIGS[kind](settings), clock=SimClock(self.world.loop), rng=rng))

    async def attempt(self, timeout_s, **parts):
        """Run the parts in a client process, which is killed when they have ended or the time is up."""

        async def run(name, part):
            try:
                await part
                self.completed.add(name)
            except KafkaError as error:
                self.errors.append(error)

        world = self.world
        process = world.loop.new_process("client", "clients")
        tasks = [world.act(run(name, part), name, process) for name, part in parts.items()]
        await world.wait_for(
            lambda: all(task.done() for task in tasks) or world.loop.steps > STEPS_MAX, timeout_s, 0.01
        )
        assert world.loop.steps <= STEPS_MAX, "a process spins"
        world.loop.kill(process)

    async def prepare(self):
        admin = self.client(Admin)
        while len((await admin.describe_cluster()).brokers) < len(self.world.machines):
            await SimClock(self.world.loop).sleep_ms(50)
        topics = [
            NewTopic(name=name, partitions=-1, replication_factor=-1, configs=own | self.settings["topic"])
            for name, own in TOPICS.items()
        ]
        for result in (await admin.create_topics(topics)).values():
            if isinstance(result, KafkaError):
                raise result
        configs = {"share.auto.offset.reset": "earliest"} | self.settings["group"]
        for group in GROUPS:
            await admin.alter_configs(
                ConfigResource(ResourceType.GROUP, group), [ConfigChange(*each) for each in configs.items()]
            )

    async def produce(self, topic):
        producer = self.client(Producer)
        for number in range(10):
            key, value = b"%d" % (number % 2 if number < 3 else number), None if number == 2 else b"v" * (20 + number)
            self.allowed[topic].setdefault(key, {None}).add(value)
            await producer.send_and_wait(topic, value, key=key)
            self.allowed[topic][key] = {value}
            self.acknowledged.add(topic)

    async def transact(self):
        producer, allowed = (
            self.client(Producer, transactional_id="t", transaction_timeout_ms=3000),
            self.allowed["compacted"],
        )
        await producer.begin()
        await producer.send_and_wait("compacted", b"v", key=b"aborted")
        await producer.abort()
        allowed[b"committed"] = {None, b"v"}
        async with producer.transaction():
            await producer.send("compacted", b"v", key=b"committed")
        allowed[b"committed"] = {b"v"}

    async def consume(self, protocol):
        consumer = self.client(Consumer, group_id=protocol, group_protocol=protocol, auto_offset_reset="earliest")
        consumer.subscribe(["plain"])
        while not await consumer.poll(500):
            pass
        await consumer.commit()
        await consumer.close()

    async def share(self):
        consumer = self.client(ShareConsumer, group_id="share")
        consumer.subscribe("plain")
        async for record in consumer:
            if record.offset == 0 and record.delivery_count == 1:
                record.release()
            else:
                record.accept()
            if record.delivery_count > 1:
                break
        await consumer.close()

    async def read_back(self, topic):
        partition, consumer = (
            TopicPartition(topic, 0),
            self.client(Consumer, isolation_level="read_committed", auto_offset_reset="earliest"),
        )
        end = (await self.client(Consumer, isolation_level="read_uncommitted").end_offsets([partition]))[partition]
        consumer.assign([partition])
        records = []
        while await consumer.position(partition) < end:
            records += await consumer.poll(50)
        self.read[topic] = records

    def restart_without_broker_setting(self):
        world = self.world
        for machine in world.machines.values():
            machine.config = _config(machine.node, BASE)
            for role in ("broker", "controller"):
                world.kill(machine, role)
        self.start_nodes()

    def start_nodes(self):
        self.world.start()
        # The simulation's checks after each step know only its own workloads.
        for process in self.world.processes():
            process.on_step = None

    async def story(self):
        self.start_nodes()
        await self.attempt(WORK_S, prepare=self.prepare())
        if "prepare" not in self.completed:
            return
        writers = {topic: self.produce(topic) for topic in TOPICS}
        readers = {"classic": self.consume("classic"), "consumer": self.consume("consumer"), "share": self.share()}
        await self.attempt(WORK_S, transact=self.transact(), maintain=asyncio.sleep(1), **writers, **readers)
        if self.settings["broker"]:
            self.restart_without_broker_setting()
        await self.attempt(30, **{f"read {topic}": self.read_back(topic) for topic in sorted(self.acknowledged)})

    def run(self):
        run_story(self.world, self.story())
        assert self.read.keys() == self.acknowledged, self.errors
        for topic in self.acknowledged - {"trimmed"}:
            found = {record.key: record.value for record in self.read[topic]}
            for key in {*found, *self.allowed[topic]}:
                assert found.get(key) in self.allowed[topic].get(key, {None}), (topic, key)


def test_the_workload_reaches_transactions_groups_compaction_and_retention():
    trial = Trial("broker", {"num.partitions": "1"})
    trial.run()
    assert trial.completed >= PARTS, trial.errors
    assert [record.value for record in trial.read["compacted"] if record.key == b"0"] == [None]
    assert trial.read["trimmed"][0].offset > 0


CASES = [
    (kind, name, value)
    for kind, keys in KEYS.items()
    for name, key in keys.items()
    # Each node has its own id, and 10,000 partitions take too long.
    if key.type in TYPE_RANGES and not key.inert and name not in ("node.id", *INTERNAL_PARTITIONS)
    for value in ends(key)
    if value != BASE.get(name, key.default)
]


#: Each case takes a second. Anyone who may create a topic can use the settings of topics, so those always run.
SAMPLE = [case for case in CASES if case[0] == "topic"] + [case for case in CASES if case[0] != "topic"][::20]
#: It is their purpose to make clients wait or try again.
DELAYING = re.compile(r"max\.connection.*|.*\.delay\.ms|.*\.(commit|write)\.timeout\.ms")


@pytest.mark.parametrize(("kind", "name", "value"), CASES if os.environ.get("BLUMFELD_ALL_SETTINGS") else SAMPLE)
def test_a_setting_at_the_end_of_its_range_is_refused_by_name_or_does_no_harm(kind, name, value, caplog):
    logging.disable(logging.WARNING)
    try:
        trial = Trial(kind, {name: value})
    except ConfigError as error:
        refusals = [error]
    else:
        trial.run()
        assert trial.completed >= PARTS or trial.errors or DELAYING.fullmatch(name), "clients wait without an error"
        refusals = [error for error in trial.errors if error.code is ErrorCode.INVALID_CONFIG]
    assert all(name in str(refusal) for refusal in refusals), refusals
    assert not any(record.exc_info for record in caplog.records), caplog.text


@pytest.mark.parametrize("name", INTERNAL_PARTITIONS)
def test_more_partitions_than_an_internal_topic_can_have_are_refused(name):
    with pytest.raises(ConfigError, match=f"{name}.*at most 10000"):
        Trial("broker", {name: "10001"})
