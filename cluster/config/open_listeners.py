"""Decides whether a listener may be open, without TLS and a login, although no setting says so. No I/O.

Differs from Kafka, which does not start if a listener is not in the protocol map, or if a controller has no listener.
Here both default to PLAINTEXT, but only while nothing suggests that the user wanted more.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Final, NamedTuple

from cluster.config.addresses import is_loopback
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.ids import Endpoint

#: The security protocols. A listener with one of these names uses that protocol, unless PROTOCOL_MAP overrides it.
PROTOCOLS: Final = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
PROTOCOL_MAP: Final = "listener.security.protocol.map"

#: The keys that ask for security. The other keys of TLS and SASL only adjust it.
_SECURITY_KEY: Final = re.compile(
    r"(?:blumfeld\.)?(?P<layer>ssl|sasl)\.(?:keystore\.(?:location|key)|client\.auth|jaas\.config|enabled\.mechanisms"
    r"|plain\.users|mechanism\..+|oauthbearer\.jwks\.endpoint\.url)|blumfeld\.first\.users"
)
_HTTP_LISTENERS: Final = ("blumfeld.registry.listener", "blumfeld.rest.listener")


class Demand(NamedTuple):
    """A setting that asks for security."""

    #: Its name for messages, without any secret.
    setting: str
    #: SSL or SASL.
    layer: str
    #: The only listener to which it applies, if any.
    listener: str = ""


class Listeners(NamedTuple):
    """The listeners of a node, by their names in upper case."""

    #: The protocol in use, for the client listeners and the controller listener.
    protocols: Mapping[str, str]
    #: The entries of PROTOCOL_MAP.
    entries: Mapping[str, str]
    controller_name: str
    #: None on a broker-only node.
    controller_bind: Endpoint | None
    #: Whether no setting names the listeners, which Kafka would require.
    are_default: bool

    @property
    def is_controller_exposed(self) -> bool:
        return self.controller_bind is not None and not is_loopback(self.controller_bind.host)


def check_open_listeners(properties: BrokerProperties, listeners: Listeners, others: Sequence[Demand]) -> list[str]:
    """Return a warning for the settings that protect nothing. `others` are not config keys. Raises ConfigError."""
    protocols, controller = listeners.protocols, listeners.controller_name
    settings = [*_demands_of_keys(properties, controller), *others]
    demands = [*settings, *_demands_of_map(listeners)]
    has_https = any((properties.string(key) or "").startswith("https:") for key in _HTTP_LISTENERS)
    layers = " ".join((*protocols.values(), "SSL" if has_https else ""))
    unmet = [each for each in demands if each.layer not in protocols.get(each.listener, layers)]
    if listeners.are_default and unmet and protocols.get("PLAINTEXT") == "PLAINTEXT":
        raise ConfigError(
            f"{unmet[0].setting} asks for security, but the default listener has no TLS and no authentication: "
            "name the listeners in the key listeners, such as SASL_SSL://:9092, or remove that setting"
        )
    for name in _open_by_default(properties, listeners):
        reasons = [each for each in demands if each.listener == name]
        # The names PLAINTEXT and CONTROLLER have a documented default, beside secured listeners too.
        if name not in ("PLAINTEXT", controller):
            reasons += demands
        elif name != controller or listeners.is_controller_exposed:
            reasons += [each for each in unmet if each.listener not in protocols]
        if reasons:
            raise ConfigError(
                f"listener {name} would have no TLS and no authentication, although {reasons[0].setting} asks for "
                f"security: add {name}:SSL, {name}:SASL_SSL, {name}:SASL_PLAINTEXT or {name}:PLAINTEXT to "
                f"{PROTOCOL_MAP}, with a comma between its entries"
            )
    unused = ", ".join(each.setting for each in unmet if each in settings)
    # A node with only a controller often shares its file with brokers.
    return [f"no listener is protected by {unused}: see {PROTOCOL_MAP}"] if unused and len(protocols) > 1 else []


def is_controller_unlisted(properties: BrokerProperties, listeners: Listeners) -> bool:
    """Return whether other machines reach this node's controller on a listener that is open only by default."""
    return listeners.is_controller_exposed and listeners.controller_name in _open_by_default(properties, listeners)


def describe_open_controller(name: str, node_id: int) -> tuple[str, str]:
    """Return the danger of an unlisted controller listener beside logins, and its cure."""
    return (
        f"clients must authenticate, but listener {name} of node {node_id} is not in {PROTOCOL_MAP}, so anyone who "
        "reaches it can change the users and ACLs",
        f"add {name}:SSL or {name}:SASL_SSL to that key, or {name}:PLAINTEXT if the port is private",
    )


def _open_by_default(properties: BrokerProperties, listeners: Listeners) -> list[str]:
    """Return the open listeners for which Kafka would find no protocol."""
    names = [name for name, protocol in listeners.protocols.items() if protocol == "PLAINTEXT"]
    listed: Collection[str] = listeners.entries
    if PROTOCOL_MAP not in properties.explicit:
        listed = (*PROTOCOLS, listeners.controller_name) if len(names) == len(listeners.protocols) else PROTOCOLS
    return [
        name
        for name in names
        if name not in listed and (listeners.controller_bind or name != listeners.controller_name)
    ]


def _demands_of_keys(properties: BrokerProperties, controller_name: str) -> Iterator[Demand]:
    for prefix, key, text in (*properties.listener_keys(), *(("", *each) for each in properties.explicit.items())):
        if (match := _SECURITY_KEY.fullmatch(key)) and text.strip().lower() not in ("", "none"):
            unprefixed = controller_name if ".controller." in key else ""
            listener = prefix.split(".")[2].upper() if prefix else unprefixed
            yield Demand(prefix + key, (match["layer"] or "sasl").upper(), listener)


def _demands_of_map(listeners: Listeners) -> Iterator[Demand]:
    """Yield the secured entries of the map, also malformed ones, and the listeners whose names promise security."""
    for name, protocol in listeners.entries.items():
        # Kafka's sample files map every protocol to itself.
        if name != protocol and re.search("SSL|TLS|SASL", protocol):
            # The name may be misspelt, or a missing comma may have joined two entries.
            joined = [each for each in listeners.protocols if f"{each}:S" in protocol]
            meant = next(iter(joined or get_close_matches(name, listeners.protocols, n=1, cutoff=0.8)), name)
            yield Demand(f"the entry {name}:{protocol}", "SASL" if "SASL" in protocol else "SSL", meant)
        elif name in PROTOCOLS[1:] and protocol not in PROTOCOLS:
            yield Demand(f"the reversed entry {name}:{protocol}", "SASL" if "SASL" in name else "SSL", protocol)
    for name in listeners.protocols:
        if words := {"SSL", "TLS", "MTLS", "SASL"}.intersection(re.split("[-_]", name)):
            yield Demand(f"the name {name}", "SASL" if "SASL" in words else "SSL", name)
