"""Generated histories end with lost disks. `salvage metadata`, or `aside` and `records`, then recover the rest.

Each committed record that is on a surviving disk comes back, or is named as missing. No aborted record returns, and no
erased one, unless only the lost disks could know of the erasure.
"""

import asyncio
import os
import re
from contextlib import suppress
from itertools import count

import pytest

from cli.failures import CommandFailed
from cli.salvage import records, sending
from cli.topic import run as topic_command
from client.admin.admin import NewTopic
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.host.disk import HostDisk
from cluster.ids import TopicPartition
from node.runtime.roles import CONTROLLER_DIRECTORY
from node.salvage import committed, recovery
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.planted import Fault
from tests.sim.simulator.disk import SimDisk
from tests.sim.simulator.tool_cluster import ToolCluster

NODES, KEYS = (1, 2, 3), (TopicPartition("t", 0), TopicPartition("t", 1))
PROPERTIES = {
    "transaction.state.log.num.partitions": "1",
    "auto.create.topics.enable": "false",
    "blumfeld.disk.reserve.bytes": "0",
}
LOG_FILE, VALUE = r"t-\d/\d+\.log", re.compile(rb"<\d{200}>")
SEEDS = range(200 if os.environ.get(LEVEL_VARIABLE) == ALL else 36)
BUGS = [
    Fault("aborted records return", committed.CommittedBatches._is_visible, "not header.is_transactional", "True"),
    Fault("erasures are ignored", records.restore_records, "erasures.add(key, offset)", "pass"),
    Fault("a loss is not named", sending._describe_losses, "in committed.unavailable", "in ()"),
]


class Lab(ToolCluster):
    def __init__(self, seed, monkeypatch):
        super().__init__(PROPERTIES, seed, monkeypatch)

    async def create(self, replicas):
        configs = {"retention.ms": "-1", "segment.bytes": self.random.choice(["1024", "1048576"])}
        await self.admin.create_topic(NewTopic(name="t", partitions=2, replication_factor=replicas, configs=configs))
        await self.admin.wait_for_topic("t")

    def state(self, key):
        return self.image.topic("t").partitions[key.partition]

    async def read(self, isolation_level):
        """Return the partition and the offset of each value."""
        consumer, found = self.client(Consumer, auto_offset_reset="earliest", isolation_level=isolation_level), []
        for key, end_offset in (await consumer.end_offsets(KEYS)).items():
            consumer.assign([key])
            async with asyncio.timeout(60):
                while await consumer.position(key) < end_offset:
                    found += await consumer.poll(100)
        await consumer.close()
        assert len({each.value for each in found}) == len(found), "salvage: a duplicate"
        return {each.value: (each.partition, each.offset) for each in found}


class History(Lab):
    def __init__(self, seed, monkeypatch):
        super().__init__(seed, monkeypatch)
        self.numbers, self.down, self.end = count(), None, self.random.choice(["kill", "stop", "power loss"])
        self.in_transactions = set()
        #: The partition and the offset of each value that is committed, or in the transaction that stays open.
        self.committed, self.undecided = {}, {}
        #: For each erased value, the brokers that must have learned of the erasure.
        self.erased = {}
        #: The batch of each value. A power loss may leave parts of it, from which nothing can be recovered.
        self.batches = {}

    async def story(self, _):
        await self.create(self.random.choice([2, 3, 3]))
        self.plain, self.transactional = self.client(Producer), self.client(Producer, transactional_id="writer")
        steps = [self.write, self.write, self.erase, self.toggle_broker, self.move]
        for step in [self.write, *self.random.choices(steps, k=self.random.randint(3, 9))]:
            await step()
        if self.random.random() < 0.3:
            await self.transactional.begin()
            self.undecided = await self.send(self.transactional)
        await asyncio.sleep(1)
        if self.random.random() < 0.5:
            await self.erase(is_last=True)
        await self.end_processes()

    async def send(self, producer):
        sent = {}
        for key in self.random.choices(KEYS, k=self.random.randint(2, 8)):
            value = b"<%0200d>" % next(self.numbers)
            sent[value] = key.partition, (await producer.send_and_wait("t", value, partition=key.partition)).offset
        return sent

    async def write(self):
        await self.transactional.begin()
        sent = await self.send(self.transactional)
        self.committed |= await self.send(self.plain)
        if self.random.random() < 0.6:
            await self.transactional.commit()
            self.committed |= sent
            self.in_transactions |= sent.keys()
        else:
            await self.transactional.abort()
        await asyncio.sleep(0.5)

    async def erase(self, *, is_last=False):
        key = self.random.choice(KEYS)
        offset = self.random.choice(
            [1 + at for number, at in self.committed.values() if number == key.partition] or [0]
        )
        state = self.state(key)
        assert not isinstance(result := (await self.admin.delete_records({key: offset}))[key], KafkaError), result
        witnesses = {state.leader} if is_last else set(state.isr) - {self.down}
        for value, (number, at) in (self.committed | self.undecided).items():
            if number == key.partition and at < offset:
                self.erased.setdefault(value, set()).update(witnesses)
        await asyncio.sleep(0 if is_last else 3)

    async def toggle_broker(self):
        """Kill a broker, or start the one that is down."""
        if self.down is None:
            machine = self.world.machines[node := self.random.choice(NODES)]
            machine.held_down.add("broker")
            self.world.kill(machine, "broker")
            self.down = node
        else:
            machine, self.down = self.world.machines[self.down], None
            machine.held_down.clear()
            self.world.start_role(machine, "broker")
        await self.settle()

    async def move(self):
        if self.down is None:
            await self.admin.alter_partition_reassignments({self.random.choice(KEYS): self.random.sample(NODES, 2)})
            await self.settle()

    async def settle(self):
        await asyncio.sleep(5)
        await self.until(lambda: all(set(it.isr) == set(it.replicas) - {self.down} for it in map(self.state, KEYS)))

    async def end_processes(self):
        for machine in self.world.machines.values():
            for path, file in machine.media["broker"].files().items():
                if re.fullmatch(LOG_FILE, path):
                    self.batches |= {
                        value: each for each in split(bytes(file.content)) for value in VALUE.findall(each)
                    }
            machine.held_down |= {"broker", "controller"}
            if self.end == "power loss":
                self.world.power_off(machine)
            for role in ("broker", "controller"):
                await self.world.stop_role(machine, role) if self.end == "stop" else self.world.kill(machine, role)

    def export(self, root, nodes):
        for node in nodes:
            for role, directory in directories_of(root, node).items():
                for path, file in self.world.machines[node].media[role].files().items():
                    (directory / path).parent.mkdir(parents=True, exist_ok=True)
                    (directory / path).write_bytes(file.content)

    def surviving(self, root):
        """Return the committed values that were not erased, and whose batch is whole in an exported log."""
        logs = b"".join(path.read_bytes() for path in root.glob("*/t-?/*.log"))
        return {value for value in self.committed.keys() - self.erased.keys() if self.batches[value] in logs}

    def check(self, restored, survivors):
        for value, place in restored.items():
            assert place == self.committed.get(value), f"salvage: {int(value[1:-1])} was not committed at {place}"
            assert self.erased.get(value, set()).isdisjoint(survivors), f"salvage: {place} was erased"


def split(log):
    while log:
        size = 12 + int.from_bytes(log[8:12])
        yield log[:size]
        log = log[size:]


def directories_of(root, node):
    return {"broker": root / str(node), "controller": root / str(node) / CONTROLLER_DIRECTORY}


def damage(random, directory):
    if files := [each for each in sorted(directory.glob("t-*/*.log")) if each.stat().st_size]:
        content = (file := random.choice(files)).read_bytes()
        file.write_bytes(random.choice([b"", content[:-9], content.replace(b"<0", b"<x", 1)]))


def is_named(output, partition, offset, is_transactional):
    """Return whether the command has reported that it left out this offset, or may have."""
    for report in re.findall(rf"^t-{partition}: .*\n(?:  .*\n)*", output, re.MULTILINE):
        spans = re.findall(r"left out: the offsets (?:from )?(\d+) (?:to (\d+)|on)", report)
        if any(int(first) <= offset <= int(last or offset) for first, last in spans):
            return True
        if (is_transactional and "outcome is lost" in report) or "records that differ" in report:
            return True
    return False


def salvage_records(seed, root, monkeypatch, capsys):
    history = History(seed, monkeypatch)
    history.run(history.story)
    random = history.random
    survivors = random.sample(NODES, random.randint(1, 3))
    history.export(root, survivors)
    expected = history.surviving(root)
    if is_damaged := random.random() < 0.5:
        damage(random, root / str(survivors[0]))
        # Only a clean stop records where a log ends, so that every later loss can be named.
        expected = expected if history.end == "stop" else history.surviving(root)
    disks = [HostDisk(str(root / str(node))) for node in survivors]
    for disk in disks:
        recovery.reset_node(disk)
    runs = [disks] if (is_at_once := random.random() < 0.5) else [[disk] for disk in disks]

    async def salvage(lab, run):
        capsys.readouterr()
        with suppress(CommandFailed):
            await records.restore_records(lab.target, run, ())
            return True, ""
        return False, capsys.readouterr().out

    async def story(lab):
        await lab.create(3)
        reports = []
        for run in runs:
            # A run that a broker's failure interrupts is repeated.
            async with lab.failure(counts=(0, 1), within_s=0.05):
                with suppress(KafkaError):
                    await salvage(lab, run)
            is_complete, report = await salvage(lab, run)
            # Only a later run can learn that an earlier one has restored erased records.
            if advice := re.findall(r"-> blumfeld topic delete-records t -p (\d) --before (\d+)", report):
                assert not is_complete, "salvage: a false success with erased records"
                assert not is_at_once, "salvage: one run has restored erased records"
                await lab.admin.delete_records({KEYS[int(number)]: int(offset) for number, offset in advice})
                is_complete, report = await salvage(lab, run)
            reports += [] if is_complete else [report]
        print(failures := "".join(reports))
        restored = await lab.read("read_uncommitted")
        history.check(restored, survivors)
        for value in expected - restored.keys():
            place = history.committed[value]
            assert is_damaged or history.end == "power loss", f"salvage: {place} is left out"
            assert is_named(failures, *place, value in history.in_transactions), f"salvage: {place} is not named"

    Lab(seed + 1000, monkeypatch).run(story)


@pytest.mark.parametrize("seed", SEEDS)
def test_records_come_back_or_are_named_after_all_metadata_was_lost(seed, tmp_path, monkeypatch, capsys):
    salvage_records(seed, tmp_path, monkeypatch, capsys)


@pytest.mark.parametrize("seed", SEEDS)
def test_the_records_of_the_last_node_come_back_after_its_metadata_was_copied(seed, tmp_path, monkeypatch):
    history = History(seed, monkeypatch)
    history.run(history.story)
    survivor, *lost = history.random.sample(NODES, 3)
    history.export(tmp_path, [survivor])
    for node in lost[: history.random.randint(1, 2)]:
        (tmp_path / str(node)).mkdir()
        recovery.copy_metadata(HostDisk(str(tmp_path / str(survivor))), HostDisk(str(tmp_path / str(node))), node)
    lab = Lab(seed + 1000, monkeypatch)
    for node, machine in lab.world.machines.items():
        for role, directory in directories_of(tmp_path, node).items():
            load(directory, SimDisk(machine.media[role]))

    async def story(_):
        await asyncio.sleep(10)
        for topic in sorted(lab.image.topic_ids):
            await topic_command.elect(lab.target, topic, (), unclean=True)
        await lab.until(lambda: all(len(it.isr) == len(it.replicas) for it in map(lab.state, KEYS)))
        restored = await lab.read("read_uncommitted")
        history.check({value: at for value, at in restored.items() if value in history.committed}, [survivor])
        files = lab.world.machines[survivor].media["broker"].files()
        rescued = b"".join(file.content for path, file in files.items() if path.startswith("deleted-records/"))
        for value in history.surviving(tmp_path):
            assert value in restored or value in rescued, f"salvage: {history.committed[value]} is missing"
        history.check(await lab.read("read_committed"), [survivor])

    lab.run(story)


def load(directory, disk):
    for path in sorted(directory.rglob("*")):
        if not (name := str(path.relative_to(directory))).startswith(CONTROLLER_DIRECTORY):
            if path.is_dir():
                disk.mkdir(name)
            else:
                disk.open(name, create=True).pwrite([path.read_bytes()], 0)


@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_a_bug_that_is_planted_in_salvage_is_found(bug, tmp_path, monkeypatch, capsys):
    with bug.planted(), pytest.raises(AssertionError, match=r"^salvage: "):
        [salvage_records(seed, tmp_path / str(seed), monkeypatch, capsys) for seed in SEEDS]
