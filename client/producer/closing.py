"""Closes the producer of a tool, which must end soon after an error or a cancellation, also during an outage."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from client.producer.producer import Producer
from client.producer.sender import INTERRUPTED_FLUSH_MS


@asynccontextmanager
async def closing_soon(producer: Producer) -> AsyncIterator[Producer]:
    """Like `async with producer`, but flush after any exception only for as long as after Ctrl-C."""
    async with producer:
        try:
            yield producer
        except BaseException:
            await producer.close(timeout_ms=INTERRUPTED_FLUSH_MS)
            raise
