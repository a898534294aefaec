"""Starts the image with Testcontainers, prints its address, and stops it at the end of standard input."""

import sys

from testcontainers.community.kafka import KafkaContainer

container = KafkaContainer(sys.argv[1])
if sys.argv[2] == "kraft":
    container.with_kraft()
try:
    # The default of 30 s is too short for a busy machine.
    container.start(timeout=300)
    print(container.get_bootstrap_server(), flush=True)
    sys.stdin.read()
finally:
    container.stop()
