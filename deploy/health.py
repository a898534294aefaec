#!/usr/local/bin/python -IS
"""blumfeld-health [--serving]: exit code 0 when the node of this container is ready, 1 and the reason when it is not.

A broker serves when it answers and names itself among the live brokers; a controller without a broker, when it accepts
connections. A broker is ready when its replicas are also in sync, which it writes into a file. `--serving` leaves that
out. `blumfeld.node.container` puts the address and the name of that file into FILE.

Imports next to nothing, not even blumfeld, as it runs every few seconds in every container.
"""

import os
import socket
import sys
import time
from collections.abc import Sequence

FILE = "/dev/shm/blumfeld-node"
TIMEOUT_S = 3.0
READY = "ready"
#: A running broker rewrites its readiness file every second.
READINESS_AGE_MAX_S = 10.0
#: DescribeCluster, version 0, with its length before it (KIP-700).
REQUEST = bytes.fromhex("00000013 003c0000 00000001 0006") + b"health" + bytes.fromhex("00 00 00")
ANSWER_BYTES_MAX = 1 << 20


def is_in_service(host: str, port: int, node_id: str) -> bool:
    """Without a `node_id`, whether anybody listens. Raises OSError and IndexError when no answer comes."""
    with socket.create_connection((host, port), TIMEOUT_S) as connection:
        if not node_id:
            return True
        connection.sendall(REQUEST)
        with connection.makefile("rb") as stream:
            size = int.from_bytes(stream.read(4), "big")
            return int(node_id) in brokers(stream.read(min(size, ANSWER_BYTES_MAX)))


def brokers(answer: bytes) -> list[int]:
    """Ids of the brokers in an answer to REQUEST. Raises IndexError when it ends too early."""
    # Number of the request, tags, throttle time, error code.
    place = 4 + 1 + 4 + 2

    def length() -> int:
        """The next length, which is sent as one more than it is, in groups of seven bits; -1 is none at all."""
        nonlocal place
        value = shift = 0
        while True:
            byte = answer[place]
            place += 1
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value - 1

    def skip_text() -> None:
        nonlocal place
        size = length()
        place += max(0, size)

    for _ in ("error message", "cluster id"):
        skip_text()
    place += 4
    found = []
    for _ in range(length()):
        found.append(int.from_bytes(answer[place : place + 4], "big", signed=True))
        for _ in ("host", "rack"):
            # Before the host comes the id, before the rack the port.
            place += 4
            skip_text()
        assert length() == -1, "this version has no tags"
    return found


def why_not_ready(readiness_file: str) -> str | None:
    """What the broker says of itself; None when it is ready. Raises OSError."""
    with open(readiness_file) as file:
        age_s = time.time() - os.fstat(file.fileno()).st_mtime
        state = file.read().strip()
    if age_s > READINESS_AGE_MAX_S:
        return f"it has not reported for {age_s:.0f} s"
    return None if state == READY else state


def main(arguments: Sequence[str] = ()) -> int:
    """Returns the exit code; 2 when the arguments make no sense."""
    if list(arguments) not in ([], ["--serving"]):
        print("usage: blumfeld-health [--serving]", file=sys.stderr)
        return 2
    try:
        with open(FILE) as file:
            host, port, node_id, readiness_file = (file.readline().strip() for _ in range(4))
        reason = why_not_ready(readiness_file) if readiness_file and not arguments else None
        if reason is not None:
            print(f"the broker is not ready: {reason}")
        elif is_in_service(host, int(port), node_id):
            return 0
        else:
            print(f"the broker at {host}:{port} is not in service")
    except (OSError, IndexError, ValueError) as error:
        print(f"the node does not answer: {error}")
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
