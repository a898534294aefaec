"""Runs an admin client against a fake cluster."""

import asyncio
from collections.abc import Awaitable, Callable

from client.admin.admin import (
    Admin,
)
from cluster.wire.schema import Api
from tests.unit.client.fake_cluster import FakeCluster


def run(
    scenario: Callable[[FakeCluster, Admin], Awaitable[None]],
    *,
    brokers: int = 3,
    versions: dict[Api, range] | None = None,
) -> None:
    async def main() -> None:
        async with (
            FakeCluster(brokers, versions) as fake,
            asyncio.timeout(10),
            Admin({"bootstrap.servers": fake.bootstrap_servers}, retry_backoff_ms=1, retry_backoff_max_ms=2) as admin,
        ):
            await scenario(fake, admin)

    asyncio.run(main())
