"""The HTTP server of the console and of the fault proxy: its limits, and what it does with every request."""

import json
from typing import Any, Final

import uvicorn
from starlette.datastructures import Headers, MutableHeaders
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from tools.http.access import AccessPolicy
from tools.http.arguments import BadRequest
from tools.http.protocol import EvictingHttpProtocol

BODY_BYTES_MAX: Final = 2 * 2**20
#: Beyond this many connections with a request in progress, requests get 503.
CONNECTIONS_MAX: Final = 200
_HEADERS: Final = {
    # The bars of the test load have inline styles. Scripts come only from our own files.
    "content-security-policy": "default-src 'self'; style-src 'self' 'unsafe-inline'; frame-ancestors 'none'; "
    "base-uri 'none'; form-action 'none'",
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-resource-policy": "same-origin",
}


def server_config(app: ASGIApp) -> uvicorn.Config:
    return uvicorn.Config(
        app,
        interface="asgi3",
        lifespan="off",
        http=EvictingHttpProtocol,
        ws="none",
        log_level="warning",
        proxy_headers=False,
        server_header=False,
        limit_concurrency=CONNECTIONS_MAX,
        timeout_graceful_shutdown=1,
    )


async def guard(app: ASGIApp, policy: AccessPolicy, scope: Scope, receive: Receive, send: Send) -> None:
    """Apply the access policy to a request, and add the security headers to its response."""

    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            cache = "no-store" if scope["path"].startswith("/api/") else "no-cache"
            MutableHeaders(scope=message).update({**_HEADERS, "cache-control": cache})
        await send(message)

    # Before 0.49.1, starlette needs quadratic time for a long list of ranges. No file here is large enough for ranges.
    scope = {**scope, "headers": [each for each in scope["headers"] if each[0] != b"range"]}
    refusal = policy.check(scope["method"], scope["path"], Headers(scope=scope))
    await (app if refusal is None else error_response(*refusal))(scope, receive, send_with_headers)


async def read_json(request: Request) -> Any:
    """Raises BadRequest."""
    body = bytearray()
    async for chunk in request.stream():
        body += chunk
        if len(body) > BODY_BYTES_MAX:
            raise BadRequest(f"the request is larger than {BODY_BYTES_MAX // 2**20} MiB; use blumfeld produce")
    try:
        return json.loads(body)
    except (ValueError, RecursionError):
        raise BadRequest("the request body is not JSON") from None


def error_response(status: int, message: str, code: str = "") -> Response:
    return JSONResponse({"error": message, "code": code} if code else {"error": message}, status)
