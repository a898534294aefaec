"""Runs the container as a schema registry, configured by the variables of Confluent's image."""

import logging
from collections.abc import Mapping
from typing import Final
from urllib.parse import urlsplit

from client.schemas.format import LEVELS
from client.security.settings import SECURITY_KEYS
from cluster import PACKAGE_PREFIX
from cluster.config.addresses import parse_endpoint
from cluster.config.tls import CertificateStores, Store
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from node.registry.settings import RegistrySettings
from tools.target import Target

#: Log filters depend on this name, so it does not follow the module's.
log = logging.getLogger(f"{PACKAGE_PREFIX}node.container.registry")

_PREFIX: Final = "SCHEMA_REGISTRY_"
_TIMEOUT_MS: Final = 10_000


def read_registry(environment: Mapping[str, str]) -> tuple[Endpoint, RegistrySettings]:
    """Return the address to listen on and the settings, and log the unused variables. Raises ConfigError."""
    values = {name.removeprefix(_PREFIX): value for name, value in environment.items() if name.startswith(_PREFIX)}
    listeners = values.pop("LISTENERS", "http://0.0.0.0:8081")
    url = urlsplit(listeners.strip())
    if "," in listeners or url.scheme not in ("http", "https"):
        raise ConfigError(f"{_PREFIX}LISTENERS={listeners} is not one listener such as http://0.0.0.0:8081")
    if values.pop("SSL_CLIENT_AUTH", "false") != "false" or values.pop("SSL_CLIENT_AUTHENTICATION", "NONE") != "NONE":
        raise ConfigError("the registry does not check client certificates: use the cluster's users instead")
    certificate = None
    if url.scheme == "https":
        key = f"{_PREFIX}SSL_KEYSTORE_LOCATION"
        if key not in environment:
            raise ConfigError(f"an https listener needs {key}")
        store = Store(
            key=key, path=values.pop("SSL_KEYSTORE_LOCATION"), password=values.pop("SSL_KEYSTORE_PASSWORD", None)
        )
        certificate = CertificateStores(
            key_store=store, trust_store=None, key_password=values.pop("SSL_KEY_PASSWORD", None)
        )
    servers = [each.rpartition("://")[2] for each in values.pop("KAFKASTORE_BOOTSTRAP_SERVERS").split(",")]
    variables = {f"KAFKASTORE_{key.upper().replace('.', '_')}": key for key in SECURITY_KEYS}
    security = {key: values.pop(name) for name, key in variables.items() if name in values}
    level = values.pop("SCHEMA_COMPATIBILITY_LEVEL", values.pop("AVRO_COMPATIBILITY_LEVEL", "BACKWARD")).upper()
    if level not in LEVELS:
        raise ConfigError(f"{_PREFIX}SCHEMA_COMPATIBILITY_LEVEL={level} is not one of {', '.join(LEVELS)}")
    method = values.pop("AUTHENTICATION_METHOD", "").upper()
    settings = RegistrySettings(
        target=Target(bootstrap_servers=",".join(servers), timeout_ms=_TIMEOUT_MS, settings=security),
        topic=values.pop("KAFKASTORE_TOPIC", "_schemas"),
        compatibility=level,
        certificate=certificate,
        allows_anonymous=method == "NONE",
        anonymous_option=f"{_PREFIX}AUTHENTICATION_METHOD=NONE",
    )
    if method not in ("", "NONE") and not settings.client().uses_sasl:
        raise ConfigError(
            f"{_PREFIX}AUTHENTICATION_METHOD={method} takes the cluster's users, so it needs a SASL listener"
        )
    if values:
        log.info("these variables have no effect: %s", ", ".join(_PREFIX + name for name in sorted(values)))
    return parse_endpoint(url.netloc, f"{_PREFIX}LISTENERS"), settings
