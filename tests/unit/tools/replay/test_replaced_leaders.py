"""A replay reads from the current leaders, although a broker that is cut off still names itself."""

import asyncio
from copy import deepcopy
from unittest.mock import AsyncMock

from cli.records import run_replay
from cluster.records.record import NewRecord, build_batch
from tests.unit.client.fake_cluster import FakeCluster
from tools.registry_target import RegistryTarget
from tools.replay.ledger import LEDGER_TOPIC
from tools.replay.replay import Choice
from tools.target import Target


def write_letter(fake, value):
    """Without a value, the dead letter names the first record of `jobs`."""
    texts = {"topic": b"jobs", "partition": b"0", "offset": b"0", "group": b"workers"}
    headers = tuple((f"__dlq.errors.{name}", text) for name, text in texts.items())
    fake.topics["dlq"].logs[0].append(build_batch([NewRecord(None, value, 1, headers)]))


def cut_off_broker_1(fake):
    stale = FakeCluster(0)
    stale.brokers, stale.topics = fake.brokers, deepcopy(fake.topics)
    fake.brokers[1].cluster = stale
    for topic in fake.topics.values():
        topic.logs[0].leader, topic.logs[0].leader_epoch = 2, 1


async def replay(fake, broker, *, sends=False, pipe=None):
    target = Target(bootstrap_servers=str(fake.brokers[broker].endpoint), timeout_ms=60_000, settings={})
    await run_replay.replay(RegistryTarget(target=target), Choice(topic="dlq"), pipe, sends=sends)


def run(scenario):
    async def main():
        async with FakeCluster(3) as fake:
            for name in ("jobs", "dlq", LEDGER_TOPIC):
                fake.add_topic(name, leader=1, rf=3)
            await scenario(fake)

    asyncio.run(main())


def test_newer_dead_letters_sendings_and_originals_are_seen(capsys):
    async def scenario(fake):
        write_letter(fake, b"sent")
        cut_off_broker_1(fake)
        fake.topics["jobs"].logs[0].append(build_batch([NewRecord(None, b"original", 1)]))
        stale, fake.brokers[1].cluster = fake.brokers[1].cluster, fake
        await replay(fake, 2, sends=True)
        fake.brokers[1].cluster = stale
        write_letter(fake, None)
        capsys.readouterr()
        await replay(fake, 1, pipe="cat")

    run(scenario)
    lines = capsys.readouterr().out.splitlines()
    assert lines[1].split() == ["1", "1", "jobs", "workers"]
    assert "- original" in lines


def test_a_leader_that_cannot_be_confirmed_is_named(capsys, monkeypatch):
    # The fake fences no broker, so a listing of all transactions would wait for the stopped one until its timeout.
    monkeypatch.setattr("tools.replay.replay.is_first_run", AsyncMock(return_value=True))

    async def scenario(fake):
        await fake.brokers[3].stop()
        await replay(fake, 1)

    run(scenario)
    assert "warning: newer records may exist" in capsys.readouterr().err
