"""Decides which of the configs that a topic inherits from its brokers a copy in another cluster must set. No I/O."""

from collections.abc import Mapping

from cluster.config.inherited_keys import ALWAYS_SET, DURABILITY, KEPT_EQUAL
from cluster.config.losses import is_less_safe


def configs_to_set(inherited: Mapping[str, str], defaults: Mapping[str, str]) -> dict[str, str]:
    """`defaults` are the values that the copy would inherit. They lack the keys that its cluster does not know."""
    return {
        key: value
        for key, value in inherited.items()
        if key in ALWAYS_SET
        or (key in KEPT_EQUAL and value != defaults.get(key, value))
        or (key in DURABILITY and is_less_safe(key, defaults[key], value))
    }
