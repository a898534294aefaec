"""The container's entry point: `python -P -m blumfeld.cli.container [COMMAND...]`

Without arguments it runs a node configured by `read_container`, or a schema registry if the variables of Confluent's
image name its cluster. With arguments it acts as the `blumfeld` command, unless they name another program.
"""

import os
import signal
import sys
from collections.abc import Sequence

#: The input of the image's health check. Its four lines are the host, the port, the node id (if the broker can be
#: queried without a login; `http` for the console) and the readiness file (for a broker). It is in /dev/shm so that the
#: root file system can be read-only.
HEALTH_FILE = "/dev/shm/blumfeld-node"
_REGISTRY_VARIABLE = "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS"
#: The commands whose normal end is a signal.
_SERVERS = ("serve", "console", "registry", "rest-proxy")
_READINESS_KEY = "blumfeld.readiness.file"


def main(arguments: Sequence[str]) -> int:
    """Run a node or a command and return the exit code."""
    if arguments and _is_program(arguments[0]):
        return run_program(arguments)
    is_server = not arguments or arguments[0] in _SERVERS
    # Do this first: PID 1 ignores these signals until it installs a handler.
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda received, _: os._exit(0 if is_server else 128 + received))
    if not arguments:
        return run_registry() if _REGISTRY_VARIABLE in os.environ else run_node()
    from cli.main import main as command

    if is_server:
        _write_health_target(arguments)
    else:
        # Commands clean up after Ctrl-C, and say how far they got.
        signal.signal(signal.SIGINT, signal.default_int_handler)
    command(list(arguments), prog_name="blumfeld")
    return 0


def _write_health_target(arguments: Sequence[str]) -> None:
    from contextlib import suppress
    from pathlib import Path

    from cli.container.health_target import health_target
    from cluster.config.values import ConfigError

    # The command itself reports wrong settings.
    with suppress(ConfigError, OSError):
        Path(HEALTH_FILE).write_text(health_target(arguments[0], arguments[1:]))


def _is_program(name: str) -> bool:
    import shutil

    if "/" in name or shutil.which(name) is None:
        return "/" in name or name.endswith(".sh")
    from cli.main import COMMANDS

    return name not in COMMANDS


def run_program(arguments: Sequence[str]) -> int:
    """Replace this process with another program. Return an exit code if that fails."""
    # Python ignores this signal, and the program would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    try:
        os.execvp(arguments[0], list(arguments))
    except OSError as error:
        cure = f". {_missing_program_cure(arguments[0])}" if isinstance(error, FileNotFoundError) else ""
        print(f"Error: cannot run {arguments[0]}: {error.strerror}{cure}", file=sys.stderr)
        return 127


def _missing_program_cure(program: str) -> str:
    import shutil

    name = os.path.basename(program)
    if name != program and shutil.which(name):
        return f"This image has that program as `{name}`, without a directory"
    check = "A controller has no znodes, and `zkServer.sh status` is its health check. " if name == "zkCli.sh" else ""
    return f"{check}To run a node, remove this service's command. `--help` lists the image's commands"


def run_registry() -> int:
    """Run a schema registry and return the exit code."""
    from cli.container.registry import read_registry
    from cli.container.settings import local_address
    from cluster.config.values import ConfigError
    from node.registry.server import listen_and_serve
    from node.runtime.logs import set_up_logging

    set_up_logging("registry")
    try:
        bind, settings = read_registry(os.environ)
        with open(HEALTH_FILE, "w") as file:
            file.write(f"{local_address(bind).host}\n{bind.port}\n\n\n")
        listen_and_serve(bind, settings)
    except (ConfigError, OSError) as error:
        print(f"Error: the schema registry cannot start: {error}", file=sys.stderr)
        return 1
    return 0


def run_node() -> int:
    """Run the container's node and return the exit code."""
    from dataclasses import replace

    from cli.container.node_settings import config_warnings
    from cli.container.settings import (
        TOPICS_CREATED_FILE,
        check_writable,
        local_address,
        plaintext_listener,
        read_container,
    )
    from cli.container.waiting import report_waiting
    from cli.container.zookeeper import wait_for_voters
    from cluster.config.keys import LISTED_TOPICS
    from cluster.config.listed_topics import render_listed_topics
    from cluster.config.quorum import VOTERS
    from cluster.config.values import ConfigError
    from node.runtime.broker_directories import has_several_disks
    from node.runtime.logs import set_up_logging
    from node.runtime.serving import serve_settings
    from node.runtime.settings import CONTAINER_DEFAULTS

    unlogged: Sequence[str] = ()
    try:
        settings = read_container(os.environ)
        unlogged = settings.node.warnings
        config = settings.config()
        if not has_several_disks(config):
            check_writable(config.log_dir)
        plaintext_endpoint = plaintext_listener(config)
        if settings.topics and config.is_broker and plaintext_endpoint is None:
            raise ConfigError(
                "KAFKA_CREATE_TOPICS needs a listener without authentication: add one to this node, "
                "such as LOCAL://127.0.0.1:29092 with LOCAL:PLAINTEXT in listener.security.protocol.map"
            )
        bind = config.listeners[0].bind if config.listeners else config.controller_bind
        assert bind is not None, "a node without a broker has a controller"
        endpoint = plaintext_endpoint or local_address(bind)
        readiness_file = settings.node.values.get(_READINESS_KEY) or f"{HEALTH_FILE}-readiness"
        # If every listener requires a login, the health check only tests that it can connect.
        checked_id = "" if plaintext_endpoint is None else config.node_id
        with open(HEALTH_FILE, "w") as file:
            file.write(
                f"{endpoint.host}\n{endpoint.port}\n{checked_id}\n{readiness_file if config.is_broker else ''}\n"
            )
        values = {**CONTAINER_DEFAULTS, **settings.node.values, _READINESS_KEY: readiness_file}
        if settings.topics:
            values[LISTED_TOPICS] = render_listed_topics(settings.topics)
        if settings.zookeeper_servers:
            set_up_logging(f"node-{config.node_id}", config)
            values[VOTERS] = wait_for_voters(settings.zookeeper_servers, settings.single_node_cure, report_waiting)
        creates_topics = bool(settings.topics) and plaintext_endpoint is not None
        is_first = creates_topics and not os.path.exists(os.path.join(config.log_dir, TOPICS_CREATED_FILE))
        report_waiting("the topics of KAFKA_CREATE_TOPICS are not created yet" if is_first else None)
        if creates_topics:
            _start_helper("topics")
        if settings.ensemble_port is not None:
            _start_helper("ensemble_port", str(settings.ensemble_port), str(bind.port), values[VOTERS])
        warnings, unlogged = (*unlogged, *config_warnings(settings, config)), ()
        return serve_settings(replace(settings.node, values=values, warnings=warnings))
    except (ConfigError, OSError) as error:
        # A warning may name the cause, or the next thing to change.
        for warning in unlogged:
            print(f"Warning: {warning}", file=sys.stderr)
        print(f"Error: this node cannot start: {error}", file=sys.stderr)
        return 1


def _start_helper(module: str, *arguments: str) -> None:
    """The node's supervisor reaps this process along with its other children."""
    import subprocess

    subprocess.Popen([sys.executable, "-P", "-m", f"{__package__}.{module}", *arguments])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
