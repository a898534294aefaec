"""Generates lives of compose files: a shape, the services that have volumes, and what people then do.

After each step, the cluster serves its old topic and a new group, at the latest after a fix that a log suggests.
"""

import random
from collections.abc import Iterator, Mapping
from itertools import combinations
from typing import NamedTuple


class Service(NamedTuple):
    variables: Mapping[str, str]
    #: Where the users of its usual image mount a volume.
    volume: str
    is_broker: bool = True
    is_controller: bool = True


class Life(NamedTuple):
    shape: str
    volumes: tuple[str, ...]
    #: Each is `upgrade`, `restart`, `kill`, `down`, `edit`, or `recreate SERVICE`. Only the first may be `upgrade`.
    steps: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.shape}, volumes on {' and '.join(self.volumes) or 'nothing'}: {', '.join(self.steps)}"

    def variables(self, name: str, *, is_edited: bool) -> dict[str, str]:
        """The step `edit` removes EDITED from the brokers, and the next one adds it again."""
        service = SHAPES[self.shape][name]
        return {**service.variables, **(EDITED if service.is_broker and not is_edited else {})}


EDITED = {"KAFKA_MIN_INSYNC_REPLICAS": "2", "KAFKA_NUM_PARTITIONS": "4"}
_GROUPS = {
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": "3",
    "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0",
}


def _node(node_id: int, roles: str, voters: str, volume: str, **more: str) -> Service:
    listeners = {"broker": "PLAINTEXT://:9092", "controller": "CONTROLLER://:9093"}
    variables = {
        "KAFKA_NODE_ID": str(node_id),
        "KAFKA_PROCESS_ROLES": roles,
        "KAFKA_LISTENERS": ",".join(listeners[each] for each in roles.split(",")),
        "KAFKA_CONTROLLER_QUORUM_VOTERS": voters,
    }
    if "broker" in roles:
        variables |= _GROUPS | {"KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://kafka-{node_id}:9092"}
    return Service(variables | more, volume, "broker" in roles, "controller" in roles)


_LOGS = "/var/lib/kafka/data"
_THREE_VOTERS = "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093"
SHAPES = {
    "single": {"kafka-1": _node(1, "broker,controller", "1@kafka-1:9093", "/tmp/kafka-logs")},
    "zookeeper": {
        "zookeeper": Service({"ZOOKEEPER_CLIENT_PORT": "2181"}, "/var/lib/zookeeper/data", is_broker=False),
        "kafka-1": Service(
            _GROUPS | {"KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181", "KAFKA_ADVERTISED_HOST_NAME": "kafka-1"},
            "/kafka",
            is_controller=False,
        ),
    },
    "separate": {
        "controller": _node(9, "controller", "9@controller:9093", _LOGS, KAFKA_LOG_DIRS=_LOGS),
        **{f"kafka-{n}": _node(n, "broker", "9@controller:9093", _LOGS, KAFKA_LOG_DIRS=_LOGS) for n in (1, 2)},
    },
    "combined": {f"kafka-{n}": _node(n, "broker,controller", _THREE_VOTERS, "/bitnami/kafka") for n in (1, 2, 3)},
}


def lives(seed: int) -> Iterator[Life]:
    """Yield a life for each shape and each set of volumes, with all steps in a random order."""
    rng = random.Random(seed)
    for shape, services in SHAPES.items():
        for size in range(len(services) + 1):
            for volumes in combinations(services, size):
                steps = ["restart", "kill", "down", "edit", "edit", *(f"recreate {name}" for name in services)]
                rng.shuffle(steps)
                yield Life(shape, volumes, ("upgrade", *steps))
