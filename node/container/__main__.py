"""The first process of a container: `python -P -m blumfeld.node.container [COMMAND...]`

Without a command it runs a node with what the container was given (`container_settings`). With one it is the `blumfeld`
command.
"""

import os
import signal
import sys
from collections.abc import Sequence

#: Four lines for the image's health check: host and port of the node, its id if it is a broker that can be asked, and
#: its readiness file if it is a broker. In memory, so that the file system may be read-only.
HEALTH_FILE = "/dev/shm/blumfeld-node"
_READINESS_KEY = "blumfeld.readiness.file"


def main(arguments: Sequence[str]) -> int:
    """Returns the exit code."""
    # First of all: until a process asks for them, the system keeps these signals from the first one of a container.
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: os._exit(0))
    if not arguments:
        return run_node()
    from node.main import main as command

    command(list(arguments), prog_name="blumfeld")
    return 0


def run_node() -> int:
    """Returns the exit code."""
    import subprocess
    from dataclasses import replace

    from cluster.config.node import node_config
    from cluster.config.properties import BrokerProperties
    from cluster.config.values import ConfigError
    from node.container.settings import near, open_listener, read_container
    from node.runtime.serving import serve_settings

    try:
        settings = read_container(os.environ)
        config = node_config(BrokerProperties.of(settings.node.values))
        open_place = open_listener(config)
        if settings.topics and config.is_broker and open_place is None:
            raise ConfigError(
                "KAFKA_CREATE_TOPICS is carried out by a client that cannot log in: give this node a listener for it, "
                "such as LOCAL://127.0.0.1:29092 with LOCAL:PLAINTEXT in listener.security.protocol.map"
            )
        bind = config.listeners[0].bind if config.listeners else config.controller_bind
        assert bind is not None, "what is no broker is a controller"
        place = open_place or near(bind)
        readiness_file = settings.node.values.get(_READINESS_KEY) or f"{HEALTH_FILE}-readiness"
        # Where every listener wants a login, the check only connects.
        asked_id = "" if open_place is None else config.node_id
        with open(HEALTH_FILE, "w") as file:
            file.write(f"{place.host}\n{place.port}\n{asked_id}\n{readiness_file if config.is_broker else ''}\n")
        if settings.topics:
            # Ends by itself. Who is the first process of a container is told of all that end, and waits for them.
            subprocess.Popen([sys.executable, "-P", "-m", f"{__package__}.topics"])
        return serve_settings(replace(settings.node, values={**settings.node.values, _READINESS_KEY: readiness_file}))
    except (ConfigError, OSError) as error:
        print(f"Error: this node cannot start: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
