"""Translate the settings of containers that were written for ZooKeeper. No I/O.

A controller does ZooKeeper's job. So the container that was ZooKeeper runs the only controller, on the same port, and
`zookeeper.connect` is the address of that controller.
"""

import re
import zlib
from collections.abc import Collection, Mapping
from typing import Final

from cluster.config.addresses import parse_endpoint
from cluster.config.quorum import BOOTSTRAP_SERVERS, VOTERS
from cluster.config.values import ConfigError
from cluster.ids import Endpoint

CONNECT: Final = "zookeeper.connect"
PORT: Final = 2181
#: Far from the ids that people give to brokers.
CONTROLLER_ID: Final = 2181
#: The volumes of ZooKeeper's images. The controller has a directory of its own there, beside any files of ZooKeeper.
VOLUMES: Final = (
    "/var/lib/zookeeper/data",
    "/var/lib/zookeeper",
    "/bitnami/zookeeper",
    "/bitnami",
    "/opt/zookeeper-3.4.13/data",
    "/data",
)
#: The keys that a broker with ZooKeeper decides, but that a controller decides here.
CLUSTER_DEFAULTS: Final = (
    "num.partitions",
    "default.replication.factor",
    "min.insync.replicas",
    "unclean.leader.election.enable",
)
#: The authorizers that keep ACLs in ZooKeeper. They have the rules of Kafka's StandardAuthorizer.
AUTHORIZERS: Final = ("kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer")

_VARIABLE: Final = re.compile(r"ZOOKEEPER_(?:CLIENT_PORT|TICK_TIME|SERVER_ID|SERVERS)|ZOO_.*|ALLOW_ANONYMOUS_LOGIN")
_NODE_KEYS: Final = (CONNECT, "listeners", "advertised.listeners", "process.roles", VOTERS, BOOTSTRAP_SERVERS)
_ONE_SERVER: Final = (
    "one controller takes ZooKeeper's place: keep one ZooKeeper service, remove its list of servers, and name only "
    "that service in KAFKA_ZOOKEEPER_CONNECT"
)


def has_zookeeper_variables(environment: Mapping[str, str]) -> bool:
    return any(map(_VARIABLE.fullmatch, environment))


def is_node_config(settings: Mapping[str, str]) -> bool:
    """Whether the settings are a Kafka node's. Services that share a file of variables also have ZooKeeper's."""
    return any(settings.get(key) for key in _NODE_KEYS)


def controller_settings(environment: Mapping[str, str], volumes: Collection[str]) -> dict[str, str]:
    """Return the settings of the controller that takes ZooKeeper's place. Raises ConfigError."""
    servers = ""
    for variable in ("ZOOKEEPER_SERVERS", "ZOO_SERVERS"):
        servers = environment.get(variable, "").strip() or servers
        if len(re.findall(r":[0-9]+:[0-9]+", servers)) > 1:
            raise ConfigError(f"{variable} names several servers, but {_ONE_SERVER}")
    # The official image takes the port from the end of its server's entry.
    port = match[1] if (match := re.search(r";(?:[^;]*:)?([0-9]+)$", servers)) else str(PORT)
    for variable in ("ZOO_PORT", "ZOO_PORT_NUMBER", "ZOOKEEPER_CLIENT_PORT"):
        if text := environment.get(variable, "").strip():
            port = str(parse_endpoint(f":{text}", variable).port)
    settings = {"node.id": str(CONTROLLER_ID), "process.roles": "controller", "listeners": f"CONTROLLER://:{port}"}
    volume = next((at for at in VOLUMES if at in volumes), None)
    return settings if volume is None else settings | {"log.dir": f"{volume}/blumfeld"}


def controller_address(settings: Mapping[str, str]) -> Endpoint | None:
    """Return the address in `zookeeper.connect`, or None if that key is unset or unused. Raises ConfigError."""
    text = settings.get(CONNECT, "").strip()
    if not text or settings.get(VOTERS) or settings.get(BOOTSTRAP_SERVERS):
        return None
    address, _, path = text.partition("/")
    if "," in address:
        raise ConfigError(f"{CONNECT}={text} names several servers, but {_ONE_SERVER}")
    if path:
        raise ConfigError(
            f"{CONNECT}={text} has a path, but a controller serves only one cluster: set KAFKA_ZOOKEEPER_CONNECT="
            f"{address}, and give any other cluster a ZooKeeper service of its own"
        )
    if settings.get("security.inter.broker.protocol") == "SSL":
        raise ConfigError(
            "security.inter.broker.protocol=SSL requires TLS from the controller, which has no certificate in "
            "ZooKeeper's place: name the brokers' TLS listener in inter.broker.listener.name instead of that key"
        )
    return parse_endpoint(address, CONNECT) if ":" in address else Endpoint(address, PORT)


def generated_broker_id(advertised_listeners: str) -> int:
    """Return the id of a new broker that leaves its id to ZooKeeper. No two brokers advertise the same addresses."""
    return 100_000 + zlib.crc32(advertised_listeners.encode()) % 900_000
