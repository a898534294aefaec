"""The proxy's process: the relay, and the HTTP API that controls its faults."""

import asyncio
import socket
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import asdict
from functools import partial
from typing import Any, Final

import uvicorn
from starlette.applications import Starlette
from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route
from starlette.types import ASGIApp

from cluster.wire.registry import APIS
from testkit.proxy.refusals import ERRORS
from testkit.proxy.relay import Proxy
from testkit.proxy.rules import ACTIONS, Fault, Faults, InvalidFault, selectors_of
from tools.http.access import AccessPolicy
from tools.http.arguments import Arguments, BadRequest
from tools.http.server import guard, read_json, server_config
from tools.waiting import wait_until

_TEXTS: Final = ("topic", "group", "client", "error")


async def _list(faults: Faults, _: Arguments) -> Any:
    return [asdict(each) for each in faults.by_id.values()]


async def _choices(faults: Faults, _: Arguments) -> Any:
    """The APIs that can be refused come first, as they are the ones that applications depend on most."""
    names = dict.fromkeys([*ERRORS, *sorted(api.name for api in APIS.values())])
    apis = {name: {"selectors": selectors_of(name), "errors": ERRORS.get(name, ())} for name in names}
    return {"actions": ACTIONS, "apis": apis}


async def _add(faults: Faults, given: Arguments) -> Any:
    fields: dict[str, Any] = {name: given.text(name, "") for name in _TEXTS}
    fields |= {name: given.number(name, 0) for name in ("after", "delay_ms")}
    count = given.number("count", 0, low=1)
    return asdict(faults.add(Fault(given.text("action"), given.text("api"), count=count, **fields)))


async def _wait(faults: Faults, given: Arguments) -> Any:
    fault = faults.get(given.number("id"))
    count = given.number("count", 1, low=1)
    if 0 < fault.count < count:
        raise InvalidFault(f"fault {fault.id} has a count of {fault.count} -> wait for no more than that")

    async def obstacle() -> str | None:
        advice = "check its selectors, and that the client connects to the proxy"
        fired = faults.get(fault.id).fired
        return None if fired >= count else f"fault {fault.id} has fired {fired} of {count} times -> {advice}"

    await wait_until(obstacle, given.number("timeout_ms", 30_000))
    return asdict(fault)


async def _clear(faults: Faults, given: Arguments) -> Any:
    ids = [faults.get(given.number("id")).id] if given.has("id") else list(faults.by_id)
    return [asdict(faults.by_id.pop(each)) for each in ids]


async def _respond(
    handler: Callable[[Arguments], Awaitable[Any]], known: tuple[str, ...], request: Request
) -> Response:
    try:
        values = await read_json(request) if request.method == "POST" else {}
        given = Arguments(values)
        # A misspelled selector would select every request.
        if unknown := values.keys() - known:
            raise BadRequest(f"there is no field {min(unknown)!a} -> use {', '.join(known)}")
        return JSONResponse(await handler(given))
    except (BadRequest, InvalidFault, ClientDisconnect, TimeoutError) as error:
        return JSONResponse({"error": str(error)}, 504 if isinstance(error, TimeoutError) else 400)


def create_app(faults: Faults) -> ASGIApp:
    routes = [
        Route(f"/api/{path}", partial(_respond, partial(handler, faults), fields), methods=[method])
        for method, path, handler, fields in (
            ("GET", "faults", _list, ()),
            ("GET", "fault/choices", _choices, ()),
            ("POST", "fault/add", _add, ("action", "api", *_TEXTS, "count", "after", "delay_ms")),
            ("POST", "fault/wait", _wait, ("id", "count", "timeout_ms")),
            ("POST", "fault/clear", _clear, ("id",)),
        )
    ]
    return partial(guard, Starlette(routes=routes), AccessPolicy())


async def serve(control: socket.socket, listeners: Mapping[int, socket.socket]) -> None:
    """Serve until SIGTERM. `listeners` has a socket for the port of each broker."""
    proxy = Proxy()
    await asyncio.gather(*(proxy.port_for(port, listener) for port, listener in listeners.items()))
    await uvicorn.Server(server_config(create_app(proxy.faults))).serve([control])
