"""A health check for a listener without authentication. Exits with 0 if the broker is in service, else with 1.

    python -P -m blumfeld.cli.container.health [HOST:PORT [NODE_ID]]

The check passes if the broker at HOST:PORT (default 127.0.0.1:9092) responds and lists broker NODE_ID as alive, or any
broker if NODE_ID is omitted. Its replicas may still be catching up; `blumfeld.readiness.file` reports that.
"""

import sys
from collections.abc import Sequence

from testkit.local.readiness import brokers_seen_by

DEFAULT_ADDRESS = "127.0.0.1:9092"


def main(arguments: Sequence[str]) -> int:
    """Run the check and return the exit code, which is 2 for invalid arguments."""
    address = arguments[0] if arguments else DEFAULT_ADDRESS
    node_ids = list(arguments[1:])
    host, _, port = address.rpartition(":")
    if len(node_ids) > 1 or not all(text.isdigit() for text in [port, *node_ids]):
        print("usage: python -P -m blumfeld.cli.container.health [HOST:PORT [NODE_ID]]", file=sys.stderr)
        return 2
    alive = brokers_seen_by(host.strip("[]"), int(port))
    if alive and alive.issuperset(map(int, node_ids)):
        return 0
    print(f"the broker at {address} does not respond or is not in service; live brokers: {sorted(alive)}")
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
