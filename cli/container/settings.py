"""Collects a container node's settings from variables, a mounted file and volumes, as Kafka's images do.

This module only reads the environment. `cluster.config.container` derives the settings from it.
"""

import os
import socket
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from cluster.config.container import (
    CREATE_TOPICS,
    DEFAULT_CONFIG_FILE,
    DEFAULT_SETTINGS,
    MOUNTED_FILES,
    VOLUMES,
    TopicToCreate,
    config_file,
    container_settings,
    parse_topics_to_create,
)
from cluster.config.image_security import files_to_read, is_security_variable
from cluster.config.node import NodeConfig
from cluster.config.properties import parse_properties
from cluster.ids import Endpoint
from cluster.structures.value_class import value_class
from node.runtime.settings import Settings, read_settings

_WILDCARD_HOSTS: Final = ("", "0.0.0.0", "::")


@value_class(frozen=True, slots=True)
class ContainerSettings:
    """The settings of a container's node and the topics to create."""

    node: Settings
    topics: tuple[TopicToCreate, ...]


def read_container(environment: Mapping[str, str], root: Path = Path("/")) -> ContainerSettings:
    """Read the settings from the environment and the file system under `root`. Raises ConfigError."""
    topics = parse_topics_to_create(environment.get(CREATE_TOPICS, ""))
    environment = {name: value for name, value in environment.items() if name != CREATE_TOPICS}
    name = config_file([name for name in (*MOUNTED_FILES, DEFAULT_CONFIG_FILE) if _under_root(root, name).is_file()])
    file = None if name is None else _under_root(root, name)
    if (
        name == DEFAULT_CONFIG_FILE
        and file is not None
        and parse_properties(file.read_bytes(), name) == DEFAULT_SETTINGS
    ):
        file = None
    settings = read_settings(
        file, (), {name: environment[name] for name in environment if not is_security_variable(name)}
    )
    added = container_settings(
        environment,
        settings.values,
        hostname=socket.gethostname(),
        volumes=[name for name in VOLUMES if os.path.ismount(_under_root(root, name))],
        files={
            name: _under_root(root, name).read_bytes()
            for name in files_to_read(environment)
            if _under_root(root, name).is_file()
        },
    )
    origins = [f"derived for this container: {key}={value}" for key, value in added.values.items()]
    if added.secrets:
        origins.append(f"derived from this container's users and certificates: {', '.join(added.secrets)}")
    node = replace(
        settings,
        values={**settings.values, **added.values, **added.secrets},
        origins=(*settings.origins, *origins),
        warnings=(*settings.warnings, *added.notes),
    )
    return ContainerSettings(node, topics)


def _under_root(root: Path, name: str) -> Path:
    return root / name.removeprefix("/")


def plaintext_listener(config: NodeConfig) -> Endpoint | None:
    """Return the local address of a PLAINTEXT listener, or None if every listener requires TLS or a login."""
    for listener in config.listeners:
        if listener.advertised.security_protocol == "PLAINTEXT":
            return local_address(listener.bind)
    return None


def local_address(bind: Endpoint) -> Endpoint:
    """Return the address at which a listener is reachable from inside the container."""
    return Endpoint("127.0.0.1", bind.port) if bind.host in _WILDCARD_HOSTS else bind
