"""Lets users write a topic's durations and sizes with a unit, such as `retention.ms=7d`. No I/O."""

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Final, TypeVar

ValueT = TypeVar("ValueT", str, str | None)

_AMOUNT: Final = re.compile(r"\s*([0-9]{1,19}(?:,[0-9]{3}(?=[, ])){0,4}(?:\.[0-9]{1,9})?)\s*([a-zA-Z]+)\s*")
_NAMED_MS: Final = {"second": 1000, "minute": 60_000, "hour": 3_600_000, "day": 86_400_000}
#: The end of a key -> its units. `M` could be minutes or months, so units of time are in lower case.
_UNITS: Final = {
    "ms": {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
    | {f"{name}{plural}": ms for name, ms in _NAMED_MS.items() for plural in ("", "s")},
    "bytes": {"B": 1, "kB": 1000}
    | {f"{prefix}B": 1000**power for power, prefix in enumerate("KMGT", 1)}
    | {f"{prefix}iB": 1024**power for power, prefix in enumerate("KMGT", 1)},
}


def without_units(configs: Mapping[str, ValueT]) -> dict[str, ValueT]:
    """Return the values as brokers take them. Anything else stays as it is, for the broker to judge."""
    plain = dict(configs)
    for key, value in configs.items():
        amount = _AMOUNT.fullmatch(value or "")
        if amount and (factor := _UNITS.get(key.rpartition(".")[2], {}).get(amount[2])):
            plain[key] = str(round(Decimal(amount[1].replace(",", "")) * factor))
    return plain
