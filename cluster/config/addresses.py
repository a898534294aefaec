"""Host names and addresses in configuration values."""

from ipaddress import ip_address
from typing import Final

from cluster.config.values import ConfigError
from cluster.ids import Endpoint

ANY_ADDRESS: Final = ("", "0.0.0.0", "::")
LOOPBACK_HOSTS: Final = ("localhost", "127.0.0.1", "::1")


def is_loopback(host: str) -> bool:
    """Return whether `host` is reachable only from this machine."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def parse_endpoint(text: str, source: str) -> Endpoint:
    """Parse host:port, with an IPv6 address in brackets. Raises ConfigError that names `source`."""
    host, separator, port = text.rpartition(":")
    if not separator or not (port.isascii() and port.isdigit() and int(port) <= 65535):
        raise ConfigError(f"{source}: {text!r} is not host:port")
    return Endpoint(host.strip("[]"), int(port))
