"""Recognizes the container that was ZooKeeper, and lets a broker wait for the controller that runs there."""

import logging
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from typing import Final

from cluster.config.values import ConfigError
from cluster.config.zookeeper import voters_in
from cluster.ids import Endpoint

log = logging.getLogger(__name__)

_SERVICE_NAMES: Final = ("zookeeper", "zk")
_TIMEOUT_S: Final = 2.0
_STATUS_BYTES_MAX: Final = 4096
_RETRY_S: Final = 0.2
_FIRST_WARNING_S: Final = 10.0
_WARNING_INTERVAL_S: Final = 60.0


def is_named_zookeeper() -> bool:
    """Some of ZooKeeper's images need no variable, so only the name of the service tells what the container is."""
    with ThreadPoolExecutor() as pool:
        own, *named = pool.map(_addresses, (socket.gethostname(), *_SERVICE_NAMES))
    return any(own & each for each in named)


def _addresses(name: str) -> set[str]:
    try:
        # Unlike a lookup in this process, a program can be given a time limit.
        lines = subprocess.run(["getent", "ahosts", name], capture_output=True, text=True, timeout=_TIMEOUT_S).stdout
    except (OSError, subprocess.TimeoutExpired):
        return set()
    return {line.partition(" ")[0] for line in lines.splitlines()}


def wait_for_voters(addresses: Sequence[Endpoint], single_node_cure: str, report: Callable[[str], None]) -> str:
    """Return controller.quorum.voters once a controller responds, and `report` why none does until then.

    Raises ConfigError for a real ZooKeeper, and for several servers that are not one ensemble.
    """
    services = " and ".join(f"{each.host} with ZOOKEEPER_CLIENT_PORT={each.port}" for each in addresses)
    cure = f"run this broker's image in the service {services}; or, if this is the only broker, {single_node_cure}"
    reason, warn_at_s = "no response yet", time.monotonic() + _FIRST_WARNING_S
    for address in cycle(addresses):
        text = f"no controller responds at the address in zookeeper.connect ({reason}): {cure}"
        report(text)
        if time.monotonic() >= warn_at_s:
            log.warning("%s", text)
            warn_at_s = time.monotonic() + _WARNING_INTERVAL_S
        try:
            if status := request_status(address):
                break
            reason = f"{address} closed the connection"
        except (OSError, UnicodeError) as error:
            reason = f"{address}: {getattr(error, 'strerror', None) or error}"
        time.sleep(_RETRY_S)
    if (voters := voters_in(status, address)) is None:
        raise ConfigError(f"{address} is not a controller, and a real ZooKeeper cannot be used: {cure}")
    if len(addresses) > 1 and "," not in voters:
        raise ConfigError(
            f"zookeeper.connect names several servers, but {address} has no list of servers, so brokers could form "
            f"separate clusters: name only {min(map(str, addresses))}, in every broker"
        )
    return voters


def request_status(address: Endpoint) -> bytes:
    """Return the response to ZooKeeper's word `srvr`. Raises OSError, and UnicodeError for an invalid host name."""
    with socket.create_connection((address.host, address.port), _TIMEOUT_S) as connection:
        connection.sendall(b"srvr")
        with connection.makefile("rb") as stream:
            return stream.read(_STATUS_BYTES_MAX)
