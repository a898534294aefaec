"""Parse `max.connections.per.ip.overrides`, the connection limits for individual addresses."""

from collections.abc import Mapping
from functools import lru_cache
from types import MappingProxyType

from cluster.config.values import ConfigError


@lru_cache(maxsize=16)
def connection_overrides(text: str) -> Mapping[str, int]:
    """Return the connection limit for each address in `text`. Raises ConfigError."""
    limits: dict[str, int] = {}
    for entry in filter(None, map(str.strip, text.split(","))):
        address, separator, count = entry.rpartition(":")
        if not separator or not address or not (count.isascii() and count.isdigit()):
            raise ConfigError(f"max.connections.per.ip.overrides: {entry!r} is not address:number")
        limits[address.strip("[]")] = int(count)
    return MappingProxyType(limits)
