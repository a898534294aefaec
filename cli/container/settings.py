"""Reads the variables, files and mounts of a container. `node_settings` derives the node's settings from them."""

import os
import socket
import stat
from collections.abc import Mapping
from functools import cache
from itertools import islice
from pathlib import Path
from typing import Final

from cli.container.data_directory import ALL_VOLUMES
from cli.container.inputs import DIRECTORY, Inputs, Mount, Unreadable, parse_mounts
from cli.container.node_settings import ContainerSettings, derive_settings
from cli.container.zookeeper import is_named_zookeeper
from cluster.config.addresses import ANY_ADDRESS
from cluster.config.node import NodeConfig
from cluster.config.values import ConfigError
from cluster.ids import Endpoint

#: This file in the log directory says that the topics of the list were once created.
TOPICS_CREATED_FILE: Final = "topics.created"
#: Any mount may be looked at, but only config files and certificates are used.
_FILE_BYTES_MAX: Final = 2**24
_ENTRIES_MAX: Final = 10_000


def read_container(
    environment: Mapping[str, str], root: Path = Path("/"), *, has_started: bool = False
) -> ContainerSettings:
    """Read the settings from the environment and the file system under `root`. Raises ConfigError."""
    inputs = Inputs(
        variables=environment,
        file=lambda name: _read(_under_root(root, name)),
        mounts=_mounts(root),
        hostname=socket.gethostname(),
        is_named_zookeeper=cache(is_named_zookeeper),
        real_path=lambda name: str("/" / Path(os.path.relpath(_under_root(root, name).resolve(), root.resolve()))),
        subdirectories=lambda name: [f"{name}/{each}" for each in _subdirectories(_under_root(root, name))],
    )
    return derive_settings(inputs, has_started=has_started)


def _read(path: Path) -> bytes | Unreadable | None:
    try:
        status = path.stat()
        if stat.S_ISDIR(status.st_mode):
            return DIRECTORY
        if not stat.S_ISREG(status.st_mode) or status.st_size > _FILE_BYTES_MAX:
            return Unreadable("it is not a regular file, or too large")
        return path.read_bytes()
    except FileNotFoundError:
        return Unreadable("it is a link to a missing file") if path.is_symlink() else None
    except OSError as error:
        return Unreadable(f"{error.strerror} (for user {os.getuid()})")


def _subdirectories(path: Path) -> list[str]:
    try:
        with os.scandir(path) as entries:
            return sorted(each.name for each in islice(entries, _ENTRIES_MAX) if each.is_dir(follow_symlinks=False))
    except OSError:
        return []


def _mounts(root: Path) -> dict[str, Mount]:
    try:
        return parse_mounts(os.fsdecode(_under_root(root, "/proc/self/mountinfo").read_bytes()))
    except OSError:
        return {point: Mount() for point, _ in ALL_VOLUMES if os.path.ismount(_under_root(root, point))}


def check_writable(directory: str) -> None:
    """Raises ConfigError. Docker creates a missing directory of the host for root, as which some other images run."""
    path = next(each for each in (Path(directory), *Path(directory).parents) if os.path.exists(each))
    if not os.access(path, os.W_OK) and not os.statvfs(path).f_flag & os.ST_RDONLY:
        raise ConfigError(
            f"user {os.getuid()} may not write to {path}: make that user the owner of the mounted directory "
            f"(chown {os.getuid()} DIRECTORY), or add `user: root` to this service"
        )


def _under_root(root: Path, name: str) -> Path:
    return root / name[1:] if name.startswith("/") else Path(name)


def plaintext_listener(config: NodeConfig) -> Endpoint | None:
    """Return the local address of a PLAINTEXT listener, or None if every listener requires TLS or a login."""
    for listener in config.listeners:
        if listener.advertised.security_protocol == "PLAINTEXT":
            return local_address(listener.bind)
    return None


def local_address(bind: Endpoint) -> Endpoint:
    """Return the address at which a listener is reachable from inside the container."""
    return Endpoint("127.0.0.1", bind.port) if bind.host in ANY_ADDRESS else bind
