"""Fake clusters, ports and event loops for the network layer."""

import asyncio
import functools
import socket

from client.config import Setting, client_config
from client.network.client import Cluster
from client.network.problem_log import warn_of_address
from cluster.ids import Endpoint
from cluster.seams import Clock


def on_loop(test):
    @functools.wraps(test)
    def run(*arguments, **keywords):
        warn_of_address.cache_clear()
        asyncio.run(asyncio.wait_for(test(*arguments, **keywords), 60))

    return run


def closed_port():
    with socket.create_server(("127.0.0.1", 0)) as unused:
        return Endpoint(*unused.getsockname())


def cluster_of(bootstrap_servers: str, clock: Clock | None = None, **settings: Setting) -> Cluster:
    quick: dict[str, Setting] = {"retry_backoff_ms": 1, "retry_backoff_max_ms": 2}
    return Cluster(client_config({"bootstrap_servers": bootstrap_servers, **quick, **settings}), clock=clock)
