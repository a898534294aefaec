"""The broker's configuration with its dynamic configs applied. Each read returns the current value.

Source: KIP-226 (dynamic broker configuration).
"""

from collections.abc import Callable, Mapping

from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import BrokerProperties
from cluster.config.values import Value


class LiveProperties(BrokerProperties):
    """`dynamic_configs` returns this broker's current dynamic configs. They were validated when they were set."""

    _dynamic_configs: Callable[[], Mapping[str, str]]

    def __init__(self, static: BrokerProperties, dynamic_configs: Callable[[], Mapping[str, str]]) -> None:
        super().__init__(static.explicit, static.warnings, static._values, static._listener_overrides)
        object.__setattr__(self, "_dynamic_configs", dynamic_configs)

    def get(self, name: str) -> Value | None:
        key = BROKER_KEYS[name]
        text = self._dynamic_configs().get(name) if key.dynamic else None
        return super().get(name) if text is None else key.parse(text)
