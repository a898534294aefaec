"""The entry point of a node's schema registry process, which is a client of the node's cluster."""

import logging
from pathlib import Path
from typing import Final

from cluster.config.addresses import ANY_ADDRESS
from cluster.config.node import NodeConfig
from cluster.config.properties import parse_properties
from cluster.config.tls import certificate_stores
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from node.runtime.logs import set_up_logging
from node.runtime.processes import EXIT_REFUSED

log = logging.getLogger(__name__)

_TIMEOUT_MS: Final = 10_000


def run_registry(config: NodeConfig) -> int:
    """Serve until SIGTERM, and return the exit code."""
    # Imported after the fork, so that no other process loads the HTTP server and the parsers of schemas.
    from node.registry.server import listen_and_serve
    from node.registry.settings import RegistrySettings
    from tools.target import Target

    set_up_logging(f"registry-{config.node_id}", config)
    assert config.registry_bind is not None, "the registry runs only on a node with its listener"
    properties, own = config.properties, config.listeners[0].bind
    try:
        file = properties.string("blumfeld.registry.client.config")
        client = parse_properties(Path(file).read_bytes(), file) if file else {}
        local = Endpoint("127.0.0.1", own.port) if own.host in ANY_ADDRESS else own
        servers = client.pop("bootstrap.servers", str(local))
        uses_tls = (properties.string("blumfeld.registry.listener") or "").startswith("https:")
        settings = RegistrySettings(
            target=Target(bootstrap_servers=servers, timeout_ms=_TIMEOUT_MS, settings=client),
            certificate=certificate_stores(properties) if uses_tls else None,
            anonymous_option="a separate `blumfeld registry --allow-anonymous`",
        )
        if file and not settings.client().uses_sasl and any(each.sasl for each in config.listeners):
            raise ConfigError(f"{file} must name a SASL listener and a login, because this cluster has users")
        listen_and_serve(config.registry_bind, settings)
    except (ConfigError, OSError) as error:
        log.error("the schema registry cannot be served: %s", error)
        return EXIT_REFUSED
    return 0
