"""Runs one node: reads its config, locks its directory, imports all modules once and forks its roles."""

import errno
import gc
import importlib
import logging
import os
import socket
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Final

from client import VERSION
from cluster.config.exposed_listeners import check_exposed_listeners
from cluster.config.further_brokers import PORT_STEP, further_brokers
from cluster.config.node import NodeConfig, node_config
from cluster.config.ports import describe_ports
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from cluster.metadata.topic_names import CLUSTER_METADATA
from cluster.seams import Net
from node.runtime import role_process
from node.runtime.build import describe_build
from node.runtime.logs import set_up_logging
from node.runtime.processes import prepare_to_fork
from node.runtime.role_process import NamedNetWrapper, exec_role
from node.runtime.settings import Settings as Settings
from node.runtime.settings import read_settings as read_settings

log = logging.getLogger(__name__)

#: Advice by errno for a port that cannot be bound. Any other errno means that the address is wrong.
_PORT_ADVICE: Final = {
    errno.EADDRINUSE: "stop the process that listens there, or choose another port",
    errno.EACCES: "choose a port above 1023",
}


def serve_node(
    file: Path | None,
    assignments: Sequence[str],
    environment: Mapping[str, str],
    wrap_net: Callable[[Net], Net] | None = None,
    log_file: Path | None = None,
) -> int:
    """Run the node until it is stopped and return its exit code. Raises ConfigError, NodeRunning and OSError."""
    return serve_settings(read_settings(file, assignments, environment), wrap_net, log_file)


def serve_settings(
    settings: Settings, wrap_net: Callable[[Net], Net] | None = None, log_file: Path | None = None
) -> int:
    """Like `serve_node`, but with settings that have already been read."""
    config = node_config(BrokerProperties.of(settings.values))
    set_up_logging(f"node-{config.node_id}", config)
    for origin in settings.origins:
        log.info("settings %s", origin)
    for warning in settings.warnings:
        log.warning("%s", warning)
    load_roles()
    prepare_to_fork()
    return run_node(config, settings.values, wrap_net, log_file)


def load_roles() -> None:
    """Import the modules that the child processes need, so that they share the memory."""
    # Imports create little garbage, but collecting takes a sixth of their time. Frozen objects are never scanned.
    gc.disable()
    try:
        importlib.import_module(f"{__package__}.roles")
    finally:
        gc.freeze()
        gc.enable()
    # Python would load this at the first address lookup, which costs half of a broker's startup time.
    importlib.import_module("encodings.idna")


def run_node(
    config: NodeConfig,
    values: Mapping[str, str],
    wrap_net: Callable[[Net], Net] | None = None,
    log_file: Path | None = None,
) -> int:
    """Run as the node's supervisor process. Call `load_roles` first. Raises ConfigError, NodeRunning and OSError.

    `wrap_net` wraps the network between nodes, so that a local cluster can be partitioned. `values` are the settings
    behind `config`, with which the roles can start as new programs, and from which further brokers get theirs.
    `log_file` is the file that receives the output of a local cluster's node, and is kept bounded.
    """
    from node.monitoring.channel import Channel
    from node.runtime.broker_directories import find_brokers, with_directories
    from node.runtime.directory_locks import DirectoryLocks
    from node.runtime.retention_note import retention_notes
    from node.runtime.roles import run_child
    from node.runtime.supervisor import Main, Role, Supervisor

    log.info("blumfeld %s, %s", VERSION, describe_build())
    if sys.flags.optimize:
        log.warning(
            "PYTHONOPTIMIZE or -O has turned off this node's assertions, so a bug can corrupt data where it would "
            "otherwise stop the node -> start the node without that option"
        )
    for line in describe_ports(config):
        log.info("%s", line)
    for warning in config.properties.warnings:
        log.warning("%s", warning)
    for note in retention_notes(config):
        log.info("%s", note)
    check_distinct(config, [each for each, _ in further_brokers(config, values)])
    check_new_controller(config)
    check_exposed_listeners(config)
    directories, known = find_brokers(config)
    config, values = with_directories(config, values, directories)
    further = {f"broker-{each.node_id}": (each, own) for each, own in further_brokers(config, values, directories)}
    configs = [config, *(each for each, _ in further.values())]
    roles = {
        name: (config, values) for name in ("controller", "broker") if name in config.properties.list("process.roles")
    } | further
    with ExitStack() as stack:
        locks = stack.enter_context(closing(DirectoryLocks(configs)))
        locks.take_all(known)
        for each in configs:
            check_ports(each)
        channels = {name: stack.enter_context(closing(Channel())) for name in roles if config.metrics_bind is not None}

        def main_of(name: str) -> Main:
            own, settings = roles.get(name, (config, values))
            if role_process.IS_FORK_UNSAFE and isinstance(wrap_net, NamedNetWrapper | None):
                descriptors = {role: channel.descriptors for role, channel in channels.items()}
                return partial(exec_role, name, settings, wrap_net, descriptors, directories, own)
            return partial(run_child, name, own, wrap_net, channels, directories)

        ports = {"monitor": config.metrics_bind, "registry": config.registry_bind, "rest": config.rest_proxy_bind}
        return Supervisor(
            config.node_id,
            [Role(name.partition("-")[0], own, main_of(name), channels.get(name)) for name, (own, _) in roles.items()],
            {name: main_of(name) for name, port in ports.items() if port is not None},
            locks,
            log_file,
        ).run()


def check_new_controller(config: NodeConfig) -> None:
    """Raise ConfigError if a controller that is open by mistake is sure to create a cluster.

    One of several voters may only have lost its disk, so it refuses once it is elected to create the cluster.
    """
    directories = config.properties.list("log.dirs") or [config.log_dir]
    if len(config.voters) == 1 and not any(os.path.isdir(Path(each, CLUSTER_METADATA)) for each in directories):
        config.check_new_cluster()


def check_distinct(config: NodeConfig, further: Sequence[NodeConfig]) -> None:
    """Raise ConfigError if a further broker would get a directory or a port that the node already uses."""
    if len({os.path.realpath(each.log_dir) for each in (config, *further)}) <= len(further):
        raise ConfigError("log.dirs names a directory twice: give each broker its own")
    taken = {endpoint.port: name for name, endpoint in node_ports(config)}
    for each in further:
        for name, endpoint in node_ports(each):
            if endpoint.port and endpoint.port in taken:
                raise ConfigError(
                    f"listener {name} of broker {each.node_id} would get port {endpoint.port} of "
                    f"{taken[endpoint.port]}: choose ports that do not differ by a multiple of {PORT_STEP}"
                )


def check_ports(config: NodeConfig) -> None:
    """Check that all the node's ports can be bound. Raises OSError for the first that cannot."""
    for name, endpoint in node_ports(config):
        check_port(name, endpoint)


def node_ports(config: NodeConfig) -> list[tuple[str, Endpoint]]:
    """Return the name and the address of each port that the node opens."""
    ports = [(listener.advertised.name, listener.bind) for listener in config.listeners]
    if config.controller_bind is not None:
        ports.append(("CONTROLLER", config.controller_bind))
    if config.node_bind is not None:
        ports.append(("blumfeld.node.port", config.node_bind))
    if config.metrics_bind is not None:
        ports.append(("blumfeld.metrics.listener", config.metrics_bind))
    if config.registry_bind is not None:
        ports.append(("blumfeld.registry.listener", config.registry_bind))
    if config.rest_proxy_bind is not None:
        ports.append(("blumfeld.rest.listener", config.rest_proxy_bind))
    return ports


def check_port(name: str, endpoint: Endpoint) -> None:
    """Raise OSError if listener `name` cannot bind to `endpoint`."""
    family = socket.AF_INET6 if ":" in endpoint.host else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((endpoint.host, endpoint.port))
        except OSError as error:
            advice = _PORT_ADVICE.get(
                error.errno or 0, "choose an address of this machine, or omit the host to bind to all"
            )
            raise OSError(
                error.errno, f"listener {name} cannot bind to {endpoint}: {error.strerror}; {advice}"
            ) from None
