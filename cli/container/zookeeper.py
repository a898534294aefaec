"""Recognizes the container that was ZooKeeper, and lets a broker wait for the controller that runs there."""

import logging
import socket
import subprocess
import time
from collections.abc import Callable
from typing import Final

from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from controller.kafka_clients import ZOOKEEPER_RESPONSES

log = logging.getLogger(__name__)

_TIMEOUT_S: Final = 2.0
_RETRY_S: Final = 0.2
_FIRST_WARNING_S: Final = 10.0
_WARNING_INTERVAL_S: Final = 60.0


def is_named_zookeeper() -> bool:
    """Some of ZooKeeper's images need no variable, so only the name of the service tells what the container is."""
    try:
        # Unlike a lookup in this process, a program can be given a time limit.
        named, own = (
            subprocess.run(["getent", "ahosts", name], capture_output=True, text=True, timeout=_TIMEOUT_S).stdout
            for name in ("zookeeper", socket.gethostname())
        )
    except (OSError, subprocess.TimeoutExpired):
        return False
    return not _addresses(named).isdisjoint(_addresses(own))


def _addresses(lines: str) -> set[str]:
    return {line.partition(" ")[0] for line in lines.splitlines()}


def wait_for_controller(address: Endpoint, single_node_cure: str, report: Callable[[str], None]) -> None:
    """Return once a controller responds, and `report` why not until then. Raises ConfigError for a real ZooKeeper."""
    cure = (
        f"give the service {address.host} this broker's image and the variable ZOOKEEPER_CLIENT_PORT={address.port}, "
        f"so that it runs a controller; or, if this is the only broker, {single_node_cure}"
    )
    warn_at_s = time.monotonic() + _FIRST_WARNING_S
    while True:
        try:
            with socket.create_connection((address.host, address.port), _TIMEOUT_S) as connection:
                connection.sendall(b"srvr")
                with connection.makefile("rb") as stream:
                    response = stream.read(len(ZOOKEEPER_RESPONSES[b"srvr"]))
            reason = "the connection was closed"
        except (OSError, UnicodeError) as error:
            response, reason = b"", getattr(error, "strerror", None) or str(error)
        if b"Blumfeld" in response:
            return
        if response:
            raise ConfigError(f"{address} is not a controller, and a real ZooKeeper cannot be used: {cure}")
        text = f"no controller responds at {address}, the address in zookeeper.connect ({reason}): {cure}"
        report(text)
        if time.monotonic() >= warn_at_s:
            log.warning("%s", text)
            warn_at_s = time.monotonic() + _WARNING_INTERVAL_S
        time.sleep(_RETRY_S)
