"""What the console needs in order to show and control the processes of a cluster's nodes."""

from collections.abc import Mapping
from typing import Protocol


class NodeControl(Protocol):
    """The nodes of a cluster on this machine."""

    @property
    def actions(self) -> Mapping[str, str]:
        """The name of each action, such as `kill`, with its past tense."""

    def bootstrap_servers(self) -> str | None:
        """Return the addresses of the present nodes, or None if the cluster no longer exists."""

    def process_states(self) -> Mapping[int, str]:
        """Return the state of each node's processes, or nothing if the cluster no longer exists."""

    def apply(self, action: str, node_id: int) -> str | None:
        """Do one of `actions` to a node, and block until it is done. Return why it failed, or None."""
