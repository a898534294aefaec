"""While brokers are killed or paused, a search is complete or fails, and repeated replays send each record once."""

import asyncio
import json
import os
from contextlib import suppress

import pytest

from cli.failures import CommandFailed
from cli.records import run_replay
from client.admin.admin import NewTopic
from client.producer.producer import Producer
from cluster.errors import KafkaError
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.planted import Fault
from tests.sim.simulator.tool_cluster import ToolCluster
from tools.console.app import ROUTES
from tools.console.session import Session
from tools.http.arguments import Arguments
from tools.registry_target import RegistryTarget
from tools.replay.replay import Choice
from tools.search.scan import Scan
from tools.search.selection import Selection

PROPERTIES = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "min.insync.replicas": "2",
}
#: About how often the event loop runs the process of a replay without failures.
REPLAY_STEPS = 400


class Records(ToolCluster):
    def __init__(self, seed, monkeypatch):
        super().__init__(PROPERTIES, seed, monkeypatch)
        #: The committed values that match the search.
        self.wanted = []

    async def story(self, _):
        for name in ("source", "copy"):
            await self.admin.create_topic(NewTopic(name=name, partitions=2, replication_factor=3))
        self.registry = RegistryTarget(target=self.target)
        self.session = Session(self.registry)
        async with self.session.running():
            for number in range(3):
                await self.write(number)
                async with self.failure((1, 1, 2), within_s=0.03):
                    assert await self.search("source") in (None, sorted(self.wanted)), "search: the result is wrong"
                async with self.failure((0, 1, 1, 2), within_s=0.3):
                    has_succeeded = await self.replay(is_killed=self.random.random() < 0.4)
                await self.check_copy(has_succeeded)
            assert await self.replay(is_killed=False), "replay: it fails without a failure"
            await self.check_copy(True)

    async def write(self, number):
        async with self.client(Producer, transactional_id="writer", linger_ms=0) as producer:
            for transaction in range(3):
                values = [f"{self.random.choice(('hit', 'miss'))}-{number}-{transaction}-{each}" for each in range(6)]
                await producer.begin()
                for value in values:
                    await producer.send("source", value, partition=self.random.randrange(2))
                await producer.flush()
                if self.random.random() < 0.3:
                    await producer.abort()
                else:
                    await producer.commit()
                    self.wanted += [each for each in values if "hit" in each]
        await asyncio.sleep(1)

    async def search(self, topic):
        """Return the values that the console exports, or None if it reports an error."""
        arguments = {"topic": topic, "format": "jsonl", "text": "hit"}
        with suppress(KafkaError):
            steps = [await ROUTES["POST", "records/export-all"](self.session, Arguments(arguments))]
            while not steps[-1]["is_done"]:
                steps.append(await ROUTES["POST", "scan/advance"](self.session, Arguments({"scan": steps[-1]["scan"]})))
            return sorted(json.loads(line)["value"] for each in steps for line in each["text"].splitlines())

    async def replay(self, *, is_killed):
        """Return whether the command reports success."""

        async def command():
            choice = Choice(topic="source", to="copy", wanted=Selection(texts=[b"hit"]))
            with suppress(CommandFailed, KafkaError):
                await run_replay.replay(self.registry, choice, None, sends=True)
                return True

        def count_step():
            if not next(steps_left, 0):
                due.set()

        process, due = self.loop.new_process("replay", "replay"), asyncio.Event()
        steps_left = iter(range(self.random.randrange(REPLAY_STEPS), 0, -1))
        process.on_step = count_step if is_killed else None
        task = self.world.act(command(), "replay", process)
        task.add_done_callback(lambda _: due.set())
        await due.wait()
        if task.done():
            return task.result()
        self.loop.kill(process)
        return False

    async def check_copy(self, has_succeeded):
        copied = await self.search("copy")
        assert len(set(copied)) == len(copied), "replay: a record was sent twice"
        assert set(copied) <= set(self.wanted), "replay: an unwanted record was sent"
        assert not has_succeeded or copied == sorted(self.wanted), "replay: a record is missing after a success"


def run(seed, monkeypatch):
    records = Records(seed, monkeypatch)
    records.run(records.story)


@pytest.mark.parametrize("seed", range(40 if os.environ.get(LEVEL_VARIABLE) == ALL else 8))
def test_a_search_is_complete_and_a_replay_sends_each_record_once(seed, monkeypatch):
    run(seed, monkeypatch)


@pytest.mark.release
def test_a_search_that_ends_at_an_empty_poll_is_found(monkeypatch):
    bug = Fault("early end", Scan.poll, "if self.cursor[partition] ==", "if not records or self.cursor[partition] ==")
    with bug.planted(), pytest.raises(AssertionError, match=r"^(search|replay): "):
        [run(seed, monkeypatch) for seed in range(8)]
