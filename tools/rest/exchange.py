"""One HTTP request with its response, on top of ASGI."""

import asyncio
import re
from functools import cached_property
from typing import Any, Final
from urllib.parse import parse_qsl

from starlette.requests import ClientDisconnect, Request
from starlette.types import Receive, Scope, Send

from cluster.ids import Endpoint
from cluster.security.hosts import client_host
from tools.http.arguments import Arguments
from tools.http.send_queue import SendQueue
from tools.rest import json_text
from tools.rest.errors import Code, RestError
from tools.rest.formats import V2_MEDIA_TYPE
from tools.rest.shares import Shares

BODY_BYTES_MAX: Final = 4 * 2**20
#: Fluent Bit cannot split its chunks of 2 MB, which have up to three times that size as JSON.
RECORD_LIST_BYTES_MAX: Final = 8 * 2**20
#: The bodies of all requests in progress together.
BODIES_BYTES_MAX: Final = 64 * 2**20
#: How long a body may take to arrive, and how long a caller may leave a response unread.
TRANSFER_TIMEOUT_S: Final = 30
_SMALL_BODY_BYTES: Final = 2**14
_PREFIX: Final = re.compile(r"(/[\w.~%-]+)*", re.ASCII)


def body_budget() -> Shares:
    """Return a count of the bytes of the bodies of all requests in progress."""
    refusal = f"the requests in progress have more than {BODIES_BYTES_MAX >> 20} MiB -> try again later"
    return Shares(BODIES_BYTES_MAX, refusal)


class Exchange:
    """Call `end` when the request is done."""

    def __init__(self, scope: Scope, receive: Receive, send: Send, budget: Shares) -> None:
        self._scope = scope
        self._request = Request(scope, receive)
        self._send = send
        self._budget = budget
        self._body_bytes = 0
        self._queue: SendQueue = scope["state"]["send_queue"]
        #: Set after the login, and before the body is read.
        self.user = ""
        self.method: str = scope["method"]
        self.is_v3: bool = scope["raw_path"].startswith(b"/v3/")
        self.has_query = bool(scope["query_string"])
        #: The names are in lower case.
        self.headers = dict(self._request.headers.items())
        self.response_headers = [(b"x-content-type-options", b"nosniff"), (b"cache-control", b"no-store")]
        self.has_responded = False

    @cached_property
    def parameters(self) -> list[tuple[str, str]]:
        """Raises RestError."""
        try:
            return parse_qsl(self._scope["query_string"].decode(), keep_blank_values=True, errors="strict")
        except UnicodeDecodeError:
            raise RestError(
                Code.BAD_REQUEST, "the query is not UTF-8 -> send other bytes as base64 in a list"
            ) from None

    @cached_property
    def query(self) -> Arguments:
        return Arguments(dict(self.parameters))

    @property
    def base_url(self) -> str:
        """The address under which the caller has reached this proxy, also through a reverse proxy."""
        scheme = "https" if self.headers.get("x-forwarded-proto") == "https" else self._scope["scheme"]
        prefix = self.headers.get("x-forwarded-prefix", "").rstrip("/")
        host = self.headers.get("host") or Endpoint(client_host(self._scope["server"][0]), self._scope["server"][1])
        return f"{scheme}://{host}{prefix if _PREFIX.fullmatch(prefix) else ''}"

    @property
    def is_connected(self) -> bool:
        return self._queue.is_open

    async def body(self, bytes_max: int = BODY_BYTES_MAX) -> bytes:
        """Raises RestError."""
        if (encoding := self.headers.get("content-encoding", "").lower()) not in ("", "identity"):
            refusal = f"the proxy does not read Content-Encoding: {encoding[:100]} -> send the body uncompressed"
            raise RestError(Code.UNSUPPORTED_MEDIA_TYPE, refusal)
        chunks = []
        try:
            async with asyncio.timeout(TRANSFER_TIMEOUT_S):
                async for chunk in self._request.stream():
                    chunks.append(chunk)
                    self._count(len(chunk), bytes_max)
        except ClientDisconnect:
            raise RestError(Code.BAD_REQUEST, "the body is incomplete") from None
        except TimeoutError:
            raise RestError(Code.BODY_TIMEOUT, f"the body has not arrived within {TRANSFER_TIMEOUT_S} s") from None
        return b"".join(chunks)

    def _count(self, size: int, bytes_max: int) -> None:
        if self._body_bytes + size > bytes_max:
            message = f"the body is larger than {bytes_max >> 20} MiB -> send the records in several requests"
            raise RestError(Code.TOO_LARGE, message)
        self._budget.take(self.user, size)
        self._body_bytes += size

    async def json(self, bytes_max: int = BODY_BYTES_MAX) -> dict[str, Any]:
        """Return the object in the body, which is empty without a body. Raises RestError."""
        body = await self.body(bytes_max)
        try:
            fields = {} if body.strip() in (b"", b"null") else json_text.load(body)
        except ValueError as error:
            raise RestError(Code.BAD_REQUEST, f"the body is not JSON: {error}") from None
        if not isinstance(fields, dict):
            raise RestError(Code.INVALID_PAYLOAD, "the body must be a JSON object")
        return fields

    async def respond(
        self, status: int, body: bytes = b"", media_type: str = V2_MEDIA_TYPE, *, needs_acknowledgement: bool = False
    ) -> bool:
        """Send the whole response, and return as `write` does."""
        await self.begin(status, media_type, len(body) if status != 204 else None)
        is_sent = await self.write(body, needs_acknowledgement=needs_acknowledgement)
        await self.finish()
        return is_sent

    async def respond_and_forget(self, status: int, body: bytes, media_type: str) -> None:
        """Like `respond`, without the outcome. A small body ends the response, which saves a step of the server."""
        if len(body) > _SMALL_BODY_BYTES or not self.is_connected:
            await self.respond(status, body, media_type)
            return
        await self.begin(status, media_type, len(body))
        await self._send({"type": "http.response.body", "body": body})
        await self._queue.wait_until_sent(TRANSFER_TIMEOUT_S, needs_acknowledgement=False)

    async def begin(self, status: int, media_type: str, length: int | None = None) -> None:
        self.has_responded = True
        headers = [*self.response_headers, (b"content-type", media_type.encode())]
        if length is not None:
            headers.append((b"content-length", b"%d" % length))
        await self._send({"type": "http.response.start", "status": status, "headers": headers})

    async def write(self, data: bytes, *, needs_acknowledgement: bool = False) -> bool:
        """Send a part of the body, and return as `SendQueue.wait_until_sent` does."""
        if not self.is_connected:
            return False
        await self._send({"type": "http.response.body", "body": data, "more_body": True})
        return await self._queue.wait_until_sent(TRANSFER_TIMEOUT_S, needs_acknowledgement=needs_acknowledgement)

    async def finish(self) -> None:
        if self.is_connected:
            await self._send({"type": "http.response.body", "body": b""})
        else:
            await self.abort()

    async def abort(self) -> None:
        self._queue.abort()
        # uvicorn logs an unfinished response as an error, unless it has seen the connection end.
        await asyncio.sleep(0)

    def end(self) -> None:
        self._budget.give_back(self.user, self._body_bytes)
        self._body_bytes = 0
