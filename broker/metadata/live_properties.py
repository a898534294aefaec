"""The broker's configuration with its dynamic configs applied. Each read returns the current value.

Source: KIP-226 (dynamic broker configuration).
"""

from collections.abc import Callable, Mapping
from contextlib import suppress

from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError, Value


class LiveProperties(BrokerProperties):
    """`dynamic_configs` returns this broker's current dynamic configs."""

    _dynamic_configs: Callable[[], Mapping[str, str]]

    def __init__(self, static: BrokerProperties, dynamic_configs: Callable[[], Mapping[str, str]]) -> None:
        super().__init__(static.explicit, static.warnings, static._values, static._listener_overrides)
        object.__setattr__(self, "_dynamic_configs", dynamic_configs)

    def get(self, name: str) -> Value | None:
        key = BROKER_KEYS[name]
        if key.dynamic and (text := self._dynamic_configs().get(name)) is not None:
            # A release that did not know the key has accepted any value.
            with suppress(ConfigError):
                return key.parse(text)
        return super().get(name)
