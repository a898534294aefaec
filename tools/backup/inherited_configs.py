"""Decides which of the configs that a topic inherits from its brokers a copy in another cluster must set. No I/O."""

from collections.abc import Callable, Mapping
from math import inf
from typing import Final

from cluster.config.inherited_keys import ALWAYS_SET, DURABILITY, FLUSHING, KEPT_EQUAL

#: Maps a value to a number that is higher if records are safer.
_SAFETY: Final[Mapping[str, Callable[[str], float]]] = {
    **dict.fromkeys(("delete.retention.ms", "min.compaction.lag.ms", "min.insync.replicas"), int),
    **dict.fromkeys(FLUSHING, lambda text: -int(text)),
    **dict.fromkeys(("retention.bytes", "retention.ms"), lambda text: inf if int(text) < 0 else int(text)),
    "unclean.leader.election.enable": lambda text: text.strip().lower() != "true",
}


def configs_to_set(inherited: Mapping[str, str], defaults: Mapping[str, str]) -> dict[str, str]:
    """`defaults` are the values that the copy would inherit."""
    return {
        key: value
        for key, value in inherited.items()
        if key in ALWAYS_SET
        or (key in KEPT_EQUAL and value != defaults[key])
        or (key in DURABILITY and is_less_safe(key, defaults[key], value))
    }


def is_less_safe(key: str, value: str, original: str) -> bool:
    """Return whether `value` can lose or remove records that `original` keeps."""
    if key == "cleanup.policy":
        return any(policy in value and policy not in original for policy in ("compact", "delete"))
    return key in _SAFETY and _SAFETY[key](value) < _SAFETY[key](original)
