"""Carries the monitor's requests to a role's process, and the responses back.

The supervisor creates a channel before it forks, so both processes inherit it, also after a restart. Each request is a
datagram that carries one end of a new socket pair, to which the role writes its response as JSON. A response that comes
late therefore cannot be mistaken for that of another request.
"""

import asyncio
import json
import logging
import socket
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import Any, Final, NamedTuple

from cluster.diagnostics.metrics import Metric
from cluster.net.failures import report_if_assertion
from cluster.seams import Spawner
from cluster.tasks.steps import Budget

log = logging.getLogger(__name__)

_TIMEOUT_S: Final = 4.0
_REQUEST_BYTES_MAX: Final = 64
_READ_BYTES: Final = 2**20
#: The role sends this as soon as it has the socket.
_RECEIPT: Final = b"+"


class Request(StrEnum):
    STATUS = "status"
    METRICS = "metrics"
    CLUSTER_METRICS = "cluster-metrics"


class Report(NamedTuple):
    """A role's response. `metrics` is empty for STATUS."""

    #: None while the role is suspended.
    pid: int | None
    why_not_ready: str | None
    metrics: list[Metric]


Reporter = Callable[[Request], Awaitable[Report]]


class Channel:
    def __init__(self, descriptors: Sequence[int] = ()) -> None:
        """Create a channel, or open an inherited one by its `descriptors`."""
        inherited = [socket.socket(fileno=descriptor) for descriptor in descriptors]
        self._monitor_end, self._role_end = inherited or socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._monitor_end.setblocking(False)
        self._role_end.setblocking(False)

    @property
    def descriptors(self) -> tuple[int, int]:
        return self._monitor_end.fileno(), self._role_end.fileno()

    def close(self) -> None:
        self._monitor_end.close()
        self._role_end.close()

    async def call(self, request: Request) -> Report | None:
        """In the monitor: return the role's report, or None if the role is not running or does not respond in time."""
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                pid, why_not_ready, metrics = await self._exchange(request)
        except (OSError, ValueError):
            return None
        return Report(pid, why_not_ready, [Metric._make(metric) for metric in metrics])

    async def _exchange(self, request: Request) -> Any:
        ours, theirs = socket.socketpair()
        loop = asyncio.get_running_loop()
        with ours:
            ours.setblocking(False)
            with theirs:
                socket.send_fds(self._monitor_end, [request.encode()], [theirs.fileno()])
                # macOS may deliver a dead socket if its last descriptor is closed while it is in transit.
                await loop.sock_recv(ours, len(_RECEIPT))
            response = bytearray()
            while data := await loop.sock_recv(ours, _READ_BYTES):
                response += data
        return json.loads(response)

    def serve(self, reporter: Reporter, spawner: Spawner) -> None:
        """In the role: respond to requests on the running event loop."""

        def on_request() -> None:
            with suppress(OSError):
                request, descriptors, _, _ = socket.recv_fds(self._role_end, _REQUEST_BYTES_MAX, 1)
                # There is no descriptor if this process has reached its limit of open files.
                for descriptor in descriptors:
                    connection = socket.socket(fileno=descriptor)
                    spawner.spawn(_respond(connection, reporter, Request(request.decode())), "monitor-request")

        asyncio.get_running_loop().add_reader(self._role_end, on_request)


async def _respond(connection: socket.socket, reporter: Reporter, request: Request) -> None:
    with connection:
        connection.setblocking(False)
        if not _send_receipt(connection):
            return
        try:
            response = await _encode(await reporter(request))
        except Exception as error:
            report_if_assertion("a report", error)
            # Reporting changes no state, so another failure is no reason to stop the role.
            log.exception("the monitor's request for %s failed", request)
            return
        with suppress(OSError):
            await asyncio.get_running_loop().sock_sendall(connection, response)


async def _encode(report: Report) -> bytes:
    """Return the report as JSON. The role serves its clients between large metrics."""
    metrics, budget = [], Budget()
    for metric in report.metrics:
        metrics.append(json.dumps(metric))
        if budget.spend(len(metric.series)):
            await asyncio.sleep(0)
    return f"[{json.dumps(report.pid)}, {json.dumps(report.why_not_ready)}, [{', '.join(metrics)}]]".encode()


def _send_receipt(connection: socket.socket) -> bool:
    """Return False if the monitor has stopped waiting. Requests queue up while a role is busy or restarting."""
    try:
        connection.send(_RECEIPT)
    except OSError:
        return False
    return True
