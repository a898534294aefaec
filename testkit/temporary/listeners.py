"""Configures the listeners of a secured test cluster, and refuses settings that lock out a test cluster's own tools."""

import re
from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from cluster.config.node import BoundListener, NodeConfig
from cluster.config.tls import ClientAuth
from cluster.security.principals import user
from testkit.local import denial_log
from testkit.local.cluster import HOST, ClusterError, LocalCluster, key_stores_of, reconfigure_node
from testkit.local.secure_clients import MECHANISM, USER, check_reserved_keys, secure_clients

if TYPE_CHECKING:
    from testkit.local.certificate_authority import Authority

#: A node's port for clients with certificates is its client port plus this offset.
MUTUAL_TLS_PORT_OFFSET: Final = 50
#: The keys on which the generated certificates depend, also with a listener's prefix.
_CERTIFICATE_KEY: Final = re.compile(
    r"(listener\.name\.[^.]+\.)?ssl\.(keystore\.|truststore\.|principal\.).*|security\.inter\.broker\.protocol"
)


def secure_listeners(cluster: LocalCluster, settings: Mapping[str, str]) -> "Authority":
    """Secure a new cluster as `up --secure` does, add a listener for mutual TLS, and return the CA.

    Raises ClusterError and ConfigError.
    """
    if conflicts := list(filter(_CERTIFICATE_KEY.fullmatch, settings)):
        raise ClusterError(f"a secured test cluster has its own certificates -> omit {', '.join(conflicts)}")
    check_reserved_keys(settings)
    # Imported late, because a plain cluster does not need this library.
    from testkit.local.certificate_authority import make_certificates

    authority = make_certificates(cluster.directory / "ca.pem", key_stores_of(cluster), HOST)
    secure_clients(cluster, {})
    for node in cluster.nodes:
        values, listener = node.settings(), f"SSL://{HOST}:{node.port + MUTUAL_TLS_PORT_OFFSET}"
        mutual_tls = {
            "listeners": f"{values['listeners']},{listener}",
            "advertised.listeners": f"{values['advertised.listeners']},{listener}",
            "listener.name.ssl.ssl.client.auth": "required",
            "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
        }
        reconfigure_node(node, {**mutual_tls, **settings})
    denial_log.enable(cluster.directory)
    return authority


def check_own_access(cluster: LocalCluster, *, is_secure: bool) -> None:
    """Raise ClusterError if the cluster's own tools could not connect, or could not administer a secured cluster."""
    node = cluster.nodes[0]
    config = node.config()
    listener = next((each for each in config.listeners if each.bind.port == node.port), None)
    if listener is None:
        problem: str | None = f"no client listener has the node's port {node.port} -> omit listeners and process.roles"
    elif key := _zero_limit(config, listener):
        problem = f"{key} is 0 -> omit that key"
    else:
        problem = _secured_problem(config, listener) if is_secure else _plain_problem(listener)
    if problem:
        raise ClusterError(f"the settings lock out the cluster's own tools, because {problem}")


def _zero_limit(config: NodeConfig, listener: BoundListener) -> str | None:
    """Return the key of a connection limit that admits no client to `listener`."""
    overrides = config.properties.listener_overrides(listener.advertised.name)
    for key in ("max.connections", "max.connection.creation.rate"):
        if config.properties.integer(key) == 0 or int(overrides.get(key, 1)) == 0:
            return key
    return None


def _plain_problem(listener: BoundListener) -> str | None:
    if not (listener.tls or listener.sasl):
        return None
    advice = "for TLS, users and ACLs, use --secure or secure=True instead"
    return f"the listener {listener.advertised.name} requires {listener.advertised.security_protocol} -> {advice}"


def _secured_problem(config: NodeConfig, listener: BoundListener) -> str | None:
    if listener.sasl is None or MECHANISM not in listener.sasl.mechanisms:
        return f"they authenticate with {MECHANISM} -> add it to sasl.enabled.mechanisms"
    if listener.tls is not None and listener.tls.client_auth is ClientAuth.REQUIRED:
        return "they have no certificate -> omit ssl.client.auth, and give a user the option for mutual TLS"
    if not config.properties.string("authorizer.class.name"):
        return "they cannot create ACLs without an authorizer -> omit authorizer.class.name"
    if user(USER) not in config.properties.list("super.users"):
        return f"they authenticate as {user(USER)} -> add that user to super.users"
    return None
