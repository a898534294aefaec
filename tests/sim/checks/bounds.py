"""Checks response order and resource limits.

S26: each request gets one response, in request order. S27: the numbers of tasks, connections and buffered bytes stay
below generous limits. L6: they fall back when the clients are gone.
"""

import struct
from collections import deque
from collections.abc import Iterator
from typing import Final

from tests.sim.simulator.loop import Process, Violation
from tests.sim.simulator.wire import Network

TASKS_MAX: Final = 100
CONNECTIONS_MAX: Final = 80
WAITING_BYTES_MAX: Final = 32 * 1024 * 1024
#: The limit on the tasks of a broker or controller that has no clients, apart from those of replication.
STANDING_TASKS_MAX: Final = 48
#: A broker has two tasks to follow another broker, and two to serve that broker as its leader.
TASKS_PER_PEER: Final = 4
_SIZE: Final = struct.Struct(">i")
_REQUEST_HEAD: Final = struct.Struct(">hhi")


class _Frames:
    """Splits a byte stream into frames with a four-byte length prefix."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> Iterator[bytes]:
        buffer = self._buffer
        buffer += data
        while len(buffer) >= _SIZE.size:
            end = _SIZE.size + _SIZE.unpack_from(buffer)[0]
            if len(buffer) < end:
                return
            yield bytes(buffer[_SIZE.size : min(end, _SIZE.size + _REQUEST_HEAD.size)])
            del buffer[:end]


class ResponseOrder:
    """Checks S26 on the server side of one connection. Simulated clients send no request that has no response."""

    def __init__(self) -> None:
        self._asked: deque[int] = deque()
        self._requests = _Frames()
        self._responses = _Frames()

    def on_request_bytes(self, data: bytes) -> None:
        for head in self._requests.feed(data):
            self._asked.append(_REQUEST_HEAD.unpack(head)[2])

    def on_response_bytes(self, data: bytes) -> None:
        for head in self._responses.feed(data):
            answered = _SIZE.unpack_from(head)[0]
            if not self._asked or self._asked.popleft() != answered:
                raise Violation(f"S26: a response to request {answered}, which is not the next one to be answered")


def check_bounds(network: Network, processes: list[Process]) -> None:
    """Check S27."""
    connections: dict[Process, int] = dict.fromkeys(processes, 0)
    waiting: dict[Process, int] = dict.fromkeys(processes, 0)
    for process, outstanding in network.open_ends():
        if process in connections:
            connections[process] += 1
            waiting[process] += outstanding
    for process in processes:
        for what, count, limit in (
            ("tasks", running_tasks(process), TASKS_MAX),
            ("connections", connections[process], CONNECTIONS_MAX),
            ("bytes waiting", waiting[process], WAITING_BYTES_MAX),
        ):
            if count > limit:
                raise Violation(f"S27: {process} has {count} {what}, at most {limit} were expected")


def idle_tasks_max(brokers: int) -> int:
    """Return the limit of L6 for each server of a cluster with so many running brokers."""
    return STANDING_TASKS_MAX + TASKS_PER_PEER * (brokers - 1)


def running_tasks(process: Process) -> int:
    return sum(not task.done() for task in process.tasks)
