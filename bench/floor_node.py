"""The logs and the replication of one node of the floor (floor.py). A log is known by its number."""

import asyncio
import os
import socket
import tempfile
from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from functools import partial
from struct import Struct
from typing import IO, Any

NODES = (0, 1, 2)
_SIZE = Struct(">i")
#: Precedes the batches of a log in a frame: the log, and their size.
_PART = Struct(">ii")
_EMPTY_FRAME = _SIZE.pack(0)
#: Stands for a marker or for a record of a coordinator.
_SMALL_BATCH = bytes(120)

Then = Callable[[], None]


class Frames(asyncio.Protocol):
    """Calls `on_frame` with the transport and each frame that it receives."""

    def __init__(self, on_frame: Callable[[asyncio.Transport, memoryview], None]) -> None:
        self._on_frame = on_frame
        self._rest = b""

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        view = memoryview(self._rest + data)
        while len(view) >= _SIZE.size and len(view) >= (end := _SIZE.size + _SIZE.unpack_from(view)[0]):
            self._on_frame(self._transport, view[_SIZE.size : end])
            view = view[end:]
        self._rest = bytes(view)


class Node:
    """All appends of one turn of the event loop share one write for each log, and one frame.

    With `syncs`, each write is synced at once, on the event loop.
    """

    def __init__(self, number: int, *, syncs: bool) -> None:
        self.number = number
        self._syncs = syncs
        self._files: dict[int, IO[bytes]] = defaultdict(partial(tempfile.TemporaryFile, buffering=0))
        self._batches: dict[int, bytearray] = defaultdict(bytearray)
        self._waiting: list[Then] = []
        #: What waits for each frame in flight, and how many of those frames each follower has written.
        self._in_flight: deque[list[Then]] = deque()
        self._acknowledged: dict[asyncio.Transport, int] = {}
        #: The connection for calls to each other node, and what waits for its responses.
        self._peers: dict[int, tuple[asyncio.Transport, deque[Then]]] = {}

    async def connect(self, for_batches: list[socket.socket], for_calls: list[socket.socket]) -> None:
        """Each list has the listening socket of every node."""
        loop = asyncio.get_running_loop()
        await loop.create_server(partial(Frames, self._on_batches), sock=for_batches[self.number])
        await loop.create_server(partial(Frames, self._on_call), sock=for_calls[self.number])
        for other in set(NODES) - {self.number}:
            address = for_batches[other].getsockname()
            transport, _ = await loop.create_connection(partial(Frames, self._on_written), *address)
            self._acknowledged[transport] = 0
            address = for_calls[other].getsockname()
            transport, _ = await loop.create_connection(partial(Frames, partial(self._on_response, other)), *address)
            self._peers[other] = transport, deque()

    def append(self, batches: Iterable[tuple[int, Any]], then: Then) -> None:
        """Append a batch to each log, and call `then` once all nodes have written them."""
        for log, batch in batches:
            self._batches[log] += batch
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._replicate)
        self._waiting.append(then)

    def append_on(self, node: int, logs: bytes, then: Then) -> None:
        """Like `append`, with a small batch for each of the logs, which `node` leads."""
        if node == self.number:
            self.append(((log, _SMALL_BATCH) for log in logs), then)
        else:
            transport, waiting = self._peers[node]
            transport.write(_SIZE.pack(len(logs)) + logs)
            waiting.append(then)

    def _on_call(self, caller: asyncio.Transport, frame: memoryview) -> None:
        self.append_on(self.number, bytes(frame), partial(caller.write, _EMPTY_FRAME))

    def _on_response(self, node: int, _transport: asyncio.Transport, _frame: memoryview) -> None:
        self._peers[node][1].popleft()()

    def _replicate(self) -> None:
        pieces = []
        for log, batches in self._batches.items():
            pieces += _PART.pack(log, len(batches)), batches
        frame = b"".join([_SIZE.pack(sum(map(len, pieces))), *pieces])
        for follower in self._acknowledged:
            follower.write(frame)
        for log, batches in self._batches.items():
            self._write(log, batches)
        self._in_flight.append(self._waiting)
        self._waiting = []
        self._batches.clear()

    def _write(self, log: int, batches: bytearray | memoryview) -> None:
        self._files[log].write(batches)
        if self._syncs:
            os.fdatasync(self._files[log].fileno())

    def _on_batches(self, leader: asyncio.Transport, frame: memoryview) -> None:
        while frame:
            log, size = _PART.unpack_from(frame)
            self._write(log, frame[_PART.size : _PART.size + size])
            frame = frame[_PART.size + size :]
        leader.write(_EMPTY_FRAME)

    def _on_written(self, follower: asyncio.Transport, _frame: memoryview) -> None:
        self._acknowledged[follower] += 1
        if all(self._acknowledged.values()):
            self._acknowledged = {each: frames - 1 for each, frames in self._acknowledged.items()}
            for then in self._in_flight.popleft():
                then()
