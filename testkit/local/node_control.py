"""Lets the console show and control the nodes of a local cluster."""

from collections.abc import Mapping
from pathlib import Path

from testkit.local import faults
from testkit.local.cluster import ClusterError, load


class LocalNodeControl:
    """The console's `NodeControl` for the cluster in a directory. Each call reads the list of nodes again."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    @property
    def actions(self) -> Mapping[str, str]:
        return {name: action.past_tense for name, action in faults.ACTIONS.items()}

    def bootstrap_servers(self) -> str | None:
        try:
            return load(self._directory).bootstrap_servers
        except (ClusterError, OSError):
            return None

    def process_states(self) -> Mapping[int, str]:
        try:
            return {node.node_id: faults.state_of(node) for node in load(self._directory).nodes}
        except (ClusterError, OSError):
            return {}

    def apply(self, action: str, node_id: int) -> str | None:
        try:
            faults.apply(load(self._directory), action, node_id)
        except (ClusterError, OSError) as error:
            return str(error)
        return None
