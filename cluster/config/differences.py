"""What holds if the nodes of a cluster have different values for a key. No I/O.

Each key declares whether the brokers agree on its value, or why each node may use its own.

Differs from Kafka, where each broker acts on its own values, so that one file can delete records on all replicas.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.policies import Agreed
from cluster.config.properties import BrokerProperties
from cluster.config.values import INT_MAX

#: Returns the value that holds, given the valid values of several brokers. The first value is this broker's own.
Rule = Callable[[Sequence[str]], str]


def _largest(values: Sequence[str]) -> str:
    return max(values, key=int)


def _smallest(values: Sequence[str]) -> str:
    return min(values, key=int)


def _largest_limit(values: Sequence[str]) -> str:
    """A negative value is no limit."""
    return max(values, key=lambda value: (int(value) < 0, int(value)))


def _shared_elements(values: Sequence[str]) -> str:
    return ",".join(each for each in values[0].split(",") if all(each in value.split(",") for value in values))


def _most_common(values: Sequence[str]) -> str:
    return Counter(values).most_common(1)[0][0]


_RULES: Final[Mapping[Agreed, Rule]] = {
    Agreed.LARGEST: _largest,
    Agreed.SMALLEST: _smallest,
    Agreed.LARGEST_LIMIT: _largest_limit,
    Agreed.SHARED_ELEMENTS: _shared_elements,
    Agreed.MOST_COMMON: _most_common,
}
AGREED_KEYS: Final[Mapping[str, Rule]] = {
    name: _RULES[key.differing] for name, key in BROKER_KEYS.items() if isinstance(key.differing, Agreed)
}

#: What a coordinator uses until its broker has read another broker's file, because that file may accept anything.
NO_COORDINATOR_LIMITS: Final[Mapping[str, str]] = {
    "transaction.max.timeout.ms": str(INT_MAX),
    "offset.metadata.max.bytes": str(INT_MAX),
    "group.min.session.timeout.ms": "1",
    "group.max.session.timeout.ms": str(INT_MAX),
    "group.max.size": str(INT_MAX),
}


def normal_text(name: str, text: str) -> str:
    """Return the one spelling of a value of an agreed key. Raises ConfigError."""
    value = BROKER_KEYS[name].parse(text)
    return ",".join(sorted(set(value))) if isinstance(value, tuple) else str(value)


def agreed_values_of(properties: BrokerProperties) -> dict[str, str]:
    """Return what a node's file says, or leaves at its default, for each agreed key."""
    texts = {key.broker_key: properties.topic_default(key) for key in TOPIC_KEYS.values() if key.broker_key}
    return {name: normal_text(name, texts.get(name, properties.text(name) or "")) for name in AGREED_KEYS}
