"""Reads the names and values of quotas as users write them, and describes whom a quota limits. No I/O."""

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Final

from cluster.config.values import did_you_mean
from cluster.diagnostics.printable import one_line
from cluster.security.quotas import (
    CONNECTION_CREATION_RATE,
    CONSUMER_BYTE_RATE,
    CONTROLLER_MUTATION_RATE,
    PRODUCER_BYTE_RATE,
    REQUEST_PERCENTAGE,
)
from tools.names import check_name, check_user_name

_NAMES: Final = (
    PRODUCER_BYTE_RATE,
    CONSUMER_BYTE_RATE,
    REQUEST_PERCENTAGE,
    CONTROLLER_MUTATION_RATE,
    CONNECTION_CREATION_RATE,
)
_VALUE: Final = re.compile(r"([0-9]+(?:\.[0-9]+)?) ?(?:([kMG])(i?)B?)?", re.ASCII | re.IGNORECASE)
_UNITS: Final = {"k": 1, "m": 2, "g": 3}


class QuotaError(ValueError):
    """An unknown quota or an invalid value."""


def quota_name(text: str) -> str:
    name = text.strip().lower().replace("-", "_").replace(".", "_")
    if name not in _NAMES:
        raise QuotaError(f"there is no quota {text}{did_you_mean(name, _NAMES)}: choose from {', '.join(_NAMES)}")
    return name


def parse_limit(name: str, text: str) -> float:
    match = _VALUE.fullmatch(text.strip())
    if match is None or (match[2] and "byte" not in name):
        expected = "bytes per second, such as 500000, 500k or 2Mi" if "byte" in name else "a number"
        raise QuotaError(f"{name}={text!r} is not valid: expected {expected}")
    unit = (1024 if match[3] else 1000) ** _UNITS[match[2].lower()] if match[2] else 1
    return float(Decimal(match[1]) * unit)


def check_entity(entity: Mapping[str, str | None], limits: Mapping[str, float | None]) -> None:
    """Refuse to set a limit for a name that no client has. Raises ConfigError."""
    if all(value is None for value in limits.values()):
        return
    for kind, name in entity.items():
        if name is not None and kind == "user":
            check_user_name(name)
        elif name is not None:
            check_name(kind, name)


def entity_text(entity: Mapping[str, str | None]) -> str:
    """Format an entity, such as `user alice, any other client-id`."""
    return ", ".join(
        f"any other {kind}" if name is None else f"{kind} {one_line(name)}" for kind, name in entity.items()
    )
