"""Each cell of the console's lists equals its detail page, the command's JSON and the truth, or is marked incomplete.

Each round changes topics and groups, injects a failure, and then reads all figures while nothing is written.
"""

import asyncio
import json
import os
from contextlib import suppress

import pytest

from cli.failures import CommandFailed
from cli.group import run as group_command
from cli.topic import run as topic_command
from client.admin.admin import NewTopic
from client.consumer.consumer import Consumer
from client.offsets import OffsetAndMetadata
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.planted import Fault
from tests.sim.simulator.tool_cluster import ToolCluster
from tools.console import groups
from tools.console.app import ROUTES
from tools.console.session import Session
from tools.http.arguments import Arguments
from tools.registry_target import RegistryTarget
from tools.reports import group_lags

PROPERTIES = {
    "offsets.topic.num.partitions": "2",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "auto.create.topics.enable": "false",
}
TOPICS, GROUPS, QUEUE, LIVE = ("a", "b", "c"), ("g1", "g2", "g3", "g4"), "queue", "live"
BUGS = [
    Fault("partitions without an offset are ignored", group_lags._lag, "key not in partitions", "False"),
    Fault("a topic's tab has other topics' lag", group_lags._with_ends, "lags if topic is None", "lags if True"),
    Fault("a lower bound is ranked as the lag", groups._row, "lag.possible_total", "lag.total"),
    Fault("the limit comes before the filter", groups.list_groups, "admin, listed,", "admin, listed[:_LISTED_MAX],"),
]


class Figures(ToolCluster):
    def __init__(self, seed, monkeypatch, capsys):
        super().__init__(PROPERTIES, seed, monkeypatch)
        monkeypatch.setattr(groups, "_LISTED_MAX", 3)
        self.capsys, self.exact_cells = capsys, 0
        #: The truth: the end offsets of all partitions, and each group's offsets.
        self.ends, self.offsets, self.subscriptions = {}, {}, {}

    async def story(self, _):
        self.session = Session(RegistryTarget(target=self.target))
        async with self.session.running():
            for _ in range(3):
                for _ in range(6):
                    await self.change()
                member = await self.join() if self.random.random() < 0.5 else None
                async with self.failure():
                    await self.compare()
                if member:
                    await member.close()
                    self.subscriptions.clear()

    def keys(self, topic):
        return [key for key in self.ends if key.topic == topic]

    async def change(self):
        topic, draw = self.random.choice(TOPICS), self.random.random()
        if not (keys := self.keys(topic)):
            partitions, replicas = self.random.randint(1, 3), self.random.choice((1, 3))
            await self.admin.create_topic(NewTopic(name=topic, partitions=partitions, replication_factor=replicas))
            self.ends |= {TopicPartition(topic, number): 0 for number in range(partitions)}
        elif draw < 0.1 and not any(key in self.offsets.get(QUEUE, ()) for key in keys):
            await self.admin.delete_topics([topic])
            for offsets in (self.ends, *self.offsets.values()):
                for key in keys:
                    offsets.pop(key, None)
            await asyncio.sleep(1)
            return
        elif draw < 0.25:
            await self.admin.create_partitions(topic, len(keys) + 1)
            self.ends[TopicPartition(topic, len(keys))] = 0
        await asyncio.sleep(0.5)
        keys = self.keys(topic)
        async with self.client(Producer, linger_ms=0) as producer:
            for key in self.random.choices(keys, k=4):
                self.ends[key] = (await (await producer.send(topic, b"x", partition=key.partition))).offset + 1
        name, some = self.random.choice((*GROUPS, QUEUE)), self.random.sample(keys, self.random.randint(1, len(keys)))
        offsets = {key: self.random.randint(0, self.ends[key]) for key in self.random.choice((keys, some))}
        if name == QUEUE:
            errors = await self.admin.alter_share_group_offsets(name, offsets)
        else:
            errors = await self.admin.alter_group_offsets(name, {k: OffsetAndMetadata(n) for k, n in offsets.items()})
        assert not any(errors.values()), errors
        self.offsets.setdefault(name, {}).update(offsets)

    async def join(self):
        """Start a member that never commits."""
        if not (topics := sorted({key.topic for key in self.ends})):
            return None
        member = self.client(Consumer, group_id=LIVE, enable_auto_commit=False, session_timeout_ms=600_000)
        member.subscribe([topic := self.random.choice(topics)])
        while not member.assignment:
            await member.poll(200)
        self.subscriptions[LIVE] = {topic}
        return member

    def topics_of(self, name):
        return {key.topic for key in self.offsets.get(name, ())} | self.subscriptions.get(name, set())

    def waiting(self, name, topic):
        """All records of a partition without an offset may be waiting."""
        keys = [key for key in self.ends if key.topic in self.topics_of(name) and topic in (None, key.topic)]
        return sum(self.ends[key] - self.offsets.get(name, {}).get(key, 0) for key in keys)

    def check_lag(self, name, lag, is_partial, topic=None):
        waiting = self.waiting(name, topic)
        assert (lag or 0) <= waiting if is_partial else (lag or 0) == waiting, f"console: {name} in {topic}: {lag}"
        self.exact_cells += not is_partial

    async def get(self, path, **arguments):
        """Return None for an error, which the page shows instead of figures."""
        with suppress(KafkaError):
            return await ROUTES["GET", path](self.session, Arguments(arguments))

    async def command(self, run, name):
        self.capsys.readouterr()
        with suppress(KafkaError, CommandFailed):
            await run(self.target, [name], "json")
            return json.loads(self.capsys.readouterr().out)[0]

    async def compare(self):
        for topic in (None, *sorted({key.topic for key in self.ends})):
            if listed := await self.get("groups", topic=topic or "", sort="Lag", descending="true"):
                await self.compare_groups(listed, topic)
        await self.get("status")
        self.session.monitor.hurry()
        await asyncio.sleep(3)
        for row in (await self.get("topics") or {"topics": ()})["topics"]:
            if not row["internal"]:
                await self.compare_topic(row)

    async def compare_groups(self, listed, topic):
        readers = {name for name in (*GROUPS, QUEUE, LIVE) if topic in self.topics_of(name)}
        is_whole = not listed["warning"] and not listed["unread"]
        if topic and is_whole:
            assert listed["total"] == len(readers), f"console: the groups of {topic} are {readers}"
        for name in {key.topic for key in self.ends} if is_whole and not topic else ():
            total = sum(name in self.topics_of(each) for each in (*GROUPS, QUEUE, LIVE))
            assert listed["by_topic"].get(name, {"total": 0})["total"] == total, f"console: the groups of {name}"
        if self.is_healthy:
            rows = list(listed["groups"])
            for page in range(1, -(-listed["total"] // listed["page_size"])):
                rows += (await self.get("groups", topic=topic or "", sort="Lag", descending="true", page=page))[
                    "groups"
                ]
            shown = [self.waiting(row["group_id"], topic) for row in rows]
            largest = sorted((self.waiting(name, topic) for name in (*GROUPS, QUEUE, LIVE)), reverse=True)
            assert sorted(shown, reverse=True) == largest[: len(shown)], f"console: the lagging groups in {topic}"
            assert listed["lag_max"] == largest[0], f"console: the largest lag in {topic}"
            # A group without members counts with its lower bound.
            ranks = [
                ((it["lag"] or 0) if it["state"] == "Empty" else most, most)
                for it, most in zip(rows, shown, strict=True)
            ]
            assert ranks == sorted(ranks, reverse=True), f"console: the order in {topic}: {rows}"
        for row in listed["groups"]:
            name = row["group_id"]
            bounds = {self.waiting(name, topic)} | (set() if self.is_healthy else {None})
            assert row["lag_max"] in bounds, f"console: the upper bound of {name} in {topic}: {row['lag_max']}"
            self.check_lag(name, row["lag"], row["is_partial"], topic)
            if not topic:
                for other in (await self.get("group", name=name), await self.command(group_command.lag, name)):
                    if other:
                        self.check_lag(name, other["total_lag"], other["is_partial"])
                    if self.is_healthy:
                        cells = (other["total_lag"], other["is_partial"], other["state"])
                        assert cells == (row["lag"], row["is_partial"], row["state"]), f"console: {name} differs"

    async def compare_topic(self, row):
        name = row["name"]
        records = sum(self.ends[key] for key in self.keys(name))
        assert row["partitions"] == len(self.keys(name))
        for each in (await self.get("topics/activity", names=name) or {"topics": ()})["topics"]:
            assert each["records_max"] == records or (each["uncounted"] and not self.is_healthy)
        page = await self.get("topic/partitions", name=name)
        assert (page["offsets"] or 0) <= records if page["is_partial"] else page["offsets"] == records
        for each in page["rows"]:
            assert each["high_watermark"] in (None, self.ends[name, each["partition"]])
        if described := await self.command(topic_command.describe, name):
            assert row["replicas"] == described["replication_factor"]
            sizes = {row["size_bytes"], described["size_bytes"]}
            assert len(sizes) == 1 or (None in sizes and not self.is_healthy)


def run(seed, monkeypatch, capsys):
    figures = Figures(seed, monkeypatch, capsys)
    figures.run(figures.story)
    return figures


@pytest.mark.parametrize("seed", range(40 if os.environ.get(LEVEL_VARIABLE) == ALL else 8))
def test_each_cell_is_right_or_marked_as_incomplete(seed, monkeypatch, capsys):
    assert run(seed, monkeypatch, capsys).exact_cells


@pytest.mark.release
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_a_bug_that_is_planted_in_the_lists_is_found(bug, monkeypatch, capsys):
    with bug.planted(), pytest.raises(AssertionError, match=r"^console: "):
        [run(seed, monkeypatch, capsys) for seed in range(8)]
