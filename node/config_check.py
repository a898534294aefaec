"""What `config check` finds out about the settings of a node, without starting it."""

from collections.abc import Iterator

from cluster.config.keys import BROKER_KEYS
from cluster.config.node import BoundListener, NodeConfig, node_config
from cluster.config.properties import BrokerProperties
from cluster.config.tls import ClientAuth
from cluster.config.values import ConfigError
from node.serving import Settings


def check_settings(settings: Settings) -> tuple[list[str], list[str]]:
    """(errors, the rest of what there is to say), a sentence each. All bad values are told, not only the first one."""
    errors = [f"error: {settings.wrong_file}"] if settings.wrong_file else []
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
        _check_certificates(config)
    except (ConfigError, OSError, ValueError) as error:
        return [f"error: {error}"], []
    return [], [
        *_description(config),
        *(f"warning: {text}" for text in (*settings.warnings, *config.properties.warnings)),
    ]


def _check_certificates(config: NodeConfig) -> None:
    if config.certificates is not None:
        # A library that most nodes do without.
        from cluster.net.certificates import load_certificates

        load_certificates(config.certificates, config.node_id)
    secured = [listener for listener in config.listeners if listener.tls is not None]
    if secured:
        from cluster.net.tls_port import TlsPorts

        ports = TlsPorts()
        for listener in secured:
            ports(listener)


def _demands(listener: BoundListener) -> str:
    """How clients come in, where that is not in the clear and unseen."""
    words = "" if listener.tls is None else " by TLS"
    if listener.tls is not None and listener.tls.client_auth is not ClientAuth.NONE:
        words += f" with a certificate, which is {listener.tls.client_auth.value}"
    return words if listener.sasl is None else f"{words} with a login by {' or '.join(listener.sasl.mechanisms)}"


def _description(config: NodeConfig) -> Iterator[str]:
    roles = [role for role, is_it in (("controller", config.is_controller), ("broker", config.is_broker)) if is_it]
    yield f"ok: node {config.node_id}, {' and '.join(roles)}, with its data in {config.log_dir}"
    for listener in config.listeners:
        told = listener.advertised
        yield (
            f"listener {told.name} at {listener.bind}{_demands(listener)}, told to clients as {told.host}:{told.port}"
        )
    voters = ", ".join(f"{node_id} at {endpoint}" for node_id, endpoint in sorted(config.voters.items()))
    yield f"controllers: {voters}"
