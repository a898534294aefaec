"""What the HTTP servers do with every request."""

import asyncio
from unittest.mock import AsyncMock, Mock

from tools.http.server import guard


def test_no_range_reaches_the_library():
    app, headers = AsyncMock(), [(b"host", b"localhost"), (b"range", b"bytes=0-1,3-4")]
    scope = {"type": "http", "method": "GET", "path": "/main.js", "headers": headers}
    asyncio.run(guard(app, Mock(check=lambda *_: None), scope, None, None))
    assert app.await_args.args[0]["headers"] == headers[:1]
