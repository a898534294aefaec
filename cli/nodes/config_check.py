"""Implements `config check`, which validates a node's settings without starting it."""

from collections.abc import Iterator

from cluster.config.further_brokers import further_brokers
from cluster.config.keys import BROKER_KEYS
from cluster.config.node import NodeConfig, node_config
from cluster.config.ports import describe_ports
from cluster.config.properties import BrokerProperties
from cluster.config.store import URL_KEY
from cluster.config.values import ConfigError
from cluster.host.stores import open_bucket
from cluster.seams import StoreError
from node.runtime.serving import Settings, check_distinct


def check_settings(settings: Settings) -> tuple[list[str], list[str]]:
    """Return (errors, other output lines). Every invalid value is reported, not only the first."""
    errors = [f"error: {settings.file_error}"] if settings.file_error else []
    for name, text in settings.values.items():
        try:
            if name in BROKER_KEYS:
                BROKER_KEYS[name].parse(text)
        except ConfigError as error:
            errors.append(f"error: {error}")
    if errors:
        return errors, []
    try:
        config = node_config(BrokerProperties.of(settings.values))
        further = [each for each, _ in further_brokers(config, settings.values)]
        check_distinct(config, further)
        for each in (config, *further):
            _check_certificates(each)
        _check_store(config)
    except (ConfigError, OSError, ValueError) as error:
        return [f"error: {error}"], []
    return [], [
        *(line for each in (config, *further) for line in _description(each)),
        *(f"warning: {text}" for text in (*settings.warnings, *config.properties.warnings)),
    ]


def _check_certificates(config: NodeConfig) -> None:
    for link in (config.controller_link, config.broker_link):
        if link.tls is not None:
            # Imported late because most nodes do not need the TLS library.
            from cluster.net.node_tls import NodeTls

            NodeTls(link, config.node_id)
    tls_listeners = [listener for listener in config.listeners if listener.tls is not None]
    if tls_listeners:
        from cluster.net.tls_port import TlsPorts

        ports = TlsPorts()
        for listener in tls_listeners:
            ports(listener)


def _check_store(config: NodeConfig) -> None:
    """Load the store's library, without a request."""
    if config.is_broker and config.store is not None:
        try:
            open_bucket(config.store, config.properties.integer("blumfeld.remote.storage.timeout.ms"))
        except StoreError as error:
            raise ConfigError(f"{URL_KEY}: {error}") from None


def _description(config: NodeConfig) -> Iterator[str]:
    roles = [
        role for role, has_role in (("controller", config.is_controller), ("broker", config.is_broker)) if has_role
    ]
    yield f"ok: node {config.node_id}, {' and '.join(roles)}, with its data in {config.log_dir}"
    yield from describe_ports(config)
    voters = ", ".join(f"{node_id} at {endpoint}" for node_id, endpoint in sorted(config.voters.items()))
    yield f"controllers: {voters or 'asked for at ' + ', '.join(map(str, config.bootstrap_servers))}"
    if config.is_broker and config.store is not None:
        yield f"object store: {config.store.url}, which was not contacted"
