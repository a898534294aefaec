"""The settings that a node gives its HTTP servers. `server` is the middle part of their keys."""

import socket
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.config.addresses import ANY_ADDRESS
from cluster.config.node import NodeConfig
from cluster.config.properties import parse_properties
from cluster.config.tls import CertificateStores, certificate_stores
from cluster.config.values import ConfigError
from cluster.ids import Endpoint

if TYPE_CHECKING:
    from client.config import ClientConfig
    from cluster.net.web_pages import WebPageGuard
    from tools.target import Target

_TIMEOUT_MS: Final = 10_000


def target_of(config: NodeConfig, server: str) -> "Target":
    """Raises ConfigError and OSError."""
    from tools.target import Target

    file, own = config.properties.string(f"blumfeld.{server}.client.config"), config.listeners[0].bind
    client = parse_properties(Path(file).read_bytes(), file) if file else {}
    local = Endpoint("127.0.0.1", own.port) if own.host in ANY_ADDRESS else own
    return Target(
        bootstrap_servers=client.pop("bootstrap.servers", str(local)), timeout_ms=_TIMEOUT_MS, settings=client
    )


def guard_of(config: NodeConfig, bind: Endpoint, origins_key: str = "") -> "WebPageGuard":
    """Browsers may use the node's own names, and the listed ones. Raises ConfigError."""
    from cluster.net.web_pages import WebPageGuard

    key = "blumfeld.http.allowed.hosts"
    return WebPageGuard(
        config.properties.list(key),
        config.properties.list(origins_key) if origins_key else (),
        own_hosts=(bind.host, socket.gethostname(), *(each.advertised.host for each in config.listeners)),
        host_option=key,
        origin_option=origins_key,
    )


def uses_tls(config: NodeConfig, server: str) -> bool:
    return (config.properties.string(f"blumfeld.{server}.listener") or "").startswith("https:")


def certificate_of(config: NodeConfig, server: str) -> CertificateStores | None:
    return certificate_stores(config.properties) if uses_tls(config, server) else None


def check_uses_logins(config: NodeConfig, server: str, client: "ClientConfig") -> None:
    file = config.properties.string(f"blumfeld.{server}.client.config")
    if file and not client.uses_sasl and any(each.sasl for each in config.listeners):
        raise ConfigError(f"{file} must name a SASL listener and credentials, because this cluster has users")
