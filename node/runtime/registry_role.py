"""The entry point of a node's schema registry process, which is a client of the node's cluster."""

import logging

from cluster.config.node import NodeConfig
from cluster.config.values import ConfigError
from node.runtime.http_role import certificate_of, check_uses_logins, guard_of, target_of
from node.runtime.logs import set_up_logging
from node.runtime.processes import EXIT_REFUSED

log = logging.getLogger(__name__)


def run_registry(config: NodeConfig) -> int:
    """Serve until SIGTERM, and return the exit code."""
    # Imported after the fork, so that no other process loads the HTTP server and the parsers of schemas.
    from node.registry.server import listen_and_serve
    from node.registry.settings import RegistrySettings

    set_up_logging(f"registry-{config.node_id}", config)
    assert config.registry_bind is not None, "the registry runs only on a node with its listener"
    try:
        settings = RegistrySettings(
            target=target_of(config, "registry"),
            certificate=certificate_of(config, "registry"),
            guard=guard_of(config, config.registry_bind),
            anonymous_option="a separate `blumfeld registry --allow-anonymous`",
        )
        check_uses_logins(config, "registry", settings.client())
        listen_and_serve(config.registry_bind, settings)
    except (ConfigError, OSError) as error:
        log.error("the schema registry cannot be served: %s", error)
        return EXIT_REFUSED
    return 0
