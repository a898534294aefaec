"""One HTTP request with its response, on top of ASGI."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import cached_property
from typing import Any, Final
from urllib.parse import parse_qsl

from tools.http.arguments import Arguments
from tools.rest import json_text
from tools.rest.errors import Code, RestError
from tools.rest.formats import V2_MEDIA_TYPE

BODY_BYTES_MAX: Final = 4 * 2**20
#: The bodies of all requests in progress together.
BODIES_BYTES_MAX: Final = 64 * 2**20
#: How long a body may take to arrive, and how long a caller may leave a response unread.
TRANSFER_TIMEOUT_S: Final = 30
_DRAIN_CHECK_S: Final = 0.01

Receive = Callable[[], Awaitable[Mapping[str, Any]]]
Send = Callable[[Any], Awaitable[None]]


class BodyBudget:
    """Counts the bytes of the bodies of all requests in progress."""

    def __init__(self) -> None:
        self.used_bytes = 0


class Exchange:
    """Call `end` when the request is done."""

    def __init__(self, scope: Mapping[str, Any], receive: Receive, send: Send, budget: BodyBudget) -> None:
        self._scope = scope
        self._receive = receive
        self._send = send
        self._budget = budget
        self._body_bytes = 0
        self._transport: asyncio.Transport = scope["state"]["transport"]
        self.method: str = scope["method"]
        #: The names are in lower case.
        self.headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]}
        self.response_headers = [(b"x-content-type-options", b"nosniff"), (b"cache-control", b"no-store")]
        self.has_responded = False

    @cached_property
    def parameters(self) -> list[tuple[str, str]]:
        return parse_qsl(self._scope["query_string"].decode(errors="replace"), keep_blank_values=True)

    @cached_property
    def query(self) -> Arguments:
        return Arguments(dict(self.parameters))

    @property
    def base_url(self) -> str:
        """The address under which the caller has reached this proxy."""
        scheme = "https" if self.headers.get("x-forwarded-proto") == "https" else self._scope["scheme"]
        return f"{scheme}://{self.headers.get('host') or '{}:{}'.format(*self._scope['server'])}"

    @property
    def is_connected(self) -> bool:
        return not self._transport.is_closing()

    async def body(self) -> bytes:
        """Raises RestError."""
        chunks, has_more = [], True
        try:
            async with asyncio.timeout(TRANSFER_TIMEOUT_S):
                while has_more:
                    message = await self._receive()
                    if message["type"] == "http.disconnect":
                        raise RestError(Code.BAD_REQUEST, "the body is incomplete")
                    chunks.append(message["body"])
                    has_more = message.get("more_body", False)
                    self._count(len(message["body"]))
        except TimeoutError:
            raise RestError(Code.BODY_TIMEOUT, f"the body has not arrived within {TRANSFER_TIMEOUT_S} s") from None
        return b"".join(chunks)

    def _count(self, size: int) -> None:
        self._body_bytes += size
        self._budget.used_bytes += size
        if self._body_bytes > BODY_BYTES_MAX:
            message = f"the body is larger than {BODY_BYTES_MAX >> 20} MiB -> send the records in several requests"
            raise RestError(Code.TOO_LARGE, message)
        if self._budget.used_bytes > BODIES_BYTES_MAX:
            message = f"the requests in progress have more than {BODIES_BYTES_MAX >> 20} MiB -> try again later"
            raise RestError(Code.TOO_MANY, message)

    async def json(self) -> dict[str, Any]:
        """Return the object in the body, which is empty without a body. Raises RestError."""
        body = await self.body()
        try:
            fields = json_text.load(body) if body.strip() else {}
        except ValueError as error:
            raise RestError(Code.BAD_REQUEST, f"the body is not JSON: {error}") from None
        if not isinstance(fields, dict):
            raise RestError(Code.INVALID_PAYLOAD, "the body must be a JSON object")
        return fields

    async def respond(self, status: int, body: bytes = b"", media_type: str = V2_MEDIA_TYPE) -> bool:
        """Send the whole response. Return whether all of it has left this process."""
        await self.begin(status, media_type, len(body) if status != 204 else None)
        is_sent = await self.write(body)
        await self.finish()
        return is_sent

    async def begin(self, status: int, media_type: str, length: int | None = None) -> None:
        self.has_responded = True
        headers = [*self.response_headers, (b"content-type", media_type.encode())]
        if length is not None:
            headers.append((b"content-length", b"%d" % length))
        await self._send({"type": "http.response.start", "status": status, "headers": headers})

    async def write(self, data: bytes) -> bool:
        """Send a part of the body, and return whether it has left this process. A slow caller is disconnected."""
        if not self.is_connected:
            return False
        await self._send({"type": "http.response.body", "body": data, "more_body": True})
        unsent_bytes, waited_s = self._transport.get_write_buffer_size(), 0.0
        while unsent_bytes and self.is_connected:
            await asyncio.sleep(_DRAIN_CHECK_S)
            before, unsent_bytes = unsent_bytes, self._transport.get_write_buffer_size()
            waited_s = waited_s + _DRAIN_CHECK_S if unsent_bytes == before else 0.0
            if waited_s > TRANSFER_TIMEOUT_S:
                self._transport.abort()
        return self.is_connected

    async def finish(self) -> None:
        if self.is_connected:
            await self._send({"type": "http.response.body", "body": b""})
        else:
            await self.abort()

    async def abort(self) -> None:
        self._transport.abort()
        # uvicorn logs an unfinished response as an error, unless it has seen the connection end.
        await asyncio.sleep(0)

    def end(self) -> None:
        self._budget.used_bytes -= self._body_bytes
        self._body_bytes = 0
