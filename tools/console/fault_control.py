"""What the console needs in order to show and change the faults of a cluster's fault proxy."""

from typing import Any, Protocol


class FaultControl(Protocol):
    """The fault proxy of a cluster on this machine."""

    def proxy_servers(self) -> str | None:
        """Return the bootstrap servers that lead through the proxy, or None if the cluster has no proxy now."""

    def call(self, path: str, fields: dict[str, Any] | None = None) -> Any:
        """Post `fields` to the proxy's API, or get `path` if there are none. Blocks, and raises BadRequest."""
