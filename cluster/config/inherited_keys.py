"""The keys that a topic may inherit from its brokers, and that matter for its copy in another cluster."""

from typing import Final

from cluster.config.keys import TOPIC_KEYS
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
