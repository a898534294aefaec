"""The ASGI application: refuses foreign web pages, logs the caller in, and runs the route."""

import asyncio
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import unquote

from tools.http.access import is_from_web_page
from tools.rest import json_text, openapi
from tools.rest.call import RESPONDED, Call
from tools.rest.callers import Callers
from tools.rest.errors import Code, RestError, as_rest_error
from tools.rest.exchange import BodyBudget, Exchange, Receive, Send
from tools.rest.formats import V2_MEDIA_TYPE
from tools.rest.instances import Instances
from tools.rest.routes import find_route
from tools.rest.settings import RestSettings

_IDLE_CHECK_S: Final = 5.0
_STOP_S: Final = 2.0
_PREFLIGHT_HEADERS: Final = [
    (b"access-control-allow-methods", b"GET, POST, DELETE"),
    (b"access-control-allow-headers", b"authorization, content-type, accept, last-event-id"),
    (b"access-control-max-age", b"600"),
]


class App:
    def __init__(self, settings: RestSettings, *, needs_login: bool, is_on_loopback: bool) -> None:
        self._origins = settings.allowed_origins
        self._is_on_loopback = is_on_loopback
        self._callers = Callers(settings, needs_login=needs_login)
        self._instances = Instances()
        self._budget = BodyBudget()
        self._requests: set[asyncio.Task[Any]] = set()

    async def __call__(self, scope: Mapping[str, Any], receive: Receive, send: Send) -> None:
        exchange = Exchange(scope, receive, send, self._budget)
        task = asyncio.current_task()
        assert task is not None
        self._requests.add(task)
        try:
            # A name may contain slashes, so the path is split before it is decoded.
            await self._serve(exchange, [unquote(segment) for segment in scope["raw_path"].split(b"/") if segment])
        except asyncio.CancelledError:
            # Only a server that stops cancels a request, and the task ends here.
            if exchange.has_responded:
                await exchange.abort()
            else:
                error = RestError(Code.KAFKA_RETRIABLE, "the REST proxy has stopped during the request -> try again")
                await _respond(exchange, error.status, error.as_json())
        except Exception as cause:
            error = as_rest_error(cause)
            if error.code is Code.NOT_LOGGED_IN:
                exchange.response_headers.append((b"www-authenticate", b'Basic realm="REST proxy"'))
            if error.code is Code.METHOD_NOT_ALLOWED:
                exchange.response_headers.append((b"allow", ", ".join(error.details["methods"]).encode()))
            if not exchange.has_responded:
                await _respond(exchange, error.status, error.as_json())
        finally:
            exchange.end()
            self._requests.remove(task)

    async def _serve(self, exchange: Exchange, segments: list[str]) -> None:
        if self._admit_web_page(exchange) and exchange.method == "OPTIONS":
            exchange.response_headers += _PREFLIGHT_HEADERS
            await exchange.respond(204)
        elif exchange.method == "GET" and segments in ([], ["openapi.json"]):
            body = json_text.dump(openapi.description() if segments else {})
            await exchange.respond(200, body, "application/json")
        else:
            route, path = find_route(exchange.method, segments)
            caller = await self._callers.find(exchange.headers.get("authorization", ""))
            with caller.in_use():
                result = await route.handle(Call(exchange, path, caller, self._callers, self._instances))
            if result is None:
                await exchange.respond(204)
            elif result is not RESPONDED:
                await _respond(exchange, 200, result)

    def _admit_web_page(self, exchange: Exchange) -> bool:
        """Return whether a page of an allowed origin has sent the request. Raises RestError for any other page."""
        headers = exchange.headers
        if (origin := headers.get("origin")) in self._origins:
            exchange.response_headers += [
                (b"access-control-allow-origin", str(origin).encode()),
                (b"access-control-allow-credentials", b"true"),
                (b"vary", b"origin"),
            ]
            return True
        # A page can send a GET without an origin, and reading moves an instance on.
        is_foreign = headers.get("sec-fetch-site") in ("cross-site", "same-site")
        if is_foreign or is_from_web_page(headers, is_on_loopback=self._is_on_loopback):
            cure = "send the request from a program, or list the page's origin with --allow-origin"
            raise RestError(Code.FORBIDDEN, f"the REST proxy does not serve this web page -> {cure}")
        return False

    async def close_idle(self) -> None:
        """Run for as long as the proxy does."""
        while True:
            await asyncio.sleep(_IDLE_CHECK_S)
            await self._instances.remove_idle()
            await self._callers.close_idle()

    async def close(self) -> None:
        """Let the instances leave their groups, so that other members need not wait for their sessions to expire."""
        # The requests have been cancelled, and an instance is idle only once its requests have ended.
        if self._requests:
            await asyncio.wait(self._requests, timeout=_STOP_S)
        await self._instances.remove_idle(idle_s=0)
        await self._callers.close_idle(idle_s=0)


async def _respond(exchange: Exchange, status: int, result: object) -> None:
    accepts_plain = exchange.headers.get("accept", "").startswith("application/json")
    await exchange.respond(status, json_text.dump(result), "application/json" if accepts_plain else V2_MEDIA_TYPE)
