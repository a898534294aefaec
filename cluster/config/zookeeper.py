"""Translate the settings of containers that were written for ZooKeeper. No I/O.

A controller does ZooKeeper's job. So the container that was ZooKeeper runs a controller on the same port, and
`zookeeper.connect` is the address of that controller. An ensemble's members know only each other's ports for peers.
So their controllers listen on those, and brokers get the list of the controllers from a member's client port.
"""

import re
import zlib
from collections.abc import Mapping
from typing import Final, NamedTuple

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
#: The authorizers that keep ACLs in ZooKeeper. They have the rules of Kafka's StandardAuthorizer.
AUTHORIZERS: Final = ("kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer")
#: With these keys, a broker's data in ZooKeeper can be changed only after a login, or over TLS.
PROTECTING_KEYS: Final = ("zookeeper.set.acl", "zookeeper.ssl.client.enable")

#: A variable with its value, a Java option, or a line of zoo.cfg that makes ZooKeeper ask for a login or for TLS.
_PROTECTION: Final = re.compile(
    r"^(?:ZOO_ENABLE_(?:QUORUM_)?AUTH|ZOO_TLS_(?:CLIENT|QUORUM)_ENABLE|ZOOKEEPER_SSL_QUORUM)(?==(?:yes|true|1)$)"
    r"|^ZOOKEEPER_SECURE_CLIENT_PORT(?==.)|(?:-Dzookeeper\.)?(?:secureClientPort=[0-9]+"
    r"|(?:sessionRequireClientSASLAuth|enforce\.auth\.enabled|sslQuorum|quorum\.auth\.serverRequireSasl)=true)",
    re.IGNORECASE,
)
#: A variable with its value that Kubernetes sets for a service, whose name may begin with "zoo".
_SERVICE_LINK: Final = re.compile(r"\w+_(?:SERVICE_(?:HOST|PORT)|PORT_[0-9]+_(?:TCP|UDP)|PORT=(?:tcp|udp)://)")
_VARIABLE: Final = re.compile(
    r"ZOOKEEPER_(?:(?:SECURE_)?CLIENT_PORT|TICK_TIME|SERVER_ID|SERVERS)|ZOO_.*|ALLOW_ANONYMOUS_LOGIN"
)
_NODE_KEYS: Final = (CONNECT, "listeners", "advertised.listeners", "process.roles", VOTERS, BOOTSTRAP_SERVERS)
#: An entry of the list of servers: `server.ID=HOST:PORT:PORT;CLIENT_PORT`, or `HOST:PORT:PORT::ID`, or less.
_SERVER: Final = re.compile(
    r"(?:server\.(?P<id>[0-9]+)=)?(?P<host>[\w.-]+):(?P<port>[0-9]+):[0-9]+(?:::(?P<later_id>[0-9]+)|:[a-z]+)?"
    r"(?:;(?:[0-9.]+:)?(?P<client_port>[0-9]+)(?![\w.:-]))?"
)
_VOTERS_LINE: Final = re.compile(r"^Controllers: (\S+)$", re.MULTILINE)


class Server(NamedTuple):
    """What a container with ZooKeeper's variables runs."""

    settings: dict[str, str]
    client_port: int


def has_zookeeper_variables(environment: Mapping[str, str]) -> bool:
    return any(map(_VARIABLE.fullmatch, without_service_links(environment)))


def without_service_links(environment: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in environment.items() if not _SERVICE_LINK.match(f"{name}={value}")}


def open_port_error(setting: str) -> ConfigError:
    return ConfigError(
        f"{setting} protects ZooKeeper, but a controller in its place has no authentication and no TLS: remove "
        f"{setting} and do not publish that port, or secure a controller's listener and name it in {VOTERS} instead "
        f"of {CONNECT}"
    )


def is_node_config(settings: Mapping[str, str]) -> bool:
    """Whether the settings are a Kafka node's. Services that share a file of variables also have ZooKeeper's."""
    return any(settings.get(key) for key in _NODE_KEYS)


def read_server(environment: Mapping[str, str], hostname: str) -> Server:
    """Return the controller that takes ZooKeeper's place. Raises ConfigError."""
    environment = without_service_links(environment)
    for name, value in environment.items():
        if protection := _PROTECTION.search(f"{name}={value.strip()}"):
            raise open_port_error(protection[0])
    entries = _SERVER.finditer(_first(environment, "ZOOKEEPER_SERVERS", "ZOO_SERVERS"))
    members = {int(each["id"] or each["later_id"] or place): each for place, each in enumerate(entries, start=1)}
    own_id = _first(environment, "ZOOKEEPER_SERVER_ID", "ZOO_SERVER_ID", "ZOO_MY_ID") or "1"
    own = members.get(int(own_id)) if own_id.isdecimal() else None
    text = _first(environment, "ZOOKEEPER_CLIENT_PORT", "ZOO_PORT_NUMBER", "ZOO_PORT") or (own and own["client_port"])
    client_port = parse_endpoint(f":{text or PORT}", "ZooKeeper's client port").port
    settings = {
        "node.id": str(CONTROLLER_ID),
        "process.roles": "controller",
        "listeners": f"CONTROLLER://:{client_port}",
    }
    if len(members) > 1:
        if own is None:
            raise ConfigError(f"the list of ZooKeeper's servers has no server {own_id}: correct this server's id")
        settings |= {"node.id": str(CONTROLLER_ID + int(own_id)), "listeners": f"CONTROLLER://:{own['port']}"}
        settings[VOTERS] = ",".join(
            f"{CONTROLLER_ID + number}@{hostname if each['host'] == '0.0.0.0' else each['host']}:{each['port']}"
            for number, each in members.items()
        )
    return Server(settings, client_port)


def _first(environment: Mapping[str, str], *variables: str) -> str:
    return next(filter(None, (environment.get(each, "").strip() for each in variables)), "")


def status_responses(voters: str = "") -> dict[bytes, bytes]:
    """Return the responses to the words that check ZooKeeper's health. `voters` are those of an ensemble."""
    mode = f"Mode: ensemble\nControllers: {voters}" if voters else "Mode: standalone"
    status = f"Zookeeper version: none, this is a Blumfeld controller\n{mode}\n".encode()
    return {b"ruok": b"imok", b"srvr": status, b"stat": status}


def voters_in(status: bytes, address: Endpoint) -> str | None:
    """Return controller.quorum.voters, given the response to `srvr` at `address`. None if no controller responded."""
    if b"Blumfeld" not in status:
        return None
    match = _VOTERS_LINE.search(status.decode(errors="replace"))
    return match[1] if match else f"{CONTROLLER_ID}@{address}"


def server_addresses(settings: Mapping[str, str]) -> tuple[Endpoint, ...]:
    """Return the addresses in `zookeeper.connect`; none if that key is unset or unused. Raises ConfigError."""
    text = settings.get(CONNECT, "").strip()
    if not text or settings.get(VOTERS) or settings.get(BOOTSTRAP_SERVERS):
        return ()
    address, _, path = text.partition("/")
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
    servers = (each if ":" in each else f"{each}:{PORT}" for each in address.replace(",", " ").split())
    return tuple(dict.fromkeys(parse_endpoint(each, CONNECT) for each in servers))


def generated_broker_id(advertised_listeners: str) -> int:
    """Return the id of a new broker that leaves its id to ZooKeeper. No two brokers advertise the same addresses."""
    return 100_000 + zlib.crc32(advertised_listeners.encode()) % 900_000
