"""Serves ZooKeeper's client port in a member of an ensemble, whose controller listens on ZooKeeper's port for peers.

    python -P -m blumfeld.cli.container.ensemble_port PORT CONTROLLER_PORT VOTERS

Health checks get their responses here, and brokers the list of the controllers. It runs until the container ends.
"""

import socket
import sys
from contextlib import suppress
from typing import Final

from cluster.config.zookeeper import status_responses
from cluster.net.listening import listening_socket

_TIMEOUT_S: Final = 1.0


def serve(listener: socket.socket, controller_port: int, voters: str) -> None:
    """Respond only while this container's controller accepts connections. Raises OSError once `listener` is closed."""
    responses = status_responses(voters)
    while True:
        with listener.accept()[0] as connection, suppress(OSError):
            connection.settimeout(_TIMEOUT_S)
            if response := responses.get(connection.recv(64)[:4]):
                socket.create_connection(("127.0.0.1", controller_port), _TIMEOUT_S).close()
                connection.sendall(response)


if __name__ == "__main__":
    serve(listening_socket("", int(sys.argv[1])), int(sys.argv[2]), sys.argv[3])
