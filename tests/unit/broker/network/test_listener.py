"""A broker's set of connections: limits, idle timeouts, logging and real sockets."""

import asyncio
import logging
import random
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import uvloop

from broker.api.discovery.api_versions import ApiVersionsApi
from broker.network.connection import ClientConnection
from broker.network.limits import ConnectionLimits
from broker.network.listener import Connections
from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.connection_quotas import ConnectionQuotas
from broker.requests.registry import ApiTable
from cluster.config.node import BoundListener
from cluster.config.properties import BrokerProperties
from cluster.diagnostics.rate_limited_log import WARNING_WINDOW_MS, WARNINGS_MAX
from cluster.host.clock import SystemClock
from cluster.host.disk import HostDisk
from cluster.ids import Endpoint
from cluster.metadata.records import Listener
from cluster.seams import Clock
from cluster.wire.headers import decode_response
from cluster.wire.messages.fetch import FetchResponse
from tests.fakes.clocks import ManualClock
from tests.unit.broker import unprotected
from tests.unit.broker.api.rig import LoopSpawner
from tests.unit.broker.network.wire_rig import Handlers, Transport, fetch, heartbeat, on_loop, sync_group

#: The peer address of the test transports.
HOST = "10.0.0.9"
LIMITS = ConnectionLimits(request_bytes=1 << 20, queued_bytes=1 << 20)


def connections(clock: Clock, *, most: int = 100, idle_ms: int = 1000, **settings: int) -> Connections:
    given = {"max.connections": str(most)} | {key.replace("_", "."): str(value) for key, value in settings.items()}
    connection_quotas = ConnectionQuotas(BrokerProperties.of(given), ClientQuotas(), 1 << 20)
    return Connections(max_idle_ms=idle_ms, connection_quotas=connection_quotas, clock=clock)


class Opened:
    """A new connection registered with `owner`."""

    def __init__(self, owner: Connections, clock: Clock, handlers: Handlers | None = None) -> None:
        self.transport = Transport()
        self.handlers = handlers or Handlers()
        self.connection = ClientConnection(
            listener="PLAINTEXT",
            table=ApiTable([self.handlers]),
            limits=LIMITS,
            owner=owner,
            clock=clock,
            spawner=LoopSpawner(),
            throttle=unprotected.request_throttle(ClientQuotas()),
        )
        self.connection.connection_made(self.transport)  # type: ignore[arg-type]

    def send(self, data: bytes) -> None:
        self.connection.get_buffer(-1)[: len(data)] = data
        self.connection.buffer_updated(len(data))


@on_loop
async def test_a_connection_over_the_limit_is_rejected_and_the_others_stay_open(
    caplog: pytest.LogCaptureFixture,
) -> None:
    clock = ManualClock()
    owner = connections(clock, most=2)
    first, second = Opened(owner, clock), Opened(owner, clock)
    with caplog.at_level(logging.WARNING):
        third = Opened(owner, clock)
    assert third.transport.aborted
    assert not first.transport.closed
    assert len(owner) == 2
    assert "connection rejected" in caplog.text
    third.connection.connection_lost(None)
    second.connection.connection_lost(None)
    assert not Opened(owner, clock).transport.closed


@on_loop
async def test_a_tls_handshake_reserves_the_slot_of_its_connection() -> None:
    clock = ManualClock()
    owner = connections(clock, most=1, max_connection_creation_rate=2)
    assert owner.on_handshake("one", "PLAINTEXT", HOST)
    assert not owner.on_handshake("two", "PLAINTEXT", HOST)
    first = Opened(owner, clock)
    assert not first.transport.closed
    assert not owner.on_handshake("two", "PLAINTEXT", HOST)
    first.connection.connection_lost(None)
    assert owner.on_handshake("two", "PLAINTEXT", HOST)
    owner.on_handshake_failure("PLAINTEXT", HOST)
    clock.advance(1000)
    assert owner.on_handshake("three", "PLAINTEXT", HOST)


@on_loop
async def test_stalled_handshakes_from_one_address_do_not_block_other_addresses() -> None:
    owner = connections(ManualClock(), most=3, max_connections_per_ip=2)
    assert [owner.on_handshake("slow", "SSL", "10.0.0.1") for _ in range(3)] == [True, True, False]
    assert owner.on_handshake("other", "SSL", "10.0.0.2")


@on_loop
async def test_idle_connections_are_closed_and_waiting_ones_are_not() -> None:
    """connections.max.idle.ms applies only while the client has no pending request."""
    clock = ManualClock()
    owner = connections(clock, idle_ms=1000)
    owner.start()
    idle, waiting, busy = Opened(owner, clock), Opened(owner, clock), Opened(owner, clock)
    waiting.send(sync_group(1))
    for _ in range(8):
        clock.advance(250)
        busy.send(heartbeat(1))
    assert idle.transport.aborted
    assert not waiting.transport.closed
    assert not busy.transport.closed


@on_loop
async def test_a_client_that_never_reads_its_responses_is_disconnected() -> None:
    clock = ManualClock()
    owner = connections(clock, idle_ms=1000)
    owner.start()
    stuck = Opened(owner, clock)
    stuck.send(sync_group(1))
    stuck.connection.pause_writing()
    for _ in range(8):
        clock.advance(250)
    assert stuck.transport.aborted


@on_loop
async def test_warnings_are_rate_limited_truncated_and_counted(caplog: pytest.LogCaptureFixture) -> None:
    clock = ManualClock()
    owner = connections(clock)
    with caplog.at_level(logging.WARNING):
        for number in range(WARNINGS_MAX + 5):
            owner.warn(f"line {number} " + "x" * 1000)
        assert len(caplog.records) == WARNINGS_MAX
        assert all(len(record.getMessage()) < 500 for record in caplog.records)
        clock.advance(WARNING_WINDOW_MS + 1)
        owner.warn("later")
    assert "5 similar lines were suppressed" in caplog.records[-1].getMessage()


@on_loop
async def test_client_input_cannot_forge_a_log_line(caplog: pytest.LogCaptureFixture) -> None:
    owner = connections(ManualClock())
    with caplog.at_level(logging.WARNING):
        owner.warn("topic a\n[ERROR] root \x1b[31m")
    assert caplog.records[0].getMessage() == "topic a?[ERROR] root ?[31m"


@on_loop
async def test_stopping_waits_for_responses_until_the_grace_period_ends() -> None:
    clock = ManualClock()
    owner = connections(clock)
    owner.start()
    idle, waiting = Opened(owner, clock), Opened(owner, clock)
    waiting.send(sync_group(1))
    stopping = asyncio.ensure_future(owner.stop(100))
    await asyncio.sleep(0)
    assert idle.transport.closed
    waited = waiting.transport.closed
    await stopping
    assert not waited
    assert waiting.transport.aborted
    assert clock.pending == 0


@asynccontextmanager
async def listening(handlers: Handlers) -> AsyncIterator[tuple[int, Connections]]:
    """Start a real listener and yield its port and its `Connections`."""
    clock = SystemClock()
    owner = connections(clock)
    served = ApiTable([handlers])
    table = ApiTable([handlers, ApiVersionsApi(served.advertised)])
    listener = unprotected.client_listener(
        listener=BoundListener(
            bind=Endpoint("127.0.0.1", 0), advertised=Listener(name="PLAINTEXT", host="127.0.0.1", port=0)
        ),
        table=lambda: table,
        connections=owner,
        limits=LIMITS,
        clock=clock,
        spawner=LoopSpawner(),
        client_quotas=ClientQuotas(),
    )
    bound = await listener.bind()
    await listener.start()
    yield bound.port, owner
    await listener.stop()
    await owner.stop(1000)


async def next_frame(reader: asyncio.StreamReader) -> bytes:
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))


@on_loop
async def test_a_listener_serves_real_sockets() -> None:
    async with listening(Handlers()) as (port, owner):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        for number in range(3):
            writer.write(heartbeat(number))
            assert (await next_frame(reader))[:4] == number.to_bytes(4, "big")
        assert len(owner) == 1
    assert await reader.read() == b""
    writer.close()
    assert len(owner) == 0


@pytest.mark.long
@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop.new_event_loop])
def test_records_are_sent_from_disk_to_slow_clients(
    tmp_path: Path, new_loop: Callable[[], asyncio.AbstractEventLoop]
) -> None:
    content = random.Random(1).randbytes(9_000_000)
    file = HostDisk(str(tmp_path)).open("a", create=True)
    file.pwrite([content], 0)

    async def scenario() -> None:
        handlers = Handlers()
        async with listening(handlers) as (port, _):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            for number in range(0, 6, 2):
                handlers.fetched = file.file_range(len(content) - number, number)
                writer.write(fetch(number) + heartbeat(number + 1))
                response = decode_response(FetchResponse, 12, await next_frame(reader))
                assert response.responses[0].partitions[0].records == content[number:]
                assert (await next_frame(reader))[:4] == (number + 1).to_bytes(4, "big")
            writer.close()

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(scenario())
