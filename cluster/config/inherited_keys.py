"""The keys that a topic may inherit from its brokers, and which of them its copy in another cluster sets. No I/O."""

from collections.abc import Mapping
from typing import Final

from cluster.config.keys import TOPIC_KEYS
from cluster.config.losses import is_less_safe, is_same
from cluster.config.policies import Copy, Own


def _keys(copy: Copy) -> tuple[str, ...]:
    return tuple(name for name, key in TOPIC_KEYS.items() if key.copy is copy)


ALWAYS_SET: Final = _keys(Copy.ALWAYS)
#: A restored topic keeps these, also if they were built-in defaults of its source.
RETENTION: Final = ("retention.ms", "retention.bytes")
KEPT_EQUAL: Final = _keys(Copy.IF_DIFFERENT)
DURABILITY: Final = _keys(Copy.IF_LESS_SAFE)
#: The other keys of `DURABILITY` have their defaults in the metadata.
FLUSHING: Final = tuple(name for name in DURABILITY if TOPIC_KEYS[name].differing is Own.STORAGE)
_BUILT_IN: Final = {name: key.default or "" for name, key in TOPIC_KEYS.items()}


def configs_to_set(inherited: Mapping[str, str], defaults: Mapping[str, str] = _BUILT_IN) -> dict[str, str]:
    """`defaults` are the values that the copy would inherit. They lack the keys that its cluster does not know."""
    return {
        key: value
        for key, value in inherited.items()
        if key in ALWAYS_SET
        or (key in KEPT_EQUAL and not is_same(key, value, defaults.get(key, value)))
        or (key in DURABILITY and is_less_safe(key, defaults[key], value))
    }
