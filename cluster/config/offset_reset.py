"""Parses the `by_duration` strategy of `auto.offset.reset` and `share.auto.offset.reset`. Source: KIP-1106."""

import re
from typing import Final

_BY_DURATION: Final = re.compile(
    r"by_duration:P(?=[0-9T])(?:([0-9]{1,9})D)?"
    r"(?:T(?=[0-9])(?:([0-9]{1,12})H)?(?:([0-9]{1,12})M)?(?:([0-9]{1,15}(?:\.[0-9]{0,9})?)S)?)?",
    re.IGNORECASE,
)
_UNITS_MS: Final = (86_400_000, 3_600_000, 60_000, 1000)


def reset_duration_ms(strategy: str) -> int | None:
    """Return the duration in a value such as `by_duration:PT1H30M`, or None if the value is not of that form."""
    match = _BY_DURATION.fullmatch(strategy.strip())
    if match is None:
        return None
    return round(sum(float(part or 0) * unit_ms for part, unit_ms in zip(match.groups(), _UNITS_MS, strict=True)))
