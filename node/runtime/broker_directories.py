"""Decides which of a node's directories belongs to which broker, and whether a broker may use its directory.

A directory belongs to the broker that its meta.properties names, wherever it is in `log.dirs`. On a node with several
brokers, every directory also lists all of them. So one intact disk is enough to tell an unmounted disk from a new one.
"""

import json
import logging
import os
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from broker.log.checkpoints import parse_meta_properties
from broker.log.log_dir import WrongDirectory, check_owner
from broker.log.names import META_PROPERTIES, parse_partition_directory
from cluster.config.further_brokers import ID_STEP, directories_by_position
from cluster.config.node import NodeConfig, node_config
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.host.disk import HostDisk
from cluster.storage import FULL, restore_file
from node.runtime.node_lock import LOCK_FILE

log = logging.getLogger(__name__)

#: The directory of each of the node's brokers by id, as JSON.
BROKERS_FILE: Final = "node.brokers"
#: The operator creates this file to confirm that an empty directory replaces a lost one.
NEW_DISK_FILE: Final = "new-disk"


class FoundBrokers(NamedTuple):
    #: By broker id, starting with the node's own.
    directories: dict[int, str]
    #: The brokers that have had a directory before.
    known: set[int]


def find_brokers(config: NodeConfig) -> FoundBrokers:
    """Raises ConfigError if a directory has the wrong owner, or if one with replicas would no longer be used."""
    by_position = {broker_id: os.path.abspath(path) for broker_id, path in directories_by_position(config).items()}
    paths = list(by_position.values())
    remembered = {
        broker_id: directory
        for path in reversed(paths)
        for broker_id, directory in _remembered_in(Path(path)).items()
        if broker_id % ID_STEP == config.node_id
    }
    owned = _by_owner(config, paths) if len(paths) > 1 else {}
    directories = _assign(by_position, owned, remembered) if has_several_disks(config) else by_position
    if config.node_id not in directories:
        raise ConfigError(f"log.dirs has no directory for broker {config.node_id}, which a node always runs: add one")
    for broker_id, former in remembered.items():
        if directories.get(broker_id) != former:
            _check_not_abandoned(broker_id, former, directories.get(broker_id))
    return FoundBrokers(directories, {*remembered, *owned, *([config.node_id] if owned else [])})


def with_directories(
    config: NodeConfig, values: Mapping[str, str], directories: Mapping[int, str]
) -> tuple[NodeConfig, Mapping[str, str]]:
    """Return the node's config and settings with `log.dirs` in the order of the brokers that were found."""
    if not has_several_disks(config):
        return config, values
    values = {**values, "log.dirs": ",".join(directories.values()), "metadata.log.dir": directories[config.node_id]}
    return node_config(BrokerProperties.of(values)), values


def has_several_disks(config: NodeConfig) -> bool:
    """Otherwise the directories of further brokers are inside that of the node."""
    return len(config.properties.list("log.dirs")) > 1


def _assign(by_position: Mapping[int, str], owned: Mapping[int, str], remembered: Mapping[int, str]) -> dict[int, str]:
    """Give each directory without an owner to the broker that last had that path, or else to one that has none."""
    found = dict(owned)
    for broker_id, path in remembered.items():
        if path in by_position.values() and path not in found.values():
            found.setdefault(broker_id, path)
    first, *further = by_position
    ids = [each for each in dict.fromkeys((first, *sorted(remembered), *further)) if each not in found]
    paths = [each for each in by_position.values() if each not in found.values()]
    return dict(sorted([*found.items(), *zip(ids, paths, strict=False)]))


def _by_owner(config: NodeConfig, paths: list[str]) -> dict[int, str]:
    owned: dict[int, str] = {}
    for path in paths:
        if (owner := _owner(path)) is None:
            continue
        if owner % ID_STEP != config.node_id:
            raise ConfigError(
                f"{path} belongs to broker {owner}, which is not one of node {config.node_id}: correct log.dirs"
            )
        if owned.setdefault(owner, path) != path:
            raise ConfigError(
                f"{owned[owner]} and {path} both belong to broker {owner}: take the outdated copy out of log.dirs"
            )
    return owned


def _owner(path: str) -> int | None:
    with suppress(OSError, ValueError):
        return parse_meta_properties(Path(path, META_PROPERTIES).read_bytes()).node_id
    return None


def _check_not_abandoned(broker_id: int, former: str, present: str | None) -> None:
    if present is not None and _owner(present) == broker_id:
        return
    try:
        if _owner(former) not in (None, broker_id) or not any(map(parse_partition_directory, os.listdir(former))):
            return
        _try_writing(former)
    except OSError as error:
        log.warning("%s, the former directory of broker %d, is left out: %s", former, broker_id, error.strerror)
        return
    if present is not None:
        raise ConfigError(f"broker {broker_id} has its data in {former}: move that directory to {present}")
    raise ConfigError(
        f"broker {broker_id} holds replicas in {former}, which these settings leave out: restore blumfeld.brokers "
        f"and log.dirs, start the node, and run: blumfeld cluster drain {broker_id}"
    )


def _remembered_in(directory: Path) -> dict[int, str]:
    remembered: dict[int, str] = {}
    with suppress(OSError):
        for broker_id, entry in _broker_entries(directory).items():
            if entry.is_symlink():
                remembered[broker_id] = str(directory / entry.readlink())
            elif not _is_empty(str(entry)):
                remembered[broker_id] = str(entry)
    with suppress(OSError, ValueError, TypeError):
        listed = dict(json.loads((directory / BROKERS_FILE).read_bytes()))
        # Joining keeps an absolute path. A relative one is of a directory that moves with this one.
        remembered |= {int(broker_id): str(directory / path) for broker_id, path in listed.items()}
    return remembered


def _broker_entries(directory: Path) -> dict[int, Path]:
    """`broker.ID` is a further broker's directory, or a symbolic link to it."""
    return {int(entry.suffix[1:]): entry for entry in directory.glob("broker.*") if entry.suffix[1:].isdecimal()}


def remember_brokers(directory: str, directories: Mapping[int, str]) -> None:
    """List the node's brokers in one of their directories. Raises OSError."""
    if len(directories) == 1:
        Path(directory, BROKERS_FILE).unlink(missing_ok=True)
    else:
        listed = {
            broker_id: os.path.relpath(path, directory) if Path(path).is_relative_to(directory) else path
            for broker_id, path in directories.items()
        }
        restore_file(HostDisk(directory), BROKERS_FILE, json.dumps(listed).encode())
    for entry in filter(Path.is_symlink, _broker_entries(Path(directory)).values()):
        if str(entry) not in directories.values():
            entry.unlink()


def why_unusable(config: NodeConfig, *, is_known: bool = True, writes: bool = True) -> str | None:
    """Return why the roles of `config` must not run in their directory. That of an unknown broker is created.

    The check must precede the start of any role, or a controller could vote with another cluster's journal.
    """
    directory = config.log_dir
    try:
        if _is_empty(directory):
            if is_known:
                return (
                    f"log.dir={directory} is empty or missing, but broker {config.node_id} has had data: mount its "
                    f"disk. If the disk is a new one, run: touch {directory}/{NEW_DISK_FILE}"
                )
            log.info(
                "log.dir=%s has no data: node %d starts as a new one, or with a new disk", directory, config.node_id
            )
        check_owner(HostDisk(directory), cluster_id=config.cluster_id, node_id=config.node_id)
        if writes:
            _try_writing(directory)
    except WrongDirectory as error:
        return f"log.dir={directory}: {error}"
    except OSError as error:
        return f"log.dir={directory} cannot be used: {error.strerror}"
    return None


def _is_empty(directory: str) -> bool:
    """A directory has its lock file from the first start on, and meta.properties only once the cluster exists."""
    try:
        return {META_PROPERTIES, LOCK_FILE, NEW_DISK_FILE}.isdisjoint(os.listdir(directory))
    except (FileNotFoundError, NotADirectoryError):
        return True


def _try_writing(directory: str) -> None:
    """Raise OSError if the disk has failed. A full disk has not."""
    try:
        with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
            file.write(b"\0")
            os.fsync(file.fileno())
    except OSError as error:
        if error.errno not in FULL:
            raise
