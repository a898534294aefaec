"""Connects to a host name through whichever of its addresses responds.

Each address counts as a server, as in librdkafka. An attempt includes the handshakes, because the kernel of a frozen
process still accepts connections.

Source: KIP-302 (all addresses of a name), RFC 8305 (overlapping attempts).
"""

import asyncio
import socket
from collections.abc import Callable, Collection, Coroutine
from contextlib import suppress
from typing import Any, Final

from client.errors import AuthenticationError, ClientError, disconnected
from client.network.connection import Connection, os_reason
from cluster.errors import ErrorCode
from cluster.ids import Endpoint

#: Maximum wait for a connection attempt before the next address is tried in parallel.
_STAGGER_MS_MAX: Final = 250


def stagger_s(connect_timeout_ms: int) -> float:
    return min(_STAGGER_MS_MAX, connect_timeout_ms // 4) / 1000


async def resolve(endpoint: Endpoint, timeout_ms: int) -> list[str]:
    """Return the addresses of a host, in the system's order. Raises ClientError."""
    for family in (socket.AF_INET, socket.AF_INET6):
        with suppress(OSError, ValueError):
            socket.inet_pton(family, endpoint.host)
            return [endpoint.host]
    try:
        async with asyncio.timeout(timeout_ms / 1000):
            loop = asyncio.get_running_loop()
            found = await loop.getaddrinfo(endpoint.host, endpoint.port, type=socket.SOCK_STREAM)
    except TimeoutError:
        reason = f"the host name was not resolved within {timeout_ms} ms"
    except OSError as error:
        reason = os_reason(error)
    except UnicodeError:
        reason = "the host name is not valid"
    else:
        # A link-local address needs its scope.
        return list(dict.fromkeys(f"{at[0]}%{at[-1]}" if len(at) > 2 and at[-1] else str(at[0]) for *_, at in found))
    raise disconnected(f"broker {endpoint}", f"cannot connect: {reason}")


async def open_any(
    addresses: list[str], open_one: Callable[[str], Coroutine[Any, Any, Connection]], delay_s: float
) -> Connection:
    """Return the first connection that opens. An attempt that takes `delay_s` overlaps the next. Raises ClientError."""
    if len(addresses) == 1:
        return await open_one(addresses[0])
    untried, found = addresses[::-1], None
    attempts: list[asyncio.Task[Connection]] = []
    try:
        while untried or not all(each.done() for each in attempts):
            if untried:
                attempts.append(asyncio.create_task(open_one(untried.pop()), name="connect to an address"))
            if pending := [each for each in attempts if not each.done()]:
                await asyncio.wait(pending, timeout=delay_s if untried else None, return_when=asyncio.FIRST_COMPLETED)
            for attempt in (each for each in attempts if each.done()):
                # All brokers share the same users, and trying each would look like password guessing.
                if (error := attempt.exception()) is None or is_rejected_password(error):
                    found = attempt.result()
                    return found
        raise max(filter(None, (each.exception() for each in attempts)), key=_specificity)
    finally:
        discard(attempts, found)


def is_rejected_password(error: BaseException) -> bool:
    return isinstance(error, AuthenticationError) and error.code is ErrorCode.SASL_AUTHENTICATION_FAILED


def _specificity(error: BaseException) -> tuple[bool, bool]:
    """The error of an address that has responded says more than that of one that is unreachable."""
    is_network = isinstance(error, ClientError) and error.code is ErrorCode.NETWORK_EXCEPTION
    return not is_network, not isinstance(error.__cause__, ConnectionRefusedError)


def discard(attempts: Collection["asyncio.Task[Connection]"], kept: Connection | None) -> None:
    """End the attempts, and close all their connections but `kept`."""

    def close(attempt: "asyncio.Task[Connection]") -> None:
        if not attempt.cancelled() and attempt.exception() is None and attempt.result() is not kept:
            attempt.result().abort()

    for attempt in attempts:
        attempt.cancel()
        attempt.add_done_callback(close)
