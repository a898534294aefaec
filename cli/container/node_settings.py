"""Derives the settings of a container's node from its variables, files and mounts, as Kafka's images do. No I/O.

What was given is used, or named in a warning. What would leave a secured node open, or hide its data, is refused.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from cli.container import data_directory
from cli.container.config_file import check_not_weakened, choose_file, unused_files
from cli.container.inputs import DIRECTORY, Inputs
from cluster.config import zookeeper
from cluster.config.container import (
    ADDRESS_VARIABLES,
    CREATE_TOPICS,
    container_settings,
    parse_topics_to_create,
)
from cluster.config.image_security import files_to_read, is_security_variable, security_demands
from cluster.config.keys import BROKER_KEYS, CLUSTER_DEFAULTS, EPHEMERAL_LOG_DIR
from cluster.config.listed_topics import TopicToCreate
from cluster.config.node import NodeConfig, node_config
from cluster.config.open_listeners import Demand
from cluster.config.properties import BrokerProperties
from cluster.config.quorum import VOTERS
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from cluster.security.initial_users import NO_USERS
from cluster.structures.value_class import value_class
from node.runtime.settings import Settings, merge_settings

#: Docker and Podman, which give a container the name of its service, put these files into it.
_ENGINE_FILES: Final = ("/.dockerenv", "/run/.containerenv")
_USERS_KEY: Final = "blumfeld.first.users"
_UNCLEAN_KEY: Final = "unclean.leader.election.enable"
_INIT_SCRIPTS: Final = "/docker-entrypoint-initdb.d"
#: This image sets KAFKA_HOME itself.
_VARIABLE_OF_AN_IMAGE: Final = re.compile(
    r"(?!KAFKA_HOME$)(?:KAFKA|CONFLUENT|BITNAMI|ZOO|ZOOKEEPER|ALLOW)_.*|CLUSTER_ID|.*_COMMAND"
)


@value_class(frozen=True, slots=True)
class ContainerSettings:
    """The settings of a container's node and the topics to create. `node.warnings` names what was not used."""

    node: Settings
    topics: tuple[TopicToCreate, ...] = ()
    #: The addresses in `zookeeper.connect`, if the controllers are there.
    zookeeper_servers: tuple[Endpoint, ...] = ()
    #: The changes with which such a broker runs without that controller, at the same addresses.
    single_node_cure: str = ""
    #: ZooKeeper's client port, if this container was a member of an ensemble.
    ensemble_port: int | None = None
    #: The variables that ask for security, and are not config keys.
    demands: tuple[Demand, ...] = ()
    #: Whether the user has named neither listeners nor advertised listeners.
    has_default_listeners: bool = False

    def config(self) -> NodeConfig:
        """Validate the settings. Raises ConfigError."""
        properties = BrokerProperties.of(self.node.values)
        return node_config(properties, demands=self.demands, has_default_listeners=self.has_default_listeners)


def derive_settings(inputs: Inputs, *, has_started: bool = False) -> ContainerSettings:
    """Raises ConfigError if the container must not start. A node that `has_started` has removed its file `new-disk`."""
    settings = _derive(inputs)
    if has_started:
        return settings
    node = settings.node
    data_directory.check_hides_no_data(inputs, node.values)
    if unused := ", ".join(_variables_without_effect(inputs, settings)):
        node = replace(node, origins=(*node.origins, f"are not changed by these variables: {unused}"))
    return replace(settings, node=node)


def _variables_without_effect(inputs: Inputs, settings: ContainerSettings) -> Iterator[str]:
    """Yield each variable of Kafka's images that no message names, and without which the settings are the same."""
    named = set(re.findall(r"\w+", " ".join((*settings.node.origins, *settings.node.warnings))))
    for name in sorted(zookeeper.without_service_links(inputs.variables).keys() - named):
        if _VARIABLE_OF_AN_IMAGE.fullmatch(name):
            others = {each: value for each, value in inputs.variables.items() if each != name}
            with suppress(ConfigError):
                without = _derive(inputs._replace(variables=others))
                if (without.node.values, without.topics) == (settings.node.values, settings.topics):
                    yield name


def _derive(inputs: Inputs) -> ContainerSettings:
    topics = parse_topics_to_create(inputs.variables.get(CREATE_TOPICS, ""))
    path = choose_file(inputs)
    keys = {name: value for name, value in inputs.variables.items() if not _is_image_variable(name)}
    given = merge_settings(None if path is None else (Path(path), inputs.read(path) or b""), (), keys)
    if _takes_zookeepers_place(inputs, given):
        settings = _controller(inputs, _with_directory(inputs, given, data_directory.ZOOKEEPER_VOLUMES))
    else:
        settings = _node(inputs, _with_directory(inputs, given, data_directory.node_volumes(inputs, given.values)))
    check_not_weakened(inputs, path, settings.node.values)
    settings = replace(settings, topics=topics)
    warnings = (*settings.node.warnings, *unused_files(inputs, path), *_unused_settings(inputs, settings))
    return replace(settings, node=replace(settings.node, warnings=warnings))


def _is_image_variable(name: str) -> bool:
    return name == CREATE_TOPICS or is_security_variable(name) or bool(ADDRESS_VARIABLES.fullmatch(name))


def _with_directory(inputs: Inputs, given: Settings, volumes: Mapping[str, str]) -> Settings:
    named = data_directory.given_directories(given.values)
    used = named or [data_directory.choose_directory(inputs, volumes)]
    data_directory.check_not_kafkas(inputs, used[0])
    values = {} if named else {"log.dir": used[0]}
    # The directory of a further broker may be a volume of its own.
    inner = [point for point in inputs.mounts if point.startswith(f"{inputs.real_path(used[0])}/broker.")]
    if all(map(inputs.is_ephemeral, (*used, *inner))) and EPHEMERAL_LOG_DIR not in given.values:
        values[EPHEMERAL_LOG_DIR] = "true"
    return _extended(given, values, *data_directory.unused_storage(inputs, used, volumes, given.values))


def _extended(settings: Settings, values: Mapping[str, str], *warnings: str) -> Settings:
    origins = (f"derived for this container: {key}={value}" for key, value in values.items())
    return replace(
        settings,
        values={**settings.values, **values},
        origins=(*settings.origins, *origins),
        warnings=(*settings.warnings, *warnings),
    )


def _takes_zookeepers_place(inputs: Inputs, given: Settings) -> bool:
    if zookeeper.is_node_config(given.values):
        return False
    if zookeeper.has_zookeeper_variables(inputs.variables):
        return True
    has_service = any(inputs.file(each) is not None for each in _ENGINE_FILES)
    return not given.values and has_service and inputs.is_named_zookeeper()


def _controller(inputs: Inputs, given: Settings) -> ContainerSettings:
    values, client_port = zookeeper.read_server(inputs.variables, inputs.hostname)
    origin = (
        "for a controller in ZooKeeper's place, whose health check is `zkServer.sh status`: "
        f"{', '.join(map('='.join, values.items()))}"
    )
    node = replace(given, values={**given.values, **values}, origins=(*given.origins, origin))
    return ContainerSettings(node, ensemble_port=client_port if VOTERS in values else None)


def _node(inputs: Inputs, given: Settings) -> ContainerSettings:
    contents = {path: inputs.file(path) for path in files_to_read(inputs.variables)}
    # A directory counts as a missing file, which is an error only where a listener needs the file.
    files = {path: inputs.read(path) or b"" for path, each in contents.items() if each not in (None, DIRECTORY)}
    added = container_settings(inputs.variables, given.values, hostname=inputs.hostname, files=files)
    servers = zookeeper.server_addresses(given.values)
    node = _extended(given, added.values, *added.notes)
    if added.secrets:
        origin = f"derived from this container's users and certificates: {', '.join(added.secrets)}"
        node = replace(node, values={**node.values, **added.secrets}, origins=(*node.origins, origin))
    has_scram = any(
        key.endswith("sasl.enabled.mechanisms") and "SCRAM" in node.values[key].upper() for key in node.values
    )
    if has_scram and not node.values.get(_USERS_KEY) and _has_role(node.values, "controller"):
        # The broker then names the stored users even after the last one has left the variables.
        node = _extended(node, {_USERS_KEY: NO_USERS})
    if CLUSTER_DEFAULTS not in node.values and _has_role(node.values, "broker"):
        # With ZooKeeper, brokers decide on all of these keys. Controllers read the others from their own files.
        passed = BROKER_KEYS[CLUSTER_DEFAULTS].choices if servers else ("min.insync.replicas",)
        node = _extended(node, {CLUSTER_DEFAULTS: ",".join(passed)})
    return ContainerSettings(
        _without_zookeeper(inputs, node) if servers else node,
        zookeeper_servers=servers,
        single_node_cure=_single_node_cure(inputs, given.values, added.values) if servers else "",
        demands=tuple(security_demands(inputs.variables, files)),
        has_default_listeners=not (given.values.get("listeners") or given.values.get("advertised.listeners")),
    )


def _single_node_cure(inputs: Inputs, given: Mapping[str, str], added: Mapping[str, str]) -> str:
    variable = next((name for name in inputs.variables if name.endswith("_ZOOKEEPER_CONNECT")), zookeeper.CONNECT)
    return f"remove {variable}" + "".join(
        f" and set {_variable(key)}={added[key].replace(f'//{inputs.hostname}:', '//:')}"
        for key in ("listeners", "advertised.listeners")
        if key in added and key not in given
    )


def _without_zookeeper(inputs: Inputs, node: Settings) -> Settings:
    """Remove `zookeeper.connect`. A broker that leaves its id to ZooKeeper gets that of its directory, or a new one."""
    values, warnings = {key: value for key, value in node.values.items() if key != zookeeper.CONNECT}, node.warnings
    if not values.get("node.id") and values.get("broker.id", "") in ("", "-1"):
        addresses = values.get("advertised.listeners") or values["listeners"]
        node_id, directory = zookeeper.generated_broker_id(addresses), data_directory.given_directories(values)[0]
        if (owner := data_directory.owner_of(inputs, directory)) is not None:
            node_id = owner.node_id
        values["broker.id"] = str(node_id)
        if inputs.is_ephemeral(directory) and f"//{inputs.hostname}:" in addresses:
            warnings += (
                "this broker has no volume, and its id follows from its host name. A container with another host name "
                f"would leave the partitions of this one without a leader: set KAFKA_BROKER_ID={node_id}",
            )
        elif inputs.is_ephemeral(directory) and node_id != zookeeper.generated_broker_id(addresses):
            warnings += (
                "this broker has no volume, and its id follows from its former addresses. After `docker compose down`, "
                f"its partitions would have no leader: set KAFKA_BROKER_ID={node_id}",
            )
    return replace(node, values=values, warnings=warnings)


def _unused_settings(inputs: Inputs, settings: ContainerSettings) -> Iterator[str]:
    """Yield a warning for each further thing that has no effect in this container."""
    values = settings.node.values
    if settings.topics and not _has_role(values, "broker"):
        yield f"{CREATE_TOPICS} is ignored, because this node has no broker"
    if settings.zookeeper_servers and values.get(_USERS_KEY):
        yield f"the controller creates the users for SCRAM: set {_variable(_USERS_KEY)} in ZooKeeper's service"
    is_decided_here = _has_role(values, "controller") or _UNCLEAN_KEY in values.get(CLUSTER_DEFAULTS, "")
    if values.get(_UNCLEAN_KEY, "").lower() == "true" and not is_decided_here:
        yield f"the controllers decide on {_UNCLEAN_KEY}: set it in their services"
    if inputs.file(_INIT_SCRIPTS) is not None:
        yield f"the scripts in {_INIT_SCRIPTS} are not run: use {CREATE_TOPICS}, or a container that runs them"


def config_warnings(settings: ContainerSettings, config: NodeConfig) -> Iterator[str]:
    """Yield the warnings about a valid config that the node cannot find by itself."""
    own = node_config(BrokerProperties.of(settings.node.values)).properties.warnings
    yield from (each for each in config.properties.warnings if each not in own)
    if settings.zookeeper_servers and config.is_secured:
        yield (
            f"client listeners are secured, but anyone who reaches the controller at {settings.zookeeper_servers[0]} "
            "can change the cluster, its users and ACLs: keep that port private"
        )


def _has_role(values: Mapping[str, str], role: str) -> bool:
    return role in values.get("process.roles", role)


def _variable(key: str) -> str:
    return f"KAFKA_{key.upper().replace('.', '_')}"
