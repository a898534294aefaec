"""Sends group requests to the group's coordinator, each on its own connection."""

import select
import socket
import time
from typing import Any

from cluster.errors import ErrorCode
from cluster.wire.headers import decode_response, encode_request
from cluster.wire.messages.groups import FindCoordinatorRequest
from cluster.wire.schema import Request, Response
from tests.e2e.raw import Raw

_TIMEOUT_S = 20.0
#: A request counts as blocked after this long without a response.
_BLOCKED_AFTER_S = 0.5


class SocketRequest:
    """An in-flight request on its own connection, which closes after the response."""

    def __init__(self, address: tuple[str, int], request: Request[Any], version: int) -> None:
        self._request, self._version = request, version
        self._socket = socket.create_connection(address, _TIMEOUT_S)
        self._socket.sendall(b"".join(encode_request(request, version, 1, "raw")))
        self._response: Response | None = None

    def answer(self) -> Response:
        if self._response is None:
            with self._socket:
                size = int.from_bytes(self._read(4), "big")
                self._response = decode_response(self._request.api.response, self._version, self._read(size))
        return self._response

    def waits(self) -> bool:
        if self._response is not None:
            return False
        return not select.select([self._socket], [], [], _BLOCKED_AFTER_S)[0]

    def close(self) -> None:
        self._socket.close()

    def _read(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            piece = self._socket.recv(size - len(data))
            if not piece:
                raise ConnectionError(f"the broker closed the connection of {self._request}")
            data += piece
        return bytes(data)


class SocketGroupClient:
    """Sends requests to the coordinator of one group."""

    def __init__(self, bootstrap: tuple[str, int], group_id: str) -> None:
        self.address = coordinator_of(bootstrap, group_id)
        self._pending: list[SocketRequest] = []

    def send(self, request: Request[Any], version: int) -> SocketRequest:
        pending = SocketRequest(self.address, request, version)
        self._pending.append(pending)
        return pending

    def close(self) -> None:
        for pending in self._pending:
            pending.close()


def coordinator_of(bootstrap: tuple[str, int], group_id: str) -> tuple[str, int]:
    """Wait until the group has a coordinator, and return its address."""
    deadline = time.monotonic() + _TIMEOUT_S
    while True:
        with Raw(bootstrap[1], bootstrap[0]) as raw:
            found = raw.ask(FindCoordinatorRequest(coordinator_keys=[group_id]), 4).coordinators[0]
        if found.error_code == ErrorCode.NONE:
            return found.host, found.port
        assert time.monotonic() < deadline, f"group {group_id} has no coordinator: {found}"
        time.sleep(0.05)
