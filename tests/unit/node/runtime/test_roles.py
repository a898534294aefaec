"""How a role exits when its disk fails, even during shutdown, or when it meets a bug."""

import asyncio
import logging
import os
import signal
import subprocess
import sys
from collections.abc import Iterator

import pytest

from controller.raft.barrier import StorageFailed
from node.runtime.roles import EXIT_FAIL_STOP, _on_loop_exception, _serve


class Stopping:
    """A server that sends itself SIGTERM on start, and raises `error` on stop."""

    def __init__(self, error: Exception | None) -> None:
        self._error = error

    async def start(self) -> None:
        os.kill(os.getpid(), signal.SIGTERM)

    async def stop(self) -> None:
        if self._error is not None:
            raise self._error


@pytest.fixture(autouse=True)
def _own_signals() -> Iterator[None]:
    """Restore the signal handlers after each test, because a role replaces them."""
    numbers = (signal.SIGINT, signal.SIGHUP, signal.SIGTERM)
    before = [signal.getsignal(number) for number in numbers]
    yield
    for number, handler in zip(numbers, before, strict=True):
        signal.signal(number, handler)


@pytest.mark.parametrize("error", [OSError(5, "Input/output error"), StorageFailed("writing raft/journal: no more")])
def test_a_disk_failure_during_shutdown_is_logged_in_one_line(
    error: Exception, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    assert asyncio.run(_serve("broker-1", lambda: Stopping(error), lambda: None)) == EXIT_FAIL_STOP
    assert f"broker-1 stopped but could not flush all data: {error}" in caplog.messages
    assert all(record.exc_info is None for record in caplog.records)


def test_a_clean_shutdown_exits_with_zero() -> None:
    assert asyncio.run(_serve("broker-1", lambda: Stopping(None), lambda: None)) == 0


FAILING_ROLE = """
import asyncio, dataclasses, os, signal, sys
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.ids import Endpoint
from cluster.net.grpc_net import GrpcNet
from tests.fakes.open_net import open_net
from node.runtime import roles
from tests.unit.broker.network.wire_rig import Client, heartbeat, list_groups

def fail(*_):
    raise getattr(__builtins__, sys.argv[2])("a broken invariant")

async def fail_later(*_):
    fail()

def client_with(api_key, handle):
    client = Client()
    table = client.connection._login.table
    table[api_key] = dataclasses.replace(table[api_key], handle=handle)
    return client

async def handler():
    client_with(12, fail).send(heartbeat(1))

async def asynchronous_handler():
    client_with(16, fail_later).send(list_groups(1))

async def timer():
    asyncio.get_running_loop().call_soon(fail)

async def call_of_a_node():
    server, caller = open_net("broker-1"), GrpcNet("broker-2", cluster_id=str)
    server.serve_call("t.T/Fail", fail_later)
    address = await server.start(Endpoint("127.0.0.1", 0))
    await asyncio.gather(caller.call(address, "t.T/Fail", b"", 30_000), return_exceptions=True)
    await caller.stop()
    await server.stop()

class Role:
    async def start(self):
        await globals()[sys.argv[1]]()
        for _ in range(5):
            await asyncio.sleep(0)
        os.kill(os.getpid(), signal.SIGTERM)

    async def stop(self):
        pass

sys.exit(roles._run("broker", node_config(BrokerProperties.of({})), lambda *_: Role()))
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("place", "error", "code"),
    [
        ("handler", "AssertionError", EXIT_FAIL_STOP),
        ("asynchronous_handler", "AssertionError", EXIT_FAIL_STOP),
        ("timer", "AssertionError", EXIT_FAIL_STOP),
        ("call_of_a_node", "AssertionError", EXIT_FAIL_STOP),
        ("handler", "TypeError", 0),
    ],
)
def test_a_failed_assertion_ends_the_role(place, error, code):
    done = subprocess.run([sys.executable, "-c", FAILING_ROLE, place, error], capture_output=True, text=True)
    assert done.returncode == code, done.stderr
    assert f"{error}: a broken invariant" in done.stderr


@pytest.mark.parametrize(("error", "is_logged"), [(ConnectionResetError, False), (KeyError, True)])
def test_a_future_that_nobody_awaits_is_an_error_unless_its_connection_has_ended(error, is_logged, caplog):
    async def abandon():
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(_on_loop_exception)
        loop.create_future().set_exception(error())

    asyncio.run(abandon())
    assert ("never retrieved" in caplog.text) == is_logged
