"""What a container is to run, by the habits of the images of Apache, Confluent and Bitnami.

Their users leave out what those images fill in: listeners, the folder of the data, the host that clients are told.
`read_environment` says which variable is which key; this module adds the keys that are missing, refuses what a
container would wrongly be believed to do, and reads KAFKA_CREATE_TOPICS. Pure: receives the environment and what is
mounted.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import field
from typing import Final

from cluster.config.environment import read_environment
from cluster.config.image_security import image_security, without_users
from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.node import PROTOCOLS
from cluster.config.values import ConfigError, did_you_mean
from cluster.topic_names import is_legal_name
from cluster.value_class import value_class

CREATE_TOPICS: Final = "KAFKA_CREATE_TOPICS"
#: Where a file is mounted for the images of Apache, Bitnami and Confluent, and for this one.
MOUNTED_FILES: Final = (
    "/mnt/shared/config/server.properties",
    "/opt/kafka/config/server.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
    "/etc/kafka/server.properties",
    "/etc/kafka/kafka.properties",
)
OWN_FILE: Final = "/etc/blumfeld/server.properties"
#: What that file says as long as nobody has put another one in its place.
SHIPPED: Final = {
    "log.dir": "/var/lib/blumfeld",
    "listeners": "PLAINTEXT://0.0.0.0:9092,CONTROLLER://127.0.0.1:9093",
}

#: Where a volume may be mounted -> the folder for the data on it.
VOLUMES: Final = {
    "/var/lib/kafka/data": "/var/lib/kafka/data",
    "/var/lib/kafka": "/var/lib/kafka/data",
    "/bitnami/kafka/data": "/bitnami/kafka/data",
    "/bitnami/kafka": "/bitnami/kafka/data",
    "/bitnami": "/bitnami/kafka/data",
}

_JAVA: Final = re.compile(r"(?:KAFKA_(?:.*_)?OPTS|KAFKA_JMX_.*|KAFKA_(?:TOOLS_)?LOG4J_.*|JMX_PORT|JAVA_.*OPT.*)")
_ANY: Final = ("0.0.0.0", "[::]")
_POLICIES: Final = ("compact", "delete")


@value_class(frozen=True, slots=True)
class WantedTopic:
    """A topic of KAFKA_CREATE_TOPICS. -1 is the default of the brokers."""

    name: str
    partitions: int = -1
    replicas: int = -1
    configs: Mapping[str, str] = field(default_factory=dict)


@value_class(frozen=True, slots=True)
class Additions:
    """Keys that a container's node needs beside those that it was given."""

    values: Mapping[str, str]
    #: More of them: users and certificates, with passwords.
    secrets: Mapping[str, str] = field(repr=False)
    #: Sentences about variables that change nothing.
    notes: tuple[str, ...]


def config_file(present: Collection[str]) -> str | None:
    """The one file that was mounted for this node, of those `present`. Raises ConfigError when there are two."""
    found = [file for file in MOUNTED_FILES if file in present]
    if len(found) > 1:
        raise ConfigError(f"{' and '.join(found)} are {len(found)} configurations of one node: mount one of them")
    return found[0] if found else OWN_FILE if OWN_FILE in present else None


def additions(
    environment: Mapping[str, str],
    file_values: Mapping[str, str],
    *,
    hostname: str,
    volumes: Collection[str],
    files: Mapping[str, bytes] | None = None,
) -> Additions:
    """What to add to the keys of the file and of the environment, and what of those to replace.

    `volumes` are the folders of `VOLUMES` at which something is mounted, `files` what is in those of `wanted_files`.
    Raises ConfigError when the container must not run.
    """
    told = read_environment(environment)
    given = {key: value.strip() for key, value in {**file_values, **told.values}.items() if value.strip()}
    values: dict[str, str] = {}
    if not given.keys() & {"log.dir", "log.dirs"}:
        values["log.dir"] = next((VOLUMES[at] for at in VOLUMES if at in volumes), SHIPPED["log.dir"])
    # Who says what a node is has a file for Kafka; without that, it is a node for the clients of this machine.
    for_kafka = "process.roles" in given
    listeners = given.get("listeners")
    if listeners is None:
        derived = for_kafka and not told.variables.get("advertised.listeners", "").startswith("KAFKA_CFG_")
        listeners = values["listeners"] = _listeners(given, given.get("advertised.listeners") if derived else None)
    advertised = _advertised(given, listeners, _own_host(given) or hostname, for_kafka)
    if advertised != given.get("advertised.listeners", ""):
        values["advertised.listeners"] = advertised
    security = image_security(environment, given, *_protocols(given, listeners), files or {})
    java = sorted(name for name, value in environment.items() if _JAVA.fullmatch(name) and without_users(value))
    ignored = [f"ignored, as there is no Java here: {', '.join(java)}"] if java else []
    return Additions(values, security.values, (*ignored, *security.notes))


def _listeners(given: Mapping[str, str], advertised: str | None) -> str:
    """The listeners of a node that names none: those that it advertises, and one of its controller."""
    roles = _words(given.get("process.roles", "broker,controller"))
    names = _words(given.get("controller.listener.names", "CONTROLLER"))
    found = []
    if "broker" in roles:
        for name, _, port in _split(advertised or "PLAINTEXT://:9092"):
            found.append(f"{name}://0.0.0.0:{port}")
    if "controller" in roles:
        port = _own_voter(given).rpartition(":")[2] or "9093"
        is_alone = len(_words(given.get("controller.quorum.voters", ""))) < 2
        found.append(f"{next(iter(names), 'CONTROLLER')}://{'127.0.0.1' if is_alone else '0.0.0.0'}:{port}")
    return ",".join(found)


def _own_voter(given: Mapping[str, str]) -> str:
    """host:port of this node's controller as the others know it, "" when they know none."""
    number = given.get("node.id", given.get("broker.id", BROKER_KEYS["node.id"].default))
    voters = dict(text.partition("@")[::2] for text in _words(given.get("controller.quorum.voters", "")))
    return voters.get(number or "", "")


def _own_host(given: Mapping[str, str]) -> str | None:
    host = _own_voter(given).rpartition(":")[0]
    return host if host not in ("", "localhost", "127.0.0.1", "[::1]", *_ANY) else None


def _advertised(given: Mapping[str, str], listeners: str, own_host: str, for_kafka: bool) -> str:
    """advertised.listeners, in which an empty host is this container, as in Kafka."""
    advertised = given.get("advertised.listeners", "")
    if not advertised and for_kafka:
        controllers = {name.upper() for name in _words(given.get("controller.listener.names", "CONTROLLER"))}
        clients = [each for each in _split(listeners) if each[0].upper() not in controllers]
        if not any(host == "" for _, host, _ in clients):
            return ""
        advertised = ",".join(f"{name}://{host}:{port}" for name, host, port in clients if host not in _ANY)
    return re.sub(r"://(?=:[0-9]+(?:\s*,|\s*$))", f"://{own_host}", advertised)


def _protocols(given: Mapping[str, str], listeners: str) -> tuple[dict[str, str], dict[str, str]]:
    """The security protocols by name: of the listeners for clients, and of the controllers' listener."""
    told = dict(text.partition(":")[::2] for text in _words(given.get("listener.security.protocol.map", "").upper()))
    controllers = _words(given.get("controller.listener.names", "CONTROLLER").upper())
    clients = [name.upper() for name, _, _ in _split(listeners) if name.upper() not in controllers]

    def spoken(names: list[str]) -> dict[str, str]:
        return {name: told.get(name, name if name in PROTOCOLS else "PLAINTEXT").strip() for name in names}

    return spoken(clients), spoken(controllers[:1])


def _split(listeners: str) -> list[tuple[str, str, str]]:
    """Name, host and port of each; what is none is left for the checks of a node to refuse."""
    found = []
    for text in _words(listeners):
        name, _, address = text.partition("://")
        host, _, port = address.rpartition(":")
        found.append((name, host, port))
    return found


def _words(text: str) -> list[str]:
    return [word for word in map(str.strip, text.split(",")) if word]


def wanted_topics(text: str) -> tuple[WantedTopic, ...]:
    """`name:partitions:replicas:key=value:...` of KAFKA_CREATE_TOPICS, comma-separated.

    In place of a key and its value, compact and delete are policies of cleaning up. Raises ConfigError.
    """
    topics: dict[str, WantedTopic] = {}
    for entry in _words(text.replace("\n", ",")):
        topic = _wanted_topic(entry)
        if topic.name in topics:
            raise ConfigError(f"{CREATE_TOPICS} names {topic.name} twice; remove one of them")
        topics[topic.name] = topic
    return tuple(topics.values())


def _wanted_topic(entry: str) -> WantedTopic:
    name, *rest = map(str.strip, entry.split(":"))
    if not is_legal_name(name):
        raise ConfigError(
            f"{CREATE_TOPICS}: {entry[:80]!r} begins with no name of a topic: write name:partitions:replicas, with "
            "letters, digits, dots, underscores and dashes in the name, and a comma between topics"
        )
    numbers = [-1, -1]
    for place, (what, number) in enumerate(zip(("partitions", "replicas"), rest, strict=False)):
        if number and not (number.isascii() and number.isdigit() and 0 < int(number[:10]) < 2**15):
            raise ConfigError(
                f"{CREATE_TOPICS}: {number[:80]!r} is no number of {what} for {name}; write one from 1 on"
            )
        numbers[place] = int(number or -1)
    configs = {}
    for text in filter(None, rest[2:]):
        key, equals, value = text.partition("=")
        if not equals and text in _POLICIES:
            key, value = "cleanup.policy", text
        if key not in TOPIC_KEYS:
            hint = did_you_mean(key, TOPIC_KEYS)
            raise ConfigError(f"{CREATE_TOPICS}: {key[:80]!r} is no key of a topic, which {name} asks for{hint}")
        TOPIC_KEYS[key].parse(value)
        configs[key] = value
    return WantedTopic(name, numbers[0], numbers[1], configs)
