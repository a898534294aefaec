"""Connections that complete no request do not keep others from being served."""

import asyncio
import socket

import pytest
import uvicorn

from tools.http.protocol import EvictingHttpProtocol

LIMIT = 8
WHOLE = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"


@pytest.mark.long
@pytest.mark.parametrize(
    "sent", [b"", b"GET / HT", WHOLE, WHOLE + b"GET", b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n1"]
)
def test_silent_connections_make_room_but_a_request_in_progress_does_not(sent):
    async def scenario():
        has_arrived, may_respond = asyncio.Event(), asyncio.Event()

        async def application(scope, receive, send):
            while (await receive()).get("more_body"):
                pass
            if scope["path"] == "/slow":
                has_arrived.set()
                await may_respond.wait()
            await send({"type": "http.response.start", "status": 200, "headers": []})
            await send({"type": "http.response.body", "body": b""})

        async def connect(data):
            reader, writer = await asyncio.open_connection(*listening.getsockname())
            writer.write(data)
            writers.append(writer)
            return reader

        settings = {"lifespan": "off", "ws": "none", "log_config": None, "limit_concurrency": LIMIT}
        server = uvicorn.Server(uvicorn.Config(application, http=EvictingHttpProtocol, **settings))
        listening, writers = socket.create_server(("127.0.0.1", 0)), []
        serving = asyncio.create_task(server.serve([listening]))
        slow = await connect(WHOLE.replace(b"/ ", b"/slow "))
        await has_arrived.wait()
        for _ in range(3 * LIMIT):
            await connect(sent)
            assert b" 200 " in await (await connect(WHOLE)).readline()
        may_respond.set()
        assert b" 200 " in await slow.readline()
        for writer in writers:
            writer.close()
        server.should_exit = True
        await serving

    asyncio.run(scenario())
