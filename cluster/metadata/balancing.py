"""The settings of automatic balancing, which controllers, brokers and commands share. No I/O.

A cluster-wide dynamic value overrides a node's static one. The two lists of brokers are state, so they are only read
from the metadata, where they outlast a change of the active controller.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.structures.value_class import value_class

BALANCING_KEY_PREFIX: Final = "blumfeld.balance."
ENABLE: Final = "blumfeld.balance.enable"
#: The brokers that still have to get their share of the replicas.
JOINED_BROKERS: Final = "blumfeld.balance.joined.brokers"
#: The brokers that never get a replica.
DRAINED_BROKERS: Final = "blumfeld.balance.drained.brokers"


@value_class(frozen=True, slots=True, kw_only=True)
class BalanceSettings:
    """The values of the keys `blumfeld.balance.*`."""

    enabled: bool
    settle_ms: int
    #: -1 means never.
    replace_after_ms: int
    moves_max: int
    #: 0 means no limit.
    bytes_per_second: int


def balance_settings(image: MetadataImage, static: BrokerProperties) -> BalanceSettings:
    def number(name: str) -> int:
        return _dynamic_value(image, BALANCING_KEY_PREFIX + name, static.integer(BALANCING_KEY_PREFIX + name))

    return BalanceSettings(
        enabled=is_balancing_enabled(image, static.boolean(ENABLE)),
        settle_ms=number("settle.ms"),
        replace_after_ms=number("replace.after.ms"),
        moves_max=number("moves.max"),
        bytes_per_second=number("bytes.per.second"),
    )


def is_balancing_enabled(image: MetadataImage, static_default: bool) -> bool:
    return bool(_dynamic_value(image, ENABLE, static_default))


def listed_brokers(image: MetadataImage, key: str) -> frozenset[int]:
    """Return the brokers in JOINED_BROKERS or DRAINED_BROKERS."""
    return parse_broker_list(_dynamic_text(image, key))


def parse_broker_list(text: str | None) -> frozenset[int]:
    parts = (part.strip() for part in (text or "").split(","))
    return frozenset(int(part) for part in parts if part.isascii() and part.isdigit())


def format_broker_list(brokers: Iterable[int]) -> str | None:
    """Return None for no brokers, which removes the key."""
    return ",".join(map(str, sorted(brokers))) or None


def _dynamic_text(image: MetadataImage, key: str) -> str | None:
    return image.configs.get((ResourceType.BROKER, ""), {}).get(key)


def _dynamic_value(image: MetadataImage, key: str, fallback: int) -> int:
    text = _dynamic_text(image, key)
    # Rules that do not know these keys have stored any value for them.
    with suppress(ConfigError):
        if text is not None and isinstance(value := BROKER_KEYS[key].parse(text), int):
            return value
    return fallback
