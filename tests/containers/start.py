"""Starts the image with Testcontainers, prints its address, and stops it at the end of standard input."""

import sys

from testcontainers.community.kafka import KafkaContainer

container = KafkaContainer(sys.argv[1])
with container.with_kraft() if sys.argv[2] == "kraft" else container:
    print(container.get_bootstrap_server(), flush=True)
    sys.stdin.read()
