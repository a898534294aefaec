"""Makes the client of a schema registry from the settings of its login and its CA."""

import ssl
from collections.abc import Mapping

from client.config import CLIENT_KEYS, Setting, client_config
from client.schemas import registry
from client.security.tls import make_context
from cluster.config.values import ConfigError
from cluster.net.tls_client import https_context
from cluster.security import jaas


def open_registry(
    url: str,
    *,
    login: str,
    authority_file: str | None,
    cluster_settings: Mapping[str, Setting] | None,
    timeout_ms: int = registry.TIMEOUT_MS,
) -> registry.SchemaRegistry:
    """Return a client, which has not connected yet. Raises ConfigError.

    `login` is `user:password`, or empty. `cluster_settings` are given if the registry may get the cluster's password.
    They provide the login and the CAs that are not named otherwise, and only for HTTPS.
    """
    username, password, tls = None, "", None
    if cluster_settings is not None and all(each.strip().startswith("https:") for each in url.split(",")):
        username, password, tls = _cluster_login(cluster_settings)
    if login:
        username, _, password = login.partition(":")
    if authority_file is not None:
        try:
            tls = https_context(authority_file)
        except OSError as error:
            raise ConfigError(f"{authority_file} is not a readable PEM file: {error.strerror}") from None
    return registry.SchemaRegistry(url, username=username, password=password, tls=tls, timeout_ms=timeout_ms)


def _cluster_login(settings: Mapping[str, Setting]) -> tuple[str | None, str, ssl.SSLContext]:
    config = client_config({name: value for name, value in settings.items() if name in CLIENT_KEYS})
    try:
        options = jaas.parse(config.sasl_jaas_config).options if config.sasl_jaas_config.strip() else {}
    except jaas.JaasError as error:
        raise ConfigError(f"sasl.jaas.config {error}") from None
    username = config.sasl_username or options.get("username")
    return username, config.sasl_password or options.get("password", ""), make_context(config)
