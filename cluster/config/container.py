"""Complete a container's config following the conventions of the Apache, Confluent and Bitnami images. No I/O.

Users of those images omit the settings that the images fill in: the listeners and the advertised host.
`read_environment` maps variables to keys. This module adds the missing keys, rejects settings that would silently have
no effect, and parses KAFKA_CREATE_TOPICS.
"""

import re
from collections.abc import Mapping
from dataclasses import field
from itertools import count
from typing import Final

from cluster.config import zookeeper
from cluster.config.addresses import LOOPBACK_HOSTS, is_loopback
from cluster.config.environment import read_environment
from cluster.config.image_security import image_security, without_jaas_option
from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.listed_topics import TopicToCreate
from cluster.config.open_listeners import PROTOCOLS
from cluster.config.quorum import BOOTSTRAP_SERVERS, VOTERS
from cluster.config.values import ConfigError, did_you_mean
from cluster.metadata.topic_names import is_legal_name
from cluster.structures.value_class import value_class

CREATE_TOPICS: Final = "KAFKA_CREATE_TOPICS"
#: The content of the config file that is shipped in the image.
DEFAULT_SETTINGS: Final = {
    "log.dir": "/var/lib/blumfeld",
    "listeners": "PLAINTEXT://0.0.0.0:9092,CONTROLLER://127.0.0.1:9093",
}

#: Variables for keys that Kafka had before `listeners`. Only a container reads them.
ADDRESS_VARIABLES: Final = re.compile(r"KAFKA_(?:CFG_)?(ADVERTISED_HOST_NAME|ADVERTISED_PORT|PORT)")

_ALONE: Final = (
    "this node is a cluster of its own: for several brokers, add a service with this image and "
    f"ZOOKEEPER_CLIENT_PORT={zookeeper.PORT}, and give each broker KAFKA_ZOOKEEPER_CONNECT=SERVICE:{zookeeper.PORT}"
)
_CONTROLLER_PORT: Final = 9093
_JAVA: Final = re.compile(r"(?:KAFKA_(?:.*_)?OPTS|KAFKA_JMX_.*|KAFKA_(?:TOOLS_)?LOG4J_.*|JMX_PORT|JAVA_.*OPT.*)")
_WILDCARD_HOSTS: Final = ("0.0.0.0", "[::]")
_POLICIES: Final = ("compact", "delete")


@value_class(frozen=True, slots=True)
class ContainerSettings:
    """Config keys that a node in a container needs in addition to the ones that the user set."""

    values: Mapping[str, str]
    #: Additional keys for users and certificates, which contain passwords.
    secrets: Mapping[str, str] = field(repr=False)
    #: Messages about variables that have no effect.
    notes: tuple[str, ...]


def container_settings(
    environment: Mapping[str, str],
    file_values: Mapping[str, str],
    *,
    hostname: str,
    files: Mapping[str, bytes] | None = None,
) -> ContainerSettings:
    """Return the keys that add to or override those from the config file and the environment.

    `files` holds the content of the files named by `files_to_read`. Raises ConfigError if the container must not start.
    """
    from_environment = read_environment(environment)
    settings = {
        key: value.strip() for key, value in {**file_values, **from_environment.values}.items() if value.strip()
    }
    if any("_{HOSTNAME_COMMAND}" in value or "_{PORT_COMMAND}" in value for value in settings.values()):
        raise ConfigError("HOSTNAME_COMMAND and PORT_COMMAND are not run: write the address into the listeners")
    controller = next(iter(zookeeper.server_addresses(settings)), None)
    values, address_notes = _from_address_variables(environment, settings, hostname if controller else None)
    if controller is not None:
        for key in zookeeper.PROTECTING_KEYS:
            if settings.get(key, "").lower() == "true":
                raise zookeeper.open_port_error(from_environment.variables.get(key, key))
        # An ensemble has other voters, which the entry point learns before the node starts.
        values |= {"process.roles": "broker", VOTERS: f"{zookeeper.CONTROLLER_ID}@{controller}"}
    if settings.get("authorizer.class.name") in zookeeper.AUTHORIZERS:
        values["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    settings |= values
    # A config that sets process.roles was written for Kafka. Any other is for a node that serves only local clients.
    is_kafka_config = "process.roles" in settings
    is_alone = not settings.keys() & {"process.roles", VOTERS, BOOTSTRAP_SERVERS}
    if is_alone and settings.get("broker.id") == "-1" and "node.id" not in settings:
        values["node.id"] = "1"
    listeners = settings.get("listeners")
    if listeners is None:
        advertised = settings.get("advertised.listeners", "")
        is_bitnami = from_environment.variables.get("advertised.listeners", "").startswith("KAFKA_CFG_")
        has_other_names = any(name.upper() != "PLAINTEXT" for name, _, _ in _split_listeners(advertised))
        is_derived = has_other_names or (is_kafka_config and not is_bitnami)
        listeners = values["listeners"] = _listeners(settings, advertised if is_derived else None)
    elif is_alone and (added := _local_controller(settings, listeners)):
        listeners = values["listeners"] = f"{listeners},{added}"
    advertised = _advertised(settings, listeners, _own_host(settings) or hostname, is_kafka_config)
    advertised = _with_controller(settings, listeners, advertised, hostname)
    if advertised != settings.get("advertised.listeners", ""):
        values["advertised.listeners"] = advertised
    security = image_security(environment, settings, *_protocols(settings, listeners), files or {})
    java = sorted(name for name, value in environment.items() if _JAVA.fullmatch(name) and without_jaas_option(value))
    ignored = [f"ignored, because Blumfeld does not run on Java: {', '.join(java)}"] if java else []
    alone = [_ALONE] if is_alone and "broker.id" in settings else []
    return ContainerSettings(values, security.values, (*ignored, *address_notes, *alone, *security.notes))


def exposed_protocols(settings: Mapping[str, str]) -> list[dict[str, str]]:
    """Return the protocols of the listeners that other machines can reach: the clients', and the controller's."""
    listeners = settings.get("listeners") or _listeners(settings, settings.get("advertised.listeners"))
    local = [name.upper() for name, host, _ in _split_listeners(listeners) if is_loopback(host)]
    return [{name: each[name] for name in each if name not in local} for each in _protocols(settings, listeners)]


def _from_address_variables(
    environment: Mapping[str, str], settings: Mapping[str, str], default_host: str | None
) -> tuple[dict[str, str], list[str]]:
    """Return the listeners that `ADDRESS_VARIABLES` describe, and any warning about those listeners.

    As in Kafka 2, the keys for listeners take precedence.
    """
    matches = ((ADDRESS_VARIABLES.fullmatch(name), value.strip()) for name, value in environment.items())
    # Kubernetes sets KAFKA_PORT to a URL.
    given = {match[1]: value for match, value in matches if match and value and "://" not in value}
    host = given.get("ADVERTISED_HOST_NAME") or (None if "listeners" in settings else default_host)
    names = [name.upper() for name, _, _ in _split_listeners(settings.get("listeners", "PLAINTEXT://:9092"))]
    if host is None or "advertised.listeners" in settings or "PLAINTEXT" not in names:
        return {}, []
    port = given.get("PORT", "9092")
    advertised_port = given.get("ADVERTISED_PORT", port)
    host = f"[{host}]" if ":" in host else host
    advertised = {"advertised.listeners": f"PLAINTEXT://{host}:{advertised_port}"}
    if "listeners" in settings or ("process.roles" in settings and default_host is None):
        return advertised, []
    notes = []
    if "ADVERTISED_HOST_NAME" not in given and advertised_port != port:
        notes.append(
            f"this container advertises itself as {host}:{advertised_port}, but listens on port {port}: remove "
            "KAFKA_ADVERTISED_PORT, or set KAFKA_ADVERTISED_HOST_NAME to the host that publishes that port"
        )
    return advertised | {"listeners": f"PLAINTEXT://0.0.0.0:{port}"}, notes


def _local_controller(settings: Mapping[str, str], listeners: str) -> str | None:
    """Return a listener for the controller of a node that is a cluster of its own, or None if `listeners` has one."""
    names = _split_commas(settings.get("controller.listener.names", "CONTROLLER").upper())
    if not names or any(name.upper() in names for name, _, _ in _split_listeners(listeners)):
        return None
    return f"{names[0]}://127.0.0.1:{_free_port(listeners)}"


def _free_port(listeners: str) -> int:
    taken = {port for _, _, port in _split_listeners(listeners)}
    return next(port for port in count(_CONTROLLER_PORT) if str(port) not in taken)


def _listeners(settings: Mapping[str, str], advertised: str | None) -> str:
    """Return the default for `listeners`: one for each advertised listener, plus one for the controller."""
    roles = _split_commas(settings.get("process.roles", "broker,controller"))
    names = _split_commas(settings.get("controller.listener.names", "CONTROLLER"))
    found = []
    if "broker" in roles:
        for name, _, port in _split_listeners(advertised or "PLAINTEXT://:9092"):
            if name not in names:
                found.append(f"{name}://0.0.0.0:{port}")
    if "controller" in roles:
        port = _own_voter(settings).rpartition(":")[2] or str(_free_port(",".join(found)))
        host = "0.0.0.0" if _has_other_controllers(settings) or _own_host(settings) else "127.0.0.1"
        found.append(f"{next(iter(names), 'CONTROLLER')}://{host}:{port}")
    return ",".join(found)


def _has_other_controllers(settings: Mapping[str, str]) -> bool:
    if VOTERS in settings:
        return len(_split_commas(settings[VOTERS])) > 1
    advertised = _split_listeners(settings.get("advertised.listeners", ""))
    own = {*LOOPBACK_HOSTS, "[::1]", *(host for _, host, _ in advertised)}
    hosts = [text.rpartition(":")[0] for text in _split_commas(settings.get(BOOTSTRAP_SERVERS, ""))]
    return len(hosts) > 1 or not own.issuperset(hosts)


def _with_controller(settings: Mapping[str, str], listeners: str, advertised: str, hostname: str) -> str:
    """Return `advertised`, with the container's host name for a controller that could not tell others its address."""
    has_host = any(not is_loopback(host) for _, host, _ in _split_listeners(advertised))
    if VOTERS in settings or has_host or not _has_other_controllers(settings):
        return advertised
    names = _split_commas(settings.get("controller.listener.names", "CONTROLLER").upper())
    unadvertised = set(names) - {name.upper() for name, _, _ in _split_listeners(advertised)}
    added = [
        f"{name}://{hostname}:{port}"
        for name, host, port in _split_listeners(listeners)
        if name.upper() in unadvertised and host in ("", *_WILDCARD_HOSTS)
    ]
    return ",".join((*_split_commas(advertised), *added))


def _own_voter(settings: Mapping[str, str]) -> str:
    """Return the host:port of this node in controller.quorum.voters, or an empty string if it is not listed."""
    number = settings.get("node.id", settings.get("broker.id", BROKER_KEYS["node.id"].default))
    voters = dict(text.partition("@")[::2] for text in _split_commas(settings.get("controller.quorum.voters", "")))
    return voters.get(number or "", "")


def _own_host(settings: Mapping[str, str]) -> str | None:
    host = _own_voter(settings).rpartition(":")[0]
    return host if host not in ("", "localhost", "127.0.0.1", "[::1]", *_WILDCARD_HOSTS) else None


def _advertised(settings: Mapping[str, str], listeners: str, own_host: str, is_kafka_config: bool) -> str:
    """Return advertised.listeners with each empty host replaced by this container's host, as Kafka does."""
    advertised = settings.get("advertised.listeners", "")
    if not advertised and is_kafka_config:
        controllers = {name.upper() for name in _split_commas(settings.get("controller.listener.names", "CONTROLLER"))}
        clients = [each for each in _split_listeners(listeners) if each[0].upper() not in controllers]
        if not any(host == "" for _, host, _ in clients):
            return ""
        advertised = ",".join(f"{name}://{host}:{port}" for name, host, port in clients if host not in _WILDCARD_HOSTS)
    return re.sub(r"://(?=:[0-9]+(?:\s*,|\s*$))", f"://{own_host}", advertised)


def _protocols(settings: Mapping[str, str], listeners: str) -> tuple[dict[str, str], dict[str, str]]:
    """Return the security protocols by listener name: one dict for the client listeners, one for the controller."""
    entries = (text.partition(":") for text in _split_commas(settings.get("listener.security.protocol.map", "")))
    protocol_map = {name.strip().upper(): protocol.strip().upper() for name, _, protocol in entries}
    controllers = _split_commas(settings.get("controller.listener.names", "CONTROLLER").upper())
    clients = [name.upper() for name, _, _ in _split_listeners(listeners) if name.upper() not in controllers]

    def protocols_of(names: list[str]) -> dict[str, str]:
        return {name: protocol_map.get(name, name if name in PROTOCOLS else "PLAINTEXT") for name in names}

    return protocols_of(clients), protocols_of(controllers[:1])


def _split_listeners(listeners: str) -> list[tuple[str, str, str]]:
    """Split each listener into name, host and port. Malformed entries are rejected later, by `node_config`."""
    found = []
    for text in _split_commas(listeners):
        name, _, address = text.partition("://")
        host, _, port = address.rpartition(":")
        found.append((name, host, port))
    return found


def _split_commas(text: str) -> list[str]:
    return [word for word in map(str.strip, text.split(",")) if word]


def parse_topics_to_create(text: str) -> tuple[TopicToCreate, ...]:
    """Parse KAFKA_CREATE_TOPICS: comma-separated entries of the form `name:partitions:replicas:key=value:...`.

    A bare `compact` or `delete` instead of `key=value` sets cleanup.policy. Raises ConfigError.
    """
    topics: dict[str, TopicToCreate] = {}
    for entry in _split_commas(text.replace("\n", ",")):
        topic = _parse_topic(entry)
        if topic.name in topics:
            raise ConfigError(f"{CREATE_TOPICS} names {topic.name} twice; remove one of them")
        topics[topic.name] = topic
    return tuple(topics.values())


def _parse_topic(entry: str) -> TopicToCreate:
    name, *rest = map(str.strip, entry.split(":"))
    if not is_legal_name(name):
        raise ConfigError(
            f"{CREATE_TOPICS}: {entry[:80]!r} lacks a valid topic name: write name:partitions:replicas, with "
            "letters, digits, dots, underscores and dashes in the name, and a comma between topics"
        )
    numbers = [-1, -1]
    for index, (label, number) in enumerate(zip(("partitions", "replicas"), rest, strict=False)):
        if number and not (number.isascii() and number.isdigit() and 0 < int(number[:10]) < 2**15):
            raise ConfigError(
                f"{CREATE_TOPICS}: {number[:80]!r} is not a valid number of {label} for {name}; it must be 1 or more"
            )
        numbers[index] = int(number or -1)
    configs = {}
    for text in filter(None, rest[2:]):
        key, equals, value = text.partition("=")
        if not equals and text in _POLICIES:
            key, value = "cleanup.policy", text
        if key not in TOPIC_KEYS:
            hint = did_you_mean(key, TOPIC_KEYS)
            raise ConfigError(f"{CREATE_TOPICS}: {key[:80]!r} is not a topic config, but is set for {name}{hint}")
        TOPIC_KEYS[key].parse(value)
        configs[key] = value
    return TopicToCreate(name, numbers[0], numbers[1], configs)
