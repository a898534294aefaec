"""Lets the console show and change the faults of a local cluster's proxy."""

from pathlib import Path
from typing import Any

from testkit.local.cluster import ClusterError, load
from testkit.local.proxy_process import call_proxy
from tools.http.arguments import BadRequest


class LocalFaultControl:
    """The console's `FaultControl` for the cluster in a directory. Each `up` may add, move or remove the proxy."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def proxy_servers(self) -> str | None:
        try:
            return load(self._directory).proxy_servers
        except (ClusterError, OSError):
            return None

    def call(self, path: str, fields: dict[str, Any] | None = None) -> Any:
        try:
            return call_proxy(load(self._directory), path, fields)
        except (ClusterError, OSError) as error:
            raise BadRequest(str(error)) from None
