"""Finds out which cluster responds at an address. Local clusters reuse each other's ports, so those prove nothing."""

import asyncio
from collections.abc import Awaitable
from dataclasses import replace
from pathlib import Path
from typing import Final

from client.config import CLIENT_KEYS, client_config
from client.errors import ClientError
from client.network.client import Cluster
from client.network.dialer import identify
from cluster.errors import ErrorCode, KafkaError
from tools.local_cluster import cluster_id_in, shell_path, vacant_servers
from tools.target import Target

_TIMEOUT_MS_MAX: Final = 5000
_WATCH_INTERVAL_S: Final = 0.2


async def cluster_id_at(target: Target) -> str | None:
    """Return None if no broker tells the id. Raises ConfigError."""
    cluster = Cluster(client_config({name: value for name, value in target.config().items() if name in CLIENT_KEYS}))
    try:
        connection = await cluster.any_connection()
        return (await identify(connection, min(target.timeout_ms, _TIMEOUT_MS_MAX))).cluster_id
    except KafkaError:
        return None
    finally:
        await cluster.close()


async def check_local_cluster(directory: Path, target: Target) -> None:
    """Raise KafkaError if another cluster responds at the address of a stopped node. `target` has the credentials."""
    if (own := cluster_id_in(directory)) is None:
        return
    servers = vacant_servers(directory)
    found = await asyncio.gather(*(cluster_id_at(replace(target, bootstrap_servers=each)) for each in servers))
    for server, cluster_id in zip(servers, found, strict=True):
        if cluster_id not in (None, own):
            raise ClientError(
                ErrorCode.INCONSISTENT_CLUSTER_ID,
                f"another cluster responds there: its id is {cluster_id}, and the cluster in {directory} has {own}",
                subject=server,
                advice=f"stop the other cluster, and start this one: blumfeld up --dir {shell_path(directory)}",
            )


async def while_own_cluster(work: Awaitable[None], directory: Path, target: Target) -> None:
    """Await `work`. Cancel it, and raise KafkaError, once another cluster responds in place of the directory's."""

    async def watch() -> None:
        while True:
            await asyncio.sleep(_WATCH_INTERVAL_S)
            await check_local_cluster(directory, target)

    task = asyncio.current_task()
    assert task is not None
    watcher = asyncio.create_task(watch(), name="check of the cluster's id")
    watcher.add_done_callback(lambda done: done.cancelled() or task.cancel())
    try:
        await work
    except asyncio.CancelledError:
        if watcher.done():
            watcher.result()
        raise
    finally:
        watcher.cancel()
