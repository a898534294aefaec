"""Fetch a small document from an http, https or file URL, off the event loop and with time and size limits.

HTTPS certificates are verified against the system's CAs, or those in SSL_CERT_FILE.
"""

import asyncio
from typing import Final

TIMEOUT_S: Final = 10.0
SIZE_MAX: Final = 2**20


async def fetch(url: str) -> bytes:
    """Return the content at `url`. Raises OSError if the request fails, and ValueError for a bad URL or size."""
    return await asyncio.to_thread(_fetch, url)


def _fetch(url: str) -> bytes:
    # Imported lazily, because only brokers that validate tokens need them.
    from http.client import HTTPException
    from urllib.request import Request, urlopen

    from cluster.net.tls_client import https_context

    # Some servers reject Python's default User-Agent.
    request = Request(url, headers={"User-Agent": "blumfeld"})
    try:
        with urlopen(request, timeout=TIMEOUT_S, context=https_context()) as response:
            content = response.read(SIZE_MAX + 1)
    except HTTPException as error:
        raise OSError(f"invalid HTTP response: {error!r}") from None
    assert isinstance(content, bytes), "responses are read as bytes"
    if len(content) > SIZE_MAX:
        raise ValueError(f"it is larger than {SIZE_MAX} bytes")
    return content
