"""Describe each port that a node opens and how it is protected, for `config check` and the log. No I/O."""

from collections.abc import Iterator

from cluster.config.addresses import is_loopback
from cluster.config.node import BoundListener, NodeConfig
from cluster.config.node_links import NodeLink
from cluster.config.tls import ClientAuth


def describe_ports(config: NodeConfig) -> Iterator[str]:
    """Yield one line for each use of a port. The node opens no other ports."""
    has_authorizer = bool(config.properties.string("authorizer.class.name"))
    for listener in config.listeners:
        advertised = listener.advertised
        yield (
            f"listener {advertised.name} at {listener.bind}{_client_security(listener)}, advertised as "
            f"{advertised.host}:{advertised.port}: {_client_access(listener, has_authorizer)}"
        )
    if (shared := config.inter_broker_listener) is not None:
        location = f"on listener {shared.advertised.name}"
        if config.node_bind is not None:
            location = (
                f"at {config.node_bind} (blumfeld.node.port{'' if config.node_bind.port else '=0: any free port'})"
            )
        link = config.broker_link
        if link.protocol != "PLAINTEXT":
            protection = _node_security(link)
        elif config.requires_node_key:
            protection = "not encrypted; callers present a key that they get from the controllers"
        else:
            protection = f"unprotected: {_anyone(shared.bind.host)} may act as a broker"
        yield f"other nodes reach this broker {location}: {protection}"
    if config.controller_bind is not None:
        link = config.controller_link
        protection = f"unprotected: {_anyone(config.controller_bind.host)} may act as a node and change the cluster"
        if config.has_private_controller:
            protection = "not encrypted; on Linux, only this node's account and root may connect"
        protection = protection if link.protocol == "PLAINTEXT" else _node_security(link)
        yield f"controller at {config.controller_bind}: {protection}"
    if config.metrics_bind is not None:
        yield (
            f"metrics at {config.metrics_bind}: not encrypted, read-only; {_anyone(config.metrics_bind.host)} may read "
            "the names, sizes and offsets of all topics and groups"
        )
    if config.registry_bind is not None:
        security = _api_security(config, "registry", config.registry_bind.host, "read and change all schemas")
        yield f"schema registry at {config.registry_bind}: {security}"
    if config.rest_proxy_bind is not None:
        security = _api_security(config, "rest", config.rest_proxy_bind.host, "read and write records")
        yield f"REST proxy at {config.rest_proxy_bind}: {security}"


def _api_security(config: NodeConfig, server: str, host: str, rights: str) -> str:
    """`server` is the middle part of the server's keys."""
    uses_tls = (config.properties.string(f"blumfeld.{server}.listener") or "").startswith("https:")
    access = f"{_anyone(host)} may {rights}"
    if any(each.sasl for each in config.listeners):
        access = "callers authenticate as users of the cluster"
    elif file := config.properties.string(f"blumfeld.{server}.client.config"):
        access = f"unless {file} has SASL credentials, {access}"
    else:
        access = f"unprotected: {access}"
    return f"{'TLS' if uses_tls else 'not encrypted'}; {access}"


def _client_security(listener: BoundListener) -> str:
    text = "" if listener.tls is None else " with TLS"
    if listener.tls is not None and listener.tls.client_auth is not ClientAuth.NONE:
        text += f" (client certificate {listener.tls.client_auth.value})"
    return text if listener.sasl is None else f"{text} with SASL {' or '.join(listener.sasl.mechanisms)}"


def _client_access(listener: BoundListener, has_authorizer: bool) -> str:
    needs_certificate = listener.tls is not None and listener.tls.client_auth is ClientAuth.REQUIRED
    mechanisms = () if listener.sasl is None else listener.sasl.mechanisms.values()
    if any(each.tokens is not None and each.tokens.keys is None for each in mechanisms):
        clients = "anyone with a trusted certificate" if needs_certificate else _anyone(listener.bind.host)
        return f"unprotected: tokens need no signature, so {clients} may authenticate as any user"
    if listener.sasl is not None or needs_certificate:
        return "ACLs decide what each user may do" if has_authorizer else "every user may do everything"
    anyone = _anyone(listener.bind.host)
    if has_authorizer:
        return f"{anyone} may do what is allowed to User:ANONYMOUS"
    return f"unprotected: {anyone} may do everything"


def _node_security(link: NodeLink) -> str:
    encryption = "not encrypted" if link.tls is None else "TLS"
    if link.login is None:
        return f"{encryption}; callers present a trusted certificate"
    return f"{encryption}; callers authenticate with {link.login.mechanism}, this node as {link.login.username}"


def _anyone(host: str) -> str:
    return "anyone on this machine" if is_loopback(host) else "anyone who reaches it"
