"""Flushes and closes the producer of a tool, which must end soon, or which reports failed records itself."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from client.producer.producer import Producer
from client.producer.sender import INTERRUPTED_FLUSH_MS


@asynccontextmanager
async def closing_soon(producer: Producer) -> AsyncIterator[Producer]:
    """Like `async with producer`, but flush after any exception only for as long as after Ctrl-C."""
    try:
        async with producer:
            try:
                yield producer
            except BaseException:
                await producer.close(timeout_ms=INTERRUPTED_FLUSH_MS)
                raise
    finally:
        # A close that was cancelled must not change the tool's exit code.
        producer.writer.sender.failures.take()


async def flush_quietly(producer: Producer[Any, Any]) -> None:
    """Flush without raising failed records, also inside an `except` clause. The caller must check `counters`."""
    await producer.writer.flush_within(None)
    producer.writer.sender.failures.take(asyncio.current_task())


async def close_quietly(producer: Producer[Any, Any], timeout_ms: int | None = None) -> None:
    """See `flush_quietly`."""
    try:
        await producer.writer.close(timeout_ms)
    finally:
        producer.writer.sender.failures.take()
