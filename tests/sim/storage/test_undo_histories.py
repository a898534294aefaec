"""Generated histories end in a wrong deletion, and `salvage undo` runs on the files of one broker or of all.

If undo succeeds, the new topic has what a read_committed consumer saw. No undo costs a set-aside segment. Undo does
succeed with the files of all brokers, unless the history has destroyed records or left no space.
"""

import asyncio
import os
import random
from functools import partial
from itertools import count, product
from types import SimpleNamespace

import pytest

from broker.maintenance.erasure_exchange import ErasureExchange
from cli.failures import CommandFailed
from cli.salvage import undo
from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.ids import TopicPartition
from tests.sim.tiering.tiered_cluster import TieredCluster, values
from tools.copying.calls import BackupAdmin

NODES, PARTITIONS = (1, 2, 3), (0, 1)
MISTAKES = ("retention", "deletion", "deletion of a compacted topic", "deletion of a tiered topic")
TROUBLES = ("none", "a broker is down", "a broker is back", "a low limit", "small disks", "damaged files")
#: A short file ends after its first batch.
HISTORIES = [*product(MISTAKES, TROUBLES), *product(MISTAKES, ["short files"])]
IS_WHOLE = os.environ.get("BLUMFELD_TEST_LEVEL") == "all"
NUMBERS = range(3 * len(HISTORIES)) if IS_WHOLE else (0, 2, 9, 10, 11, 13, 18, 82)
COMPACTED = {"cleanup_policy": "compact", "delete_retention_ms": 500, "min_cleanable_dirty_ratio": 0.01}


class History:
    def __init__(self, lab, number, root):
        self.lab, self.root, self.random, self.values = lab, root, random.Random(number), count()
        self.mistake, self.trouble = HISTORIES[number % len(HISTORIES)]
        self.is_compacted, self.is_tiered = "compacted" in self.mistake, "tiered" in self.mistake
        self.victim = self.random.choice(NODES)

    async def write(self, rounds):
        """Write plain records, and committed and aborted transactions. Most keys are soon written for the last time."""
        plain, transactional = self.lab.client(Producer), self.lab.client(Producer, transactional_id="writer")
        for _ in range(rounds):
            await transactional.begin()
            for producer in self.random.choices([plain, transactional], k=6):
                number = next(self.values)
                key = number // 8 + self.random.randrange(4)
                value = None if self.random.random() < 0.3 else b"%0200d" % number
                await producer.send_and_wait("t", value, key=b"%d" % key, partition=key % 2)
            await (transactional.commit() if self.random.random() < 0.7 else transactional.abort())
            await asyncio.sleep(0.3 if self.is_compacted else 0.02)
        await asyncio.gather(plain.close(), transactional.close())

    async def read(self, topic):
        consumer = self.lab.client(Consumer, auto_offset_reset="earliest", isolation_level="read_committed")
        records = []
        for key, end_offset in (await consumer.end_offsets([TopicPartition(topic, n) for n in PARTITIONS])).items():
            consumer.assign([key])
            while await consumer.position(key) < end_offset:
                records += await consumer.poll(100)
        await consumer.close()
        return sorted((each.partition, each.offset, each.key, each.value) for each in records)

    def meaning(self, records):
        if not self.is_compacted:
            return records
        return {key: value for key, value in {key: value for _, _, key, value in records}.items() if value}

    async def happen(self):
        """Return the deleted records."""
        lab, is_down = self.lab, self.trouble.startswith("a broker")
        is_rolled = self.is_compacted or self.is_tiered or self.trouble == "a low limit" or self.random.random() < 0.5
        await lab.create(
            partitions=len(PARTITIONS),
            replicas=self.random.choice([2, 3, 3] if is_down or self.trouble.endswith("files") else [1, 2, 3, 3]),
            remote_storage_enable=self.is_tiered,
            local_retention_ms=1000 if self.is_tiered else -2,
            min_insync_replicas=1,
            segment_bytes=1024 if is_rolled else 2**20,
            **(COMPACTED if self.is_compacted else {}),
        )
        await self.write(self.random.randint(3, 6))
        if self.is_tiered:
            await lab.evicted()
        elif not self.is_compacted and self.random.random() < 0.3:
            await lab.delete_before(1)
            # The response does not wait for the followers.
            await asyncio.sleep(0.2)
        if is_down:
            await lab.stop(self.victim)
        await self.write(self.random.randint(6, 10))
        seen = await self.read("t")
        if self.mistake == "retention":
            seen = await self.expire(seen)
        else:
            await lab.admin.delete_topics(["t"])
        if self.trouble == "a broker is back" or (is_down and self.is_compacted):
            lab.start(self.victim)
        if self.trouble == "a low limit":
            limit = ConfigChange("blumfeld.deleted.segments.bytes", str(self.random.randint(1500, 6000)))
            await lab.admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [limit])
        await asyncio.sleep(3)
        return seen

    async def expire(self, seen):
        """Let retention remove records while a producer goes on."""
        lab, producer = self.lab, self.lab.client(Producer)
        await lab.alter(retention_ms=7)
        for step in range(20):
            for partition in PARTITIONS:
                sent = await producer.send_and_wait("t", b"later", key=b"k", partition=partition)
                seen.append((partition, sent.offset, b"k", b"later"))
            await (lab.alter(retention_ms=-1) if step == 15 else asyncio.sleep(0.05))
        await producer.close()
        return sorted(set(seen) - set(await self.read("t")))

    def medium(self, node):
        return self.lab.world.machines[node].media["broker"]

    def set_aside(self):
        return {(node, path) for node in NODES for path in self.medium(node).files() if path.endswith(".segment")}

    def export(self):
        """Write the simulated files where the command can read them."""
        for node in NODES:
            for path, file in self.medium(node).files().items():
                content = bytes(file.content)
                if self.trouble == "damaged files" and node == self.victim and path.endswith(".segment"):
                    cut = self.random.choice([b"", content[:-9]])
                    content = self.random.choice([content, None, cut, content.replace(b"0000", b"1111", 1)])
                elif self.trouble == "short files" and node == self.victim and path.endswith(".segment"):
                    content = content[: 12 + int.from_bytes(content[8:12])]
                if content is not None and not path.startswith("__"):
                    (target := self.root / str(node) / path).parent.mkdir(parents=True, exist_ok=True)
                    target.write_bytes(content)

    def shrink_disks(self):
        """Leave a few bytes above the 15 % at which the brokers remove set-aside segments."""
        for node in NODES:
            disk, medium = self.lab.world.machines[node].running["broker"].disk, self.medium(node)
            capacity = medium.used_bytes() + 150_000_000 + self.random.choice([3000, 80_000])
            disk.size_bytes = lambda: 10**9
            disk.free_bytes = lambda capacity=capacity, medium=medium: capacity - medium.used_bytes()

    async def check(self):
        deleted = await self.happen()
        self.export()
        if self.trouble == "small disks":
            self.shrink_disks()
        set_aside, succeeded = self.set_aside(), []
        # The runs on single brokers add to one topic, as on separate machines.
        for nodes, name in [(NODES, "all"), *(((node,), "each") for node in self.random.sample(NODES, 3))]:
            directories = [self.root / str(node) for node in nodes]
            try:
                await undo.restore_deleted(SimpleNamespace(config=dict, timeout_ms=5000), directories, "t", "", name)
            except CommandFailed as failure:
                print(nodes, failure)
            else:
                assert self.meaning(await self.read(name)) == self.meaning(deleted), f"a false success on {nodes}"
                succeeded.append(nodes)
        await asyncio.sleep(2)
        assert self.set_aside() >= set_aside, "undo has cost segments"
        if not self.is_tiered and self.trouble not in ("a low limit", "small disks"):
            assert NODES in succeeded, "a false failure"
            if self.trouble == "none":
                assert self.meaning(await self.read("each")) == self.meaning(deleted), "the runs do not add up"


@pytest.mark.parametrize("number", NUMBERS)
def test_undo_succeeds_only_with_what_a_consumer_saw_and_costs_no_segment(tmp_path, monkeypatch, number):
    lab = TieredCluster({"log.cleaner.backoff.ms": "300"}, seed=number + 1)
    monkeypatch.setattr(undo, "BackupAdmin", lambda _: lab.client(BackupAdmin))
    lab.run(lambda _: History(lab, number, tmp_path).check())


def erase_and_kill_the_leader(tmp_path, monkeypatch, delay_s, check):
    """Call `check` with the lab, the command, the live brokers' directories and the dead leader's."""
    lab = TieredCluster()
    monkeypatch.setattr(undo, "BackupAdmin", lambda _: lab.client(BackupAdmin))
    monkeypatch.setattr(ErasureExchange, "read_others", lambda _: asyncio.Event().wait())

    async def story(_):
        await lab.create(remote_storage_enable=False, min_insync_replicas=1, segment_bytes=2**20)
        await lab.write(range(10))
        await lab.delete_before(5)
        if delay_s:
            await asyncio.sleep(delay_s)
        lab.kill(leader := lab.state().leader)
        await lab.until(lambda: lab.state().leader not in (leader, -1))
        await lab.admin.delete_topics(["t"])
        await asyncio.sleep(3)
        History(lab, 0, tmp_path).export()
        restore = partial(undo.restore_deleted, SimpleNamespace(config=dict, timeout_ms=5000))
        await check(lab, restore, [tmp_path / str(node) for node in NODES if node != leader], tmp_path / str(leader))

    lab.run(story)


def test_undo_restores_no_record_that_was_erased_just_before_its_leader_died(tmp_path, monkeypatch, capsys):
    async def check(lab, restore, live, dead):
        with pytest.raises(CommandFailed, match="--skip-down-brokers") as refusal:
            await restore(live, "t", "", "new")
        assert (refusal.value.exit_code, lab.image.topic("new")) == (13, None)

        await restore([*live, dead], "t", "", "new")
        assert await lab.read(TopicPartition("new", 0)) == values(range(5, 10))

        await restore(live, "t", "", "risky", skip_down_brokers=True)
        assert "may be restored -> repeat such an erasure" in capsys.readouterr().out
        assert await lab.read(TopicPartition("risky", 0)) == values(range(10))

    erase_and_kill_the_leader(tmp_path, monkeypatch, 0.5, check)


def test_a_broker_that_returns_after_the_erasures_were_read_still_counts_as_down(tmp_path, monkeypatch):
    async def check(lab, restore, live, dead):
        async def plan_slowly(*arguments, run_steps=undo.run_steps):
            await run_steps(*arguments)
            lab.start(int(dead.name))
            await asyncio.sleep(10)
            assert not (await lab.admin.describe_cluster()).fenced

        monkeypatch.setattr(undo, "run_steps", plan_slowly)
        with pytest.raises(CommandFailed, match="--skip-down-brokers"):
            await restore(live, "t", "", "new")

    erase_and_kill_the_leader(tmp_path, monkeypatch, 0.5, check)


def test_an_erasure_is_stored_before_it_is_acknowledged(tmp_path, monkeypatch):
    async def check(lab, restore, live, dead):
        await restore([*live, dead], "t", "", "new")
        assert await lab.read(TopicPartition("new", 0)) == values(range(5, 10))

    erase_and_kill_the_leader(tmp_path, monkeypatch, 0, check)
