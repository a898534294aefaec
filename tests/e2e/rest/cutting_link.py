"""A TCP relay that behaves like a reverse proxy on a bad network: it takes whole responses, and loses their ends."""

import asyncio
import threading
from contextlib import contextmanager, suppress


@contextmanager
def cutting_link(target_port, plan):
    """Yield the relay's port. For each connection, `plan` returns None, or (direction, bytes, whether to stall).

    After so many bytes towards the "server" or the "caller", the connection ends, or stays open and passes on nothing.
    """

    async def relay(caller_reader, caller_writer):
        direction, limit, stalls = plan() or (None, 0, False)

        async def pass_on(reader, writer, is_cut):
            passed = 0
            with suppress(OSError):
                while data := await reader.read(2**16):
                    writer.write(data[: max(0, limit - passed)] if is_cut else data)
                    passed += len(data)
                    if is_cut and passed > limit and not stalls:
                        break
            writer.close()

        try:
            server_reader, server_writer = await asyncio.open_connection("127.0.0.1", target_port)
        except OSError:
            caller_writer.close()
            return
        await asyncio.gather(
            pass_on(caller_reader, server_writer, direction == "server"),
            pass_on(server_reader, caller_writer, direction == "caller"),
        )

    with asyncio.Runner() as runner:
        server, stop = runner.run(asyncio.start_server(relay, "127.0.0.1", 0)), asyncio.Event()
        thread = threading.Thread(target=runner.run, args=(stop.wait(),))
        thread.start()
        try:
            yield server.sockets[0].getsockname()[1]
        finally:
            runner.get_loop().call_soon_threadsafe(stop.set)
            thread.join()
            server.close()
