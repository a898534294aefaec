"""The security settings of a node's connections to controllers and to brokers. No I/O.

The keys are Kafka's. Connections to controllers use the settings of the first listener in `controller.listener.names`.
Connections to brokers use those of the inter-broker listener. Differs from Kafka: `security.inter.broker.protocol=SSL`
secures both kinds with the node's own `ssl.*` stores, regardless of the protocols that the listeners use for clients.
An SSL listener with its own trust store keeps that store, unless the nodes have certificates named `node-N`.
"""

from collections.abc import Mapping
from dataclasses import field, replace
from typing import Final

from cluster.config.properties import BrokerProperties
from cluster.config.sasl import MECHANISMS, OAUTHBEARER, MechanismSettings, sasl_settings
from cluster.config.tls import ClientAuth, TlsSettings, certificate_stores, principal_rules, tls_settings
from cluster.config.values import ConfigError
from cluster.structures.value_class import value_class

PROTOCOL_KEY: Final = "security.inter.broker.protocol"
LISTENER_KEY: Final = "inter.broker.listener.name"
_BROKER_MECHANISM_KEY: Final = "sasl.mechanism.inter.broker.protocol"
_CONTROLLER_MECHANISM_KEY: Final = "sasl.mechanism.controller.protocol"


@value_class(frozen=True, slots=True, kw_only=True)
class NodeLogin:
    """The SASL credentials that this node presents to other nodes and accepts from them."""

    mechanism: str
    username: str
    password: str = field(repr=False)
    #: The passwords of the listener's PLAIN users, by name.
    users: Mapping[str, str] = field(repr=False)


@value_class(frozen=True, slots=True, kw_only=True)
class NodeLink:
    """The security settings for connections to controllers, or to brokers.

    Without `tls` and `login`, the connections are plaintext.
    """

    protocol: str = "PLAINTEXT"
    tls: TlsSettings | None = None
    #: Whether the connecting node verifies the host name in the peer's certificate.
    verifies_host: bool = True
    login: NodeLogin | None = None
    #: The settings to use instead if this node's certificate is not named `node-N`.
    without_node_name: "NodeLink | None" = None


def inter_broker_listener(properties: BrokerProperties, protocols: Mapping[str, str]) -> str:
    """Return the name of the inter-broker listener. Raises ConfigError.

    `protocols` maps each client listener to its security protocol. Kafka uses the listener named by
    inter.broker.listener.name, or else the one named after the protocol, and fails if there is none. Blumfeld then
    falls back to the first listener with that protocol, and finally to the first listener.
    """
    name = properties.string(LISTENER_KEY)
    if name is not None:
        if name.upper() not in protocols:
            raise ConfigError(
                f"{LISTENER_KEY}={name} is not one of the client listeners: set it to {' or '.join(protocols)}"
            )
        return name.upper()
    protocol = properties.string(PROTOCOL_KEY) or "PLAINTEXT"
    if protocol in protocols:
        return protocol
    return next((name for name in protocols if protocols[name] == protocol), next(iter(protocols)))


def broker_link(properties: BrokerProperties, listener: str, listener_protocol: str) -> NodeLink:
    """Return the security settings for connections to brokers, given the inter-broker listener. Raises ConfigError."""
    follows_listener = LISTENER_KEY in properties.explicit and PROTOCOL_KEY not in properties.explicit
    protocol = listener_protocol if follows_listener else properties.string(PROTOCOL_KEY) or "PLAINTEXT"
    if (link := cluster_wide_link(properties)) is not None:
        return _respect_listener_trust(link, properties, listener, listener_protocol)
    if protocol not in ("PLAINTEXT", listener_protocol):
        if protocol == "SSL":
            raise _no_stores(f"{PROTOCOL_KEY}=SSL")
        raise ConfigError(
            f"{PROTOCOL_KEY}={protocol}, but the inter-broker listener {listener} uses "
            f"{listener_protocol}: add a {protocol} listener, or name it in {LISTENER_KEY}"
        )
    return _link(properties, listener, protocol, _BROKER_MECHANISM_KEY)


def controller_link(properties: BrokerProperties, listener: str, listener_protocol: str) -> NodeLink:
    """Return the security settings for connections to controllers, given their listener. Raises ConfigError."""
    if (link := cluster_wide_link(properties)) is not None:
        return _respect_listener_trust(link, properties, listener, listener_protocol)
    return _link(properties, listener, listener_protocol, _CONTROLLER_MECHANISM_KEY)


def probe_link(properties: BrokerProperties) -> NodeLink:
    """Return the settings with which a controller probes brokers for liveness.

    A probe is plaintext, and presents the broker's key (see `node.runtime.node_auth`). Nodes with `node-N` certificates
    use TLS instead.
    """
    link = cluster_wide_link(properties)
    return NodeLink() if link is None else replace(link, without_node_name=NodeLink())


def cluster_wide_link(properties: BrokerProperties) -> NodeLink | None:
    """Return the settings for all connections if security.inter.broker.protocol=SSL and node-wide stores are set."""
    stores = certificate_stores(properties) if properties.string(PROTOCOL_KEY) == "SSL" else None
    if stores is None:
        return None
    if stores.trust_store is None:
        raise _no_stores(f"{PROTOCOL_KEY}=SSL")
    tls = TlsSettings(
        stores=stores,
        client_auth=ClientAuth.REQUIRED,
        versions=frozenset(properties.list("ssl.enabled.protocols")) or frozenset({"TLSv1.2", "TLSv1.3"}),
        principal_rules=principal_rules(properties),
    )
    return NodeLink(protocol="SSL", tls=tls, verifies_host=_verifies_host(properties))


def _respect_listener_trust(link: NodeLink, properties: BrokerProperties, listener: str, protocol: str) -> NodeLink:
    """Return `link`, with the listener's own settings as `without_node_name` if it is SSL and has its own trust store.

    Otherwise the node-wide trust store would admit certificates that the listener's store excludes.
    """
    own = properties.listener_overrides(listener)
    if protocol != "SSL" or not {"ssl.truststore.location", "ssl.truststore.certificates"} & own.keys():
        return link
    return replace(link, without_node_name=_link(properties, listener, protocol, _BROKER_MECHANISM_KEY))


def _link(properties: BrokerProperties, listener: str, protocol: str, mechanism_key: str) -> NodeLink:
    tls = tls_settings(properties, listener, protocol)
    if tls is not None and protocol == "SSL":
        if tls.stores.trust_store is None:
            raise _no_stores(f"SSL between nodes on listener {listener}")
        # The certificate is the only authentication between nodes, so require it even if clients need none.
        tls = replace(tls, client_auth=ClientAuth.REQUIRED)
    return NodeLink(
        protocol=protocol,
        tls=tls,
        verifies_host=_verifies_host(properties.for_listener(listener)),
        login=_login(properties, listener, protocol, mechanism_key),
    )


def _verifies_host(properties: BrokerProperties) -> bool:
    return bool(properties.string("ssl.endpoint.identification.algorithm"))


def _login(properties: BrokerProperties, listener: str, protocol: str, mechanism_key: str) -> NodeLogin | None:
    if not protocol.startswith("SASL_"):
        return None
    configured = properties.string(mechanism_key)
    if configured and (configured not in MECHANISMS or configured == OAUTHBEARER):
        raise ConfigError(
            f"{mechanism_key}={configured} is not supported: nodes authenticate to each other with PLAIN, "
            "SCRAM-SHA-256 or "
            "SCRAM-SHA-512, or use certificates"
        )
    sasl = sasl_settings(properties, listener, protocol, configured)
    assert sasl is not None, "the protocol has SASL"
    for mechanism, settings in sasl.mechanisms.items():
        if (login := _login_for(mechanism, settings)) is not None:
            return login
    mechanism = (configured or next(iter(sasl.mechanisms))).lower()
    raise ConfigError(
        f'nodes use SASL on listener {listener}, but this node has no credentials: set username="NAME" '
        f'password="PASSWORD" in the login module of listener.name.{listener.lower()}.{mechanism}.sasl.jaas.config'
    )


def _login_for(mechanism: str, settings: MechanismSettings) -> NodeLogin | None:
    if mechanism == OAUTHBEARER or not settings.username or not settings.password:
        return None
    return NodeLogin(mechanism=mechanism, username=settings.username, password=settings.password, users=settings.users)


def _no_stores(cause: str) -> ConfigError:
    return ConfigError(
        f"{cause} needs ssl.keystore.location, with this node's private key and certificate, and "
        "ssl.truststore.location, with the CA that signed the certificates of all nodes"
    )
