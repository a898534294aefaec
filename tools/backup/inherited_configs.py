"""Decides which of the configs that a topic inherits from its brokers a copy in another cluster must set. No I/O."""

from collections.abc import Callable, Mapping
from math import inf
from typing import Final

from cluster.config.inherited_keys import ALWAYS_SET, DURABILITY, KEPT_EQUAL
from cluster.config.keys import TOPIC_KEYS
from cluster.config.policies import Safer

#: Maps a value to a number that is higher if records are safer.
_SAFETY: Final[Mapping[Safer, Callable[[str], float]]] = {
    Safer.LARGER: int,
    Safer.SMALLER: lambda text: -int(text),
    Safer.LARGER_LIMIT: lambda text: inf if int(text) < 0 else int(text),
    Safer.FALSE: lambda text: text.strip().lower() != "true",
    Safer.NEITHER: lambda _: 0,
}


def configs_to_set(inherited: Mapping[str, str], defaults: Mapping[str, str]) -> dict[str, str]:
    """`defaults` are the values that the copy would inherit. They lack the keys that its cluster does not know."""
    return {
        key: value
        for key, value in inherited.items()
        if key in ALWAYS_SET
        or (key in KEPT_EQUAL and value != defaults.get(key, value))
        or (key in DURABILITY and is_less_safe(key, defaults[key], value))
    }


def is_less_safe(key: str, value: str, original: str) -> bool:
    """Return whether `value` can lose or remove records that `original` keeps."""
    if (declared := TOPIC_KEYS.get(key)) is None:
        return False
    if declared.safer is Safer.FEWER_ELEMENTS:
        return any(each in value and each not in original for each in declared.choices)
    return _SAFETY[declared.safer](value) < _SAFETY[declared.safer](original)
