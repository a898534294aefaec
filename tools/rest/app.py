"""The ASGI application: refuses foreign web pages, logs the caller in, and runs the route."""

import asyncio
from contextlib import nullcontext
from typing import Any, Final

from starlette.types import Receive, Scope, Send

from tools.http.routing import segments_of
from tools.rest import json_text, openapi
from tools.rest.call import RESPONDED, Call
from tools.rest.callers import Callers
from tools.rest.errors import Code, RestError, as_rest_error
from tools.rest.exchange import Exchange, body_budget
from tools.rest.fields import check_spelling
from tools.rest.formats import V2_MEDIA_TYPE
from tools.rest.instances import Instances
from tools.rest.routes import find_route
from tools.rest.settings import RestSettings
from tools.rest.shares import Shares

_IDLE_CHECK_S: Final = 5.0
_STOP_S: Final = 2.0
#: The requests of logged-in users that are in progress. With its reserve, this is below the limit of connections.
_REQUESTS_MAX: Final = 400
_PREFLIGHT_HEADERS: Final = [
    (b"access-control-allow-methods", b"GET, POST, DELETE"),
    (b"access-control-allow-headers", b"authorization, content-type, accept, last-event-id"),
    (b"access-control-max-age", b"600"),
]


class App:
    def __init__(self, settings: RestSettings, *, needs_login: bool) -> None:
        self._guard = settings.guard
        self._creates_topics = settings.creates_topics
        self._callers = Callers(settings, needs_login=needs_login)
        self._instances = Instances()
        self._budget = body_budget()
        self._shares = Shares(_REQUESTS_MAX, f"{_REQUESTS_MAX} requests are in progress -> try again later")
        self._requests: set[asyncio.Task[Any]] = set()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        exchange = Exchange(scope, receive, send, self._budget)
        task = asyncio.current_task()
        assert task is not None
        self._requests.add(task)
        try:
            await self._serve(exchange, segments_of(scope))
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
        if self._admit_web_page(exchange, segments) and exchange.method == "OPTIONS":
            exchange.response_headers += _PREFLIGHT_HEADERS
            await exchange.respond(204)
        elif exchange.method == "GET" and segments in ([], ["openapi.json"]):
            body = json_text.dump(openapi.description() if segments else {})
            await exchange.respond(200, body, "application/json")
        else:
            route, path = find_route(exchange.method, segments)
            caller = await self._callers.find(exchange.headers.get("authorization", ""))
            exchange.user = caller.user
            # Confluent's proxy ignores unknown parameters on its routes.
            if route.query and "instance" not in path:
                check_spelling((name for name, _ in exchange.parameters), route.query.split())
            with self._shares.one_for(caller.user) if caller.user else nullcontext(), caller.in_use():
                call = Call(exchange, path, caller, self._callers, self._instances, self._creates_topics)
                result = await route.handle(call)
            if result is None:
                await exchange.respond(204)
            elif result is not RESPONDED:
                await _respond(exchange, 200, result)

    def _admit_web_page(self, exchange: Exchange, segments: list[str]) -> bool:
        """Return whether a page of an allowed origin has sent the request. Raises RestError for any other page."""
        headers = exchange.headers
        if (origin := headers.get("origin")) in self._guard.origins:
            exchange.response_headers += [
                (b"access-control-allow-origin", str(origin).encode()),
                (b"access-control-allow-credentials", b"true"),
                (b"vary", b"origin"),
            ]
            return True
        # A read moves an instance on.
        refusal = self._guard.refusal(exchange.method, headers, changes_state=segments[:1] == ["consumers"])
        if refusal is not None:
            raise RestError(Code.FORBIDDEN, f"the REST proxy {refusal}")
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
    is_plain = exchange.is_v3 or exchange.headers.get("accept", "").startswith("application/json")
    media_type = "application/json" if is_plain else V2_MEDIA_TYPE
    await exchange.respond_and_forget(status, json_text.dump(result), media_type)
