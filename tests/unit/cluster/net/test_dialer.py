"""The dialer keeps a connection only until a stream takes it."""

import asyncio
import gc
import socket
import weakref

from cluster.ids import Endpoint
from cluster.net.dialer import Dialer
from cluster.net.http2 import Http2Connection


def test_the_connection_of_an_ended_stream_is_freed() -> None:
    """A follower opens a new stream whenever it gets its first partition from a leader, and each has a large buffer."""

    async def prepare(connection):
        return connection.open(())

    async def main() -> None:
        dialer = Dialer(lambda: Http2Connection(None))
        with socket.create_server(("127.0.0.1", 0)) as server:
            peer = Endpoint(*server.getsockname())
            connection = (await dialer.exclusive(peer, "broker-1", "replicate", None, prepare)).connection
            connection.abort("the stream ended")
        reference = weakref.ref(connection)
        del connection
        await asyncio.sleep(0)
        gc.collect()
        assert reference() is None

    asyncio.run(main())
