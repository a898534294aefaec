"""Refuses a port that other machines could use without authentication. No I/O.

Differs from Kafka, whose default listener is open to the network. The metrics port is exempt: it is read-only, serves
no records, and has no authentication that could be turned on.
"""

from collections.abc import Iterator

from cluster.config.addresses import is_loopback
from cluster.config.keys import ALLOW_UNAUTHENTICATED
from cluster.config.node import BoundListener, NodeConfig
from cluster.config.open_listeners import PROTOCOL_MAP
from cluster.config.tls import ClientAuth
from cluster.config.values import ConfigError
from cluster.ids import Endpoint


def check_exposed_listeners(config: NodeConfig) -> None:
    """Raise ConfigError if the node would listen beyond loopback without authentication, and no setting allows that."""
    exposed = [(name, bind, fix) for name, bind, fix in _unauthenticated(config) if not is_loopback(bind.host)]
    if exposed and not config.properties.boolean(ALLOW_UNAUTHENTICATED):
        ports = " and ".join(f"{name} at {bind}" for name, bind, _ in exposed)
        fixes = ", and ".join(dict.fromkeys(fix for _, _, fix in exposed))
        raise ConfigError(
            f"other machines could use {ports} without authentication: {fixes} (see docs/security.md); or, if "
            f"everybody on that network may have this access, set {ALLOW_UNAUTHENTICATED}=true"
        )


def _unauthenticated(config: NodeConfig) -> Iterator[tuple[str, Endpoint, str]]:
    """Yield the name and the address of each port that needs no authentication, and how to require it."""
    with_sasl = f"use SASL_SSL in {PROTOCOL_MAP}"
    if config.is_broker:
        for each in config.listeners:
            if not _authenticates(each):
                fix = with_sasl if each.sasl is None else "set sasl.oauthbearer.jwks.endpoint.url"
                yield f"listener {each.advertised.name}", each.bind, fix
    if config.controller_bind is not None and config.controller_link.protocol == "PLAINTEXT":
        yield "the controller's listener", config.controller_bind, with_sasl
    if not any(each.sasl for each in config.listeners):
        for name, bind in (("the schema registry", config.registry_bind), ("the REST proxy", config.rest_proxy_bind)):
            if bind is not None:
                yield name, bind, with_sasl


def _authenticates(listener: BoundListener) -> bool:
    if listener.tls is not None and listener.tls.client_auth is ClientAuth.REQUIRED:
        return True
    # Anybody can make a token that needs no signature.
    return listener.sasl is not None and all(
        each.tokens is None or each.tokens.keys is not None for each in listener.sasl.mechanisms.values()
    )
