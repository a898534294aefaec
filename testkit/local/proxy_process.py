"""The fault proxy of a local cluster, and the calls that control it."""

import json
import socket
from contextlib import ExitStack, closing
from dataclasses import replace
from typing import Any, Final

from testkit.local import on_demand
from testkit.local.cluster import HOST, ClusterError, LocalCluster
from tools.local_cluster import shell_path

_COMMAND: Final = "fault-proxy"
_RESPONSE_TIMEOUT_S: Final = 60.0


def start_proxy(cluster: LocalCluster, *, detach: bool) -> LocalCluster:
    """Fork the proxy's process, and return the cluster with its addresses. Raises OSError."""
    with ExitStack() as stack:
        control, *relays = (stack.enter_context(socket.create_server((HOST, 0))) for _ in range(len(cluster.nodes) + 1))
        url, *servers = (f"{HOST}:{each.getsockname()[1]}" for each in (control, *relays))
        pairs = zip(cluster.nodes, relays, strict=True)
        arguments = [word for node, relay in pairs for word in ("--relay", str(node.port), str(relay.fileno()))]
        on_demand.start(cluster, _COMMAND, control, *relays, detach=detach, arguments=arguments)
    return replace(cluster, faults_url=f"http://{url}", proxy_servers=",".join(servers))


def wait_for_proxy(cluster: LocalCluster) -> None:
    """Make the server start, so that its first client does not time out meanwhile. Raises ClusterError."""
    call_proxy(cluster, "faults")


def stop_proxy(cluster: LocalCluster) -> None:
    on_demand.stop(cluster, _COMMAND)


def call_proxy(cluster: LocalCluster, path: str, fields: dict[str, Any] | None = None) -> Any:
    """Post `fields` to the proxy's API, or get `path` if there are none. Raises ClusterError."""
    # Imported late, to keep it out of the forked nodes.
    from http.client import HTTPConnection, HTTPException

    if cluster.faults_url is None:
        raise ClusterError("this cluster has no fault proxy -> start it with --faults, or in Python with faults=True")
    timeout_s = _RESPONSE_TIMEOUT_S + (
        max(0, fields.get("timeout_ms", 0)) / 1000 if fields and path == "fault/wait" else 0
    )
    method, body = ("GET", None) if fields is None else ("POST", json.dumps(fields))
    try:
        with closing(HTTPConnection(HOST, int(cluster.faults_url.rpartition(":")[2]), timeout_s)) as connection:
            connection.request(method, f"/api/{path}", body, {"content-type": "application/json"})
            response = connection.getresponse()
            content = json.load(response)
    except (OSError, HTTPException, ValueError) as error:
        advice = f"start the cluster with: blumfeld up --faults --dir {shell_path(cluster.directory)}"
        raise ClusterError(f"the fault proxy does not respond ({error}) -> {advice}") from None
    if response.status != 200:
        raise ClusterError(content["error"])
    return content
