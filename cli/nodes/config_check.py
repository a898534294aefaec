"""Implements `config check`, which validates a node's settings without starting it."""

from collections.abc import Iterator

from cluster.config.exposed_listeners import check_exposed_listeners
from cluster.config.further_brokers import further_brokers
from cluster.config.keys import BROKER_KEYS
from cluster.config.node import NodeConfig, node_config
from cluster.config.ports import describe_ports
from cluster.config.properties import BrokerProperties
from cluster.config.store import URL_KEY
from cluster.config.values import ConfigError
from cluster.host.stores import open_bucket
from cluster.metadata.image import MetadataImage
from cluster.seams import StoreError
from node.runtime.retention_note import retention_notes
from node.runtime.serving import Settings, check_distinct, check_new_controller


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
        check_new_controller(config)
        check_exposed_listeners(config)
        problems = dict.fromkeys(problem for each in (config, *further) for problem in _certificate_problems(each))
        _check_store(config)
    except (ConfigError, OSError, ValueError) as error:
        return [f"error: {error}"], []
    return [], [
        *(line for each in (config, *further) for line in _description(each)),
        *(f"warning: {text}" for text in (*settings.warnings, *config.properties.warnings, *problems)),
        *(f"note: {text}" for text in retention_notes(config)),
    ]


def _certificate_problems(config: NodeConfig) -> list[str]:
    """Load the certificates as a start does, and return why peers may refuse them. Raises ValueError."""
    tls_listeners = [listener for listener in config.listeners if listener.tls is not None]
    if not (tls_listeners or config.controller_link.tls or config.broker_link.tls):
        return []
    # Imported late because most nodes do not need the TLS library.
    from cluster.net.tls_port import TlsPorts
    from node.runtime.node_auth import NodeAuth

    sources = [source for role in _roles(config) for source in NodeAuth(config, role, MetadataImage).sources()]
    ports = TlsPorts()
    for listener in tls_listeners:
        ports(listener)
    return [source.problem for source in (*sources, *ports.sources()) if source.problem is not None]


def _roles(config: NodeConfig) -> list[str]:
    return [role for role, has_role in (("controller", config.is_controller), ("broker", config.is_broker)) if has_role]


def _check_store(config: NodeConfig) -> None:
    """Load the store's library, without a request."""
    if config.is_broker and config.store is not None:
        try:
            open_bucket(config.store, config.properties.integer("blumfeld.remote.storage.timeout.ms"))
        except StoreError as error:
            raise ConfigError(f"{URL_KEY}: {error}") from None


def _description(config: NodeConfig) -> Iterator[str]:
    yield f"ok: node {config.node_id}, {' and '.join(_roles(config))}, with its data in {config.log_dir}"
    yield from describe_ports(config)
    voters = ", ".join(f"{node_id} at {endpoint}" for node_id, endpoint in sorted(config.voters.items()))
    yield f"controllers: {voters or 'asked for at ' + ', '.join(map(str, config.bootstrap_servers))}"
    if config.is_broker and config.store is not None:
        yield f"object store: {config.store.url}, which was not contacted"
