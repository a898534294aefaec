"""The addresses of a program's databases and APIs, and what their traffic shows. No I/O."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from testkit.local.cluster import HOST
from testkit.proxy.sink_relay import HTTP_REQUEST

_ADDRESS: Final = re.compile(
    r"(?P<before>(?:jdbc:)?(?P<scheme>[a-z][a-z0-9]*)[\w+.-]*://(?:[^/?#]*@)?)?"
    r"(?P<host>\[[0-9a-fA-F:.]+\]|[\w.-]+)(?::(?P<port>[0-9]{1,5}))?(?P<after>[/?#;].*)?",
    re.DOTALL,
)
_DEFAULT_PORTS: Final = {
    "http": 80,
    "https": 443,
    "postgres": 5432,
    "postgresql": 5432,
    "mysql": 3306,
    "redis": 6379,
    "mongodb": 27017,
}
#: The requests that make a write final, best first.
_WRITES: Final = (
    re.compile(rb"(?<![a-z_])commit(?![a-z_])", re.IGNORECASE),
    re.compile(rb"\A(POST|PUT|PATCH|DELETE) |(?i:insert\s|update\s|merge\s)"),
)


@dataclass(frozen=True)
class Sink:
    """A database or an API, whose address the program takes from an environment variable."""

    variable: str
    host: str
    port: int
    #: The variable's value, which may hold a password.
    address: str = field(repr=False)

    def address_through(self, relay_port: int) -> str:
        """Return the variable's value, with the relay in place of the sink."""
        if self.address.isdigit():
            return str(relay_port)
        parts = _ADDRESS.fullmatch(self.address)
        assert parts is not None, "`parse_sink` has accepted it"
        return f"{parts['before'] or ''}{HOST}:{relay_port}{parts['after'] or ''}"


def parse_sink(text: str, environment: Mapping[str, str]) -> Sink:
    """Parse `VARIABLE=ADDRESS`, or the name of a variable that is set. Raises ValueError."""
    variable, _, address = text.partition("=")
    if not (variable.isidentifier() and variable.isascii()):
        raise ValueError("begin with the variable from which the program takes the address, as in DATABASE_URL=URL")
    if not (address := address or environment.get(variable, "")):
        raise ValueError(f"{variable} is not set -> set it, or pass {variable}=URL")
    host, port = HOST, 0
    if address.isascii() and address.isdigit():
        port = int(address)
    elif (parts := _ADDRESS.fullmatch(address)) and "+srv:" not in (parts["before"] or ""):
        host, port = parts["host"].strip("[]"), int(parts["port"] or _DEFAULT_PORTS.get(parts["scheme"], 0))
    if not 0 < port < 2**16:
        raise ValueError(f"{variable} must be a URL with one host and its port, HOST:PORT, or a port of {HOST}")
    return Sink(variable, host, port, address)


class SinkUse:
    """A summary of what a program sends to its sinks while it works on its input."""

    def __init__(self) -> None:
        self.is_used = False
        self.is_http = False
        self._seen: set[re.Pattern[bytes]] = set()

    def observe(self, data: bytes) -> None:
        self.is_used = True
        self.is_http |= bool(HTTP_REQUEST.match(data))
        # A path or a body may hold any word.
        patterns = _WRITES[1:] if self.is_http else _WRITES
        self._seen.update(each for each in patterns if each.search(data))

    @property
    def write_pattern(self) -> re.Pattern[bytes] | None:
        """What marks the program's writes, or None if they cannot be told from its other requests."""
        return next((each for each in _WRITES if each in self._seen), None)
