"""Makes TCP connections to the host names of other nodes, also while name lookups are slow.

Every connection looks the name up, because nodes move. If the lookup takes long, the name's last addresses are tried
meanwhile. That is safe, because a process refuses the requests for another (`receivers.py`).
"""

import asyncio
import os
import socket
from concurrent.futures import Future
from contextlib import suppress
from ipaddress import ip_address
from threading import Thread
from typing import Final

from cluster.ids import Endpoint
from cluster.net.failures import discard_outcome
from cluster.structures.bounded_dicts import evict_oldest
from cluster.timeouts import ATTEMPT_MS

#: A further attempt follows if an address does not respond for this long. It allows for one retransmission of the SYN.
CONNECT_S: Final = 2 * ATTEMPT_MS / 1000
_SLOW_LOOKUP_S: Final = 0.1
_NAMES_MAX: Final = 1024

_Addresses = list[tuple[socket.AddressFamily, str]]


class Connector:
    def __init__(self) -> None:
        self._last_addresses: dict[str, _Addresses] = {}

    async def connect(self, peer: Endpoint) -> socket.socket:
        """Raises OSError."""
        lookup = asyncio.ensure_future(self._look_up(peer.host))
        lookup.add_done_callback(discard_outcome)
        await asyncio.wait((lookup,), timeout=_SLOW_LOOKUP_S)
        if not lookup.done() and peer.host in self._last_addresses:
            early = asyncio.ensure_future(_connect_to_first(self._last_addresses[peer.host], peer.port))
            try:
                await asyncio.wait((lookup, early), return_when=asyncio.FIRST_COMPLETED)
                if early.done():
                    with suppress(OSError):
                        return early.result()
            finally:
                early.cancel()
        return await _connect_to_first(await lookup, peer.port)

    async def _look_up(self, host: str) -> _Addresses:
        addresses = self._last_addresses[host] = await _addresses(host)
        if len(self._last_addresses) > _NAMES_MAX:
            evict_oldest(self._last_addresses)
        return addresses


async def _connect_to_first(addresses: _Addresses, port: int) -> socket.socket:
    """Return a socket connected to the first reachable address. Raises OSError."""
    reason = "the name has no address"
    for family, host in addresses:
        try:
            return await _connect_to(family, Endpoint(host, port))
        except TimeoutError:
            reason = f"no connection within {CONNECT_S:g} s"
        except OSError as error:
            reason = os.strerror(error.errno) if error.errno else str(error)
    raise OSError(reason)


async def _connect_to(family: socket.AddressFamily, address: Endpoint) -> socket.socket:
    connected = socket.socket(family, socket.SOCK_STREAM)
    try:
        connected.setblocking(False)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        async with asyncio.timeout(CONNECT_S):
            await asyncio.get_running_loop().sock_connect(connected, (address.host, address.port))
    except BaseException:
        connected.close()
        raise
    return connected


async def _addresses(host: str) -> _Addresses:
    """Resolve `host`. Raises OSError.

    Each lookup gets its own thread. The event loop's pool runs only two at a time, so slow lookups of a dead node's
    name would delay connections to the nodes that replace it.
    """
    with suppress(ValueError):
        return [(socket.AF_INET6 if ip_address(host).version == 6 else socket.AF_INET, host)]
    result: Future[_Addresses] = Future()
    result.set_running_or_notify_cancel()

    def look_up() -> None:
        try:
            found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
            result.set_result(list(dict.fromkeys((info[0], str(info[4][0])) for info in found)))
        except (OSError, UnicodeError) as error:
            result.set_exception(OSError(f"the name {host} cannot be resolved: {getattr(error, 'strerror', error)}"))

    Thread(target=look_up, name="name-lookup", daemon=True).start()
    return await asyncio.wrap_future(result)
