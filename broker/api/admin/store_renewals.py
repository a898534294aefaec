"""Handles Kafka's way to announce a renewed certificate: setting a listener's key store to its current path.

A listener picks up a changed file by itself with its next connection, so the request only reports whether the files are
usable. Nothing is forwarded to the controllers, whose log would keep the passwords. Source: KIP-226.
"""

import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, TypeAlias

from cluster.config.properties import BrokerProperties
from cluster.config.tls import CertificateStores, certificate_stores
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError

#: Reads the files of the stores. Raises ConfigError when they cannot be used.
StoreReader: TypeAlias = Callable[[CertificateStores], Awaitable[object]]

_STORE_KEY: Final = re.compile(
    r"listener\.name\.(?P<listener>[^.]+)\.(?P<key>ssl\.(?:(?:key|trust)store\.(?:location|password|type)|key\.password))"
)


async def renewal_keys(
    properties: BrokerProperties, values: Mapping[str, str | None], read_stores: StoreReader
) -> set[str]:
    """Return the keys of `values` that set a store to its current value. Raises KafkaError if a store is unusable."""
    listeners: dict[str, str] = {}
    for name, value in values.items():
        match = _STORE_KEY.fullmatch(name)
        if match is None or value is None:
            continue
        # A store's type is detected from its content, so setting the type changes nothing.
        if name.endswith(".type") or value.strip() == properties.for_listener(match["listener"]).string(match["key"]):
            listeners[name] = match["listener"]
    for listener in sorted(set(listeners.values())):
        try:
            stores = certificate_stores(properties.for_listener(listener))
            if stores is not None:
                await read_stores(stores)
        except ConfigError as error:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"the previous certificates stay in use: {error}") from None
    return set(listeners)
