"""Fixtures that run CLI commands against a fake cluster in a separate thread."""

import asyncio
import threading
from collections.abc import Callable, Coroutine, Iterator

import click
import pytest
from click.testing import CliRunner, Result

from cli.acl.command import acl
from cli.cluster.command import cluster
from cli.doctor.command import doctor
from cli.explain.command import explain
from cli.feature.command import feature
from cli.group.command import group
from cli.quota.command import quota
from cli.records.cat import cat
from cli.records.consume import consume
from cli.records.produce import produce
from cli.records.replay import replay
from cli.topic.command import topic
from cli.transaction.command import transaction
from cli.user.command import user
from cli.verify.command import verify
from client.client_file import SERVERS_VARIABLE
from tests.unit.client.fake_cluster import FakeCluster

COMMANDS: dict[str, click.Command] = {
    "cluster": cluster,
    "topic": topic,
    "group": group,
    "transaction": transaction,
    "feature": feature,
    "produce": produce,
    "consume": consume,
    "cat": cat,
    "replay": replay,
    "user": user,
    "acl": acl,
    "quota": quota,
    "explain": explain,
    "doctor": doctor,
    "verify": verify,
}

Run = Callable[..., Result]


class ClusterThread:
    """Runs the fake cluster on its own thread and event loop, because each command starts its own loop."""

    def __init__(self, brokers: int) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="fake cluster")
        self._thread.start()
        self.fake = self._call(self._start(brokers))

    async def _start(self, brokers: int) -> FakeCluster:
        return await FakeCluster(brokers).__aenter__()

    def _call(self, coroutine: Coroutine[None, None, FakeCluster]) -> FakeCluster:
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(10)

    def stop(self) -> None:
        asyncio.run_coroutine_threadsafe(self.fake.__aexit__(None, None, None), self._loop).result(10)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(10)
        self._loop.close()


@pytest.fixture
def fake() -> Iterator[FakeCluster]:
    """Yield a fake cluster of three brokers."""
    cluster = ClusterThread(3)
    try:
        yield cluster.fake
    finally:
        cluster.stop()


@pytest.fixture
def run(fake: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> Run:
    """Return a function that runs a command against `fake`, as in `run("topic", "list")`. `given` is the stdin."""
    monkeypatch.setenv(SERVERS_VARIABLE, fake.bootstrap_servers)

    def invoke(command: str, *arguments: str, given: str | bytes = b"") -> Result:
        quick = ("-X", "retry.backoff.ms=1", "-X", "retry.backoff.max.ms=2")
        names, rest = (arguments[:1], arguments[1:]) if isinstance(COMMANDS[command], click.Group) else ((), arguments)
        return CliRunner().invoke(COMMANDS[command], [*names, *quick, *rest], input=given, prog_name="blumfeld")

    return invoke
