"""The API of the page for faults of requests. The fault proxy itself checks and keeps the faults."""

import asyncio
from typing import Any

from tools.console.fault_control import FaultControl
from tools.console.session import Session
from tools.http.access import READ_ONLY_REFUSAL
from tools.http.arguments import Arguments, BadRequest
from tools.positions import duration_ms


async def list_faults(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the faults, and the bootstrap servers whose clients meet them."""
    control = _control(session)
    return {"faults": await asyncio.to_thread(control.call, "faults"), "proxy_servers": control.proxy_servers()}


async def choices(session: Session, arguments: Arguments) -> Any:
    return await asyncio.to_thread(_control(session).call, "fault/choices")


async def add(session: Session, arguments: Arguments) -> Any:
    """Take the fields of the proxy's API, or a `delay` such as `500ms` instead of `delay_ms`."""
    fields = arguments.without("delay")
    if arguments.has("delay"):
        fields["delay_ms"] = duration_ms(delay := arguments.text("delay"))
        # A bare number would be seconds, although the list shows milliseconds.
        if not fields["delay_ms"] or not delay.strip()[-1].isalpha():
            raise BadRequest(f"{delay!r} is not a duration above 0 with a unit -> use 500ms, 2s, 10m, 1h")
    return await asyncio.to_thread(_control(session).call, "fault/add", fields)


async def clear(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Remove the fault with this `id`, or without one all faults."""
    return {"faults": await asyncio.to_thread(_control(session).call, "fault/clear", arguments.without())}


def _control(session: Session) -> FaultControl:
    if session.read_only:
        raise BadRequest(READ_ONLY_REFUSAL)
    if session.faults is None:
        advice = "start a cluster with blumfeld up --faults, and open its console"
        raise BadRequest(f"faults of requests need a local cluster -> {advice}")
    return session.faults
