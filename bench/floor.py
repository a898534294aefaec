"""The floor: three Python processes with the sockets and writes of three brokers, and none of their logic.

A leader decodes a Produce request, writes each batch to a file and sends it to both followers. They write it too, and
acknowledge it. Commits and transactions take the same rounds as in a broker, and fetches are served from memory.
Nothing is validated or indexed, and no failure is handled. `counts.py` runs the floor.
"""

import asyncio
import os
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from multiprocessing import get_context
from typing import NamedTuple

import uvloop
from floor_apis import Apis
from floor_node import NODES, Frames, Node

from cluster.net.loopback import stop_pacing_on_loopback


class Floor(NamedTuple):
    bootstrap: str
    pids: list[int]
    authority: None = None


@contextmanager
def running(partitions: int, *, is_readable: bool = False, syncs: bool = False) -> Iterator[Floor]:
    """Run the three nodes, with the topics of `floor_apis`."""
    with ExitStack() as stack:

        def listen() -> socket.socket:
            listening = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            stop_pacing_on_loopback(listening)
            return listening

        for_clients, for_batches, for_calls = ([listen() for _ in NODES] for _ in range(3))
        ports = [each.getsockname()[1] for each in for_clients]

        async def serve(number: int) -> None:
            node = Node(number, syncs=syncs)
            await node.connect(for_batches, for_calls)
            connection = partial(Frames, Apis(node, ports, partitions, is_readable=is_readable).on_request)
            server = await asyncio.get_running_loop().create_server(connection, sock=for_clients[number])
            await server.serve_forever()

        def run(number: int) -> None:
            # Linux divides CPU time between sessions first, and each real node has its own.
            os.setsid()
            uvloop.run(serve(number))

        processes = [get_context("fork").Process(target=run, args=(number,)) for number in NODES]
        for process in processes:
            process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
        yield Floor(f"127.0.0.1:{ports[0]}", [process.pid for process in processes])
