#!/usr/local/bin/python -IS
"""blumfeld-health [--serving]: exit with 0 if this container's node is ready, or print the reason and exit with 1.

A broker is serving if it responds and lists itself as a live broker; a controller-only node, if it accepts connections.
A broker is ready if its replicas are also in sync, which it reports in a readiness file. `--serving` skips that check.
`blumfeld.cli.container` writes the address and the readiness file's path into FILE. Both checks fail while it says in
FILE-waiting that the container waits, such as for the topics of KAFKA_CREATE_TOPICS.

The image's own check is `--container`. It is like `--serving`, but also passes if the container runs another program.

This script runs every few seconds in every container, so it imports very little, and not blumfeld.
"""

import os
import re
import socket
import sys
import time
from collections.abc import Iterable, Sequence

FILE = "/dev/shm/blumfeld-node"
TIMEOUT_S = 3.0
READY = "ready"
#: A running broker rewrites its readiness file every second.
READINESS_AGE_MAX_S = 10.0
#: A size-prefixed DescribeCluster v0 request (KIP-700).
REQUEST = bytes.fromhex("00000013 003c0000 00000001 0006") + b"health" + bytes.fromhex("00 00 00")
ANSWER_BYTES_MAX = 1 << 20
COMMAND_LINE_FILE = "/proc/1/cmdline"
#: The image's entry point for a server, and its start scripts.
SERVER_COMMAND = (
    r"blumfeld\.cli\.container( *$| (serve|console|registry|rest-proxy)\b)"
    r"|/docker/(run|launch)\b|(kafka|zookeeper)-server-start|start-kafka\.sh"
)
NODE_VARIABLE = r"KAFKA_(CFG_)?(LISTENERS|ADVERTISED_LISTENERS|PROCESS_ROLES)"


def is_meant_for_a_server(command_line: str, variables: Iterable[str]) -> bool:
    """A script may do other work before it starts the node. Services that depend on that node must wait meanwhile."""
    return bool(re.search(SERVER_COMMAND, command_line)) or any(re.fullmatch(NODE_VARIABLE, name) for name in variables)


def runs_another_program() -> bool:
    """Raises OSError."""
    if os.path.exists(FILE):
        return False
    with open(COMMAND_LINE_FILE, errors="replace") as file:
        return not is_meant_for_a_server(file.read().replace("\0", " "), os.environ)


def is_in_service(host: str, port: int, query: str) -> bool:
    """Return whether the broker with the id `query` lists itself, the console serves its page, or the port is open.

    Raises OSError or IndexError if no complete response arrives.
    """
    with socket.create_connection((host, port), TIMEOUT_S) as connection:
        if not query:
            return True
        if query == "http":
            connection.sendall(b"HEAD / HTTP/1.0\r\nHost: localhost\r\n\r\n")
            return connection.recv(1024).split()[1] == b"200"
        connection.sendall(REQUEST)
        with connection.makefile("rb") as stream:
            size = int.from_bytes(stream.read(4), "big")
            return int(query) in brokers(stream.read(min(size, ANSWER_BYTES_MAX)))


def brokers(response: bytes) -> list[int]:
    """Return the broker ids in a DescribeCluster response. Raises IndexError if it is truncated."""
    # Skip the correlation id, tagged fields, throttle time and error code.
    position = 4 + 1 + 4 + 2

    def length() -> int:
        """Read a compact length: an unsigned varint of the length plus one. -1 means null."""
        nonlocal position
        value = shift = 0
        while True:
            byte = response[position]
            position += 1
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value - 1

    def skip_text() -> None:
        nonlocal position
        size = length()
        position += max(0, size)

    for _ in ("error message", "cluster id"):
        skip_text()
    position += 4
    found = []
    for _ in range(length()):
        found.append(int.from_bytes(response[position : position + 4], "big", signed=True))
        for _ in ("host", "rack"):
            # The broker id precedes the host, and the port precedes the rack.
            position += 4
            skip_text()
        assert length() == -1, "this version has no tags"
    return found


def why_not_ready(readiness_file: str) -> str | None:
    """Return the reason in the broker's readiness file, or None if it is ready. Raises OSError."""
    with open(readiness_file) as file:
        age_s = time.time() - os.fstat(file.fileno()).st_mtime
        state = file.read().strip()
    if age_s > READINESS_AGE_MAX_S:
        return f"it has not reported for {age_s:.0f} s"
    return None if state == READY else state


def why_waiting() -> str | None:
    try:
        with open(f"{FILE}-waiting") as file:
            return file.read().strip()
    except FileNotFoundError:
        return None


def main(arguments: Sequence[str] = ()) -> int:
    """Return the exit code, which is 2 for invalid arguments."""
    if list(arguments) not in ([], ["--serving"], ["--container"]):
        print("usage: blumfeld-health [--serving | --container]", file=sys.stderr)
        return 2
    try:
        if "--container" in arguments and runs_another_program():
            print("this container runs no server of Blumfeld, so nothing is checked")
            return 0
        with open(FILE) as file:
            host, port, query, readiness_file = (file.readline().strip() for _ in range(4))
        reason = why_waiting() or (why_not_ready(readiness_file) if readiness_file and not arguments else None)
        if reason is not None:
            print(f"the broker is not ready: {reason}")
        elif is_in_service(host, int(port), query):
            return 0
        else:
            print(f"the server at {host}:{port} is not in service")
    except (OSError, IndexError, ValueError) as error:
        print(f"the server does not respond: {error}")
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
