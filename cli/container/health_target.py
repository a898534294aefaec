"""Tells the image's health check where a server listens that the container runs as a `blumfeld` command."""

import os
from collections.abc import Sequence

from cli.container.settings import local_address, plaintext_listener
from cli.main import load_command
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.ids import Endpoint
from node.runtime.settings import read_settings
from testkit.local.console_process import DEFAULT_PORT as CONSOLE_PORT


def health_target(command: str, arguments: Sequence[str]) -> str:
    """Return the content of the health file. Raises ConfigError and OSError."""
    options = load_command(command).make_context(command, list(arguments), resilient_parsing=True).params
    if command == "serve":
        variables = {} if options["no_environment"] else os.environ
        file = options["file"] or options["config_option"]
        config = node_config(BrokerProperties.of(read_settings(file, options["assignments"] or (), variables).values))
        plaintext = plaintext_listener(config)
        bind = plaintext or (config.listeners[0].bind if config.listeners else config.controller_bind)
        assert bind is not None, "a node without a broker has a controller"
        query = "" if plaintext is None else str(config.node_id)
    else:
        bind = Endpoint(options["host"], options["port"] or CONSOLE_PORT)
        # The other servers may use TLS.
        query = "http" if command == "console" else ""
    return f"{local_address(bind).host}\n{bind.port}\n{query}\n\n"
