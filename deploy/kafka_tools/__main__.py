"""Runs a stand-in: `python -m kafka_tools NAME ARGUMENT...`. As in Kafka's tools, every failure exits with 1."""

import asyncio
import os
import sys
from collections.abc import Sequence
from importlib import import_module

from blumfeld import ConfigError, KafkaError

from .options import ToolError

#: Tool -> its module and function.
TOOLS = {
    "kafka-topics": ("topics", "main"),
    "kafka-console-producer": ("producer", "main"),
    "kafka-console-consumer": ("consumer", "main"),
    "kafka-broker-api-versions": ("probes", "broker_api_versions"),
    "kafka-cluster": ("probes", "kafka_cluster"),
    "cub": ("probes", "cub"),
    "zkServer": ("probes", "zk_server"),
    "zookeeper-shell": ("probes", "zookeeper_shell"),
}
#: Tool without a stand-in -> the `blumfeld` command that does its job.
OTHERS = {
    "kafka-acls": "acl",
    "kafka-configs": "topic, cluster, user or quota",
    "kafka-consumer-groups": "group",
    "kafka-get-offsets": "topic",
    "kafka-metadata-quorum": "quorum",
    "kafka-reassign-partitions": "topic",
}


def main(name: str, arguments: Sequence[str]) -> int:
    if name not in TOOLS:
        print(f"{name} is not in this image: see `blumfeld --help` for {OTHERS[name]}", file=sys.stderr)
        return 1
    module, function = TOOLS[name]
    try:
        return asyncio.run(getattr(import_module(f".{module}", __package__), function)(arguments)) or 0
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        # Python would fail again when it flushes the output at its exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except (ToolError, ConfigError, KafkaError, OSError, ValueError) as error:
        print(f"{name}: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
