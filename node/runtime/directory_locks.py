"""The locks that a node's supervisor holds on the directories of its brokers.

A failed disk can be unmounted only if no process has a file open there. So each child keeps only the lock of its own
disk, and the supervisor releases a directory in which no role runs.
"""

import logging
import os
from collections.abc import Collection, Sequence
from pathlib import Path

from cluster.config.node import NodeConfig
from cluster.config.values import ConfigError
from node.runtime import node_lock
from node.runtime.broker_directories import NEW_DISK_FILE, has_several_disks, remember_brokers, why_unusable
from node.runtime.private_directory import close_to_others

log = logging.getLogger(__name__)


class DirectoryLocks:
    """`configs` are those of the node and of its further brokers."""

    def __init__(self, configs: Sequence[NodeConfig]) -> None:
        self._configs = configs
        #: The directory that contains all others, if there is one. Every process keeps its lock.
        self._root = None if has_several_disks(configs[0]) else configs[0].log_dir
        self._descriptors: dict[str, int] = {}

    def __contains__(self, directory: str) -> bool:
        return directory in self._descriptors

    def take_all(self, known: Collection[int]) -> None:
        """Lock the usable directories. Raises ConfigError if the node cannot start without one, and NodeRunning."""
        problems = []
        for config in self._configs:
            is_known = config.node_id in known
            if problem := why_unusable(config, is_known=is_known, writes=False) or self._lock(config.log_dir):
                if not is_known or config.log_dir == self._root:
                    raise ConfigError(problem)
                problems.append(problem)
        if not self._descriptors:
            raise ConfigError("; ".join(problems))
        # Not earlier: a broker that is listed before its directory exists would count as having lost its disk.
        for directory in self._descriptors:
            self._mark_used(directory)

    def take(self, directory: str) -> str | None:
        """Lock a directory that has become usable, or return why that fails."""
        if directory in self and not os.path.exists(f"{directory}/{node_lock.LOCK_FILE}"):
            os.close(self._descriptors.pop(directory))
        try:
            problem = None if directory in self else self._lock(directory)
        except node_lock.NodeRunning as error:
            problem = str(error)
        if problem is None:
            self._mark_used(directory)
        return problem

    def _lock(self, directory: str) -> str | None:
        try:
            self._descriptors[directory] = node_lock.take(Path(directory))
        except OSError as error:
            return f"log.dir={directory} cannot be used: {error.strerror}"
        close_to_others(Path(directory))
        # A role that starts as a new program keeps the lock.
        os.set_inheritable(self._descriptors[directory], True)
        return None

    def _mark_used(self, directory: str) -> None:
        try:
            Path(directory, NEW_DISK_FILE).unlink(missing_ok=True)
            if self._root in (None, directory):
                remember_brokers(directory, {each.node_id: os.path.abspath(each.log_dir) for each in self._configs})
        except OSError as error:
            log.warning("the list of this node's brokers cannot be written to %s: %s", directory, error.strerror)

    def keep_only(self, directories: Collection[str]) -> None:
        """Release the other locks, as far as this process holds them."""
        for directory in self._descriptors.keys() - {*directories, self._root}:
            os.close(self._descriptors.pop(directory))

    def close(self) -> None:
        while self._descriptors:
            os.close(self._descriptors.popitem()[1])
