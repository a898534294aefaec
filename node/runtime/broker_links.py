"""Remembers the directories of a node's further brokers, so that no change of settings abandons their replicas.

`broker.ID` in the node's directory is that broker's directory, or a symbolic link to it.
"""

import os
from pathlib import Path

from broker.log.names import parse_partition_directory
from cluster.config.further_brokers import broker_directories
from cluster.config.node import NodeConfig
from cluster.config.values import ConfigError


def link_brokers(config: NodeConfig) -> None:
    """Update the links. Raises ConfigError if a directory with replicas would no longer be used, and OSError."""
    root = Path(config.log_dir)
    _, *further = broker_directories(config).items()
    wanted = {root / f"broker.{broker_id}": Path(path).resolve() for broker_id, path in further}
    for entry in sorted(root.glob("broker.*")):
        broker_id = entry.name.removeprefix("broker.")
        if not broker_id.isdigit() or entry.resolve() == wanted.get(entry):
            continue
        if entry in wanted and not entry.is_symlink():
            raise ConfigError(f"broker {broker_id} has its data in {entry}: move that directory to {wanted[entry]}")
        if entry.is_dir() and any(map(parse_partition_directory, os.listdir(entry))):
            raise ConfigError(
                f"broker {broker_id} holds replicas in {entry.resolve()}, which these settings leave out: restore "
                f"blumfeld.brokers and log.dirs, start the node, and run: blumfeld cluster drain {broker_id}"
            )
        if entry.is_symlink():
            entry.unlink()
    for entry, directory in wanted.items():
        if entry.resolve() != directory:
            entry.symlink_to(directory)
