"""How a command connects to its cluster. Imported only when a command runs."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from client.admin.admin import Admin
from tools.target import Target


@asynccontextmanager
async def open_admin(target: Target) -> AsyncIterator[Admin]:
    """Yield a connected `Admin`. Raises KafkaError without retries if no broker can be reached."""
    async with Admin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        yield admin
