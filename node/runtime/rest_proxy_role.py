"""The entry point of a node's REST proxy process, which is a client of the node's cluster."""

import logging

from cluster.config.addresses import ANY_ADDRESS
from cluster.config.node import NodeConfig
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from node.runtime.http_role import certificate_of, check_uses_logins, guard_of, target_of, uses_tls
from node.runtime.logs import set_up_logging
from node.runtime.processes import EXIT_REFUSED

log = logging.getLogger(__name__)


def run_rest_proxy(config: NodeConfig) -> int:
    """Serve until SIGTERM, and return the exit code."""
    # Imported after the fork, so that no other process loads the HTTP server and the parsers of schemas.
    from tools.http.service import listen_and_run
    from tools.registry_target import RegistryTarget
    from tools.rest.server import serve
    from tools.rest.settings import RestSettings

    set_up_logging(f"rest-proxy-{config.node_id}", config)
    assert config.rest_proxy_bind is not None, "the REST proxy runs only on a node with its listener"
    url = config.properties.string("blumfeld.rest.registry.url")
    try:
        settings = RestSettings(
            registry=RegistryTarget(
                target=target_of(config, "rest"), url=url or _own_registry_url(config), takes_cluster_login=not url
            ),
            certificate=certificate_of(config, "rest"),
            guard=guard_of(config, config.rest_proxy_bind, "blumfeld.rest.allowed.origins"),
            protobuf_names=config.properties.string("blumfeld.rest.protobuf.names") or "both",
            anonymous_option="a separate `blumfeld rest-proxy --allow-anonymous`",
        )
        check_uses_logins(config, "rest", settings.client())
        listen_and_run(config.rest_proxy_bind, lambda listener: serve(listener, settings))
    except (ConfigError, OSError) as error:
        log.error("the REST proxy cannot be served: %s", error)
        return EXIT_REFUSED
    return 0


def _own_registry_url(config: NodeConfig) -> str | None:
    if (bind := config.registry_bind) is None:
        return None
    is_secure = uses_tls(config, "registry")
    if bind.host in ANY_ADDRESS:
        # The node's certificate has the name that the node advertises.
        bind = Endpoint(config.listeners[0].advertised.host if is_secure else "127.0.0.1", bind.port)
    return f"{'https' if is_secure else 'http'}://{bind}"
