"""Fits the transfers of parts to the link: a configured rate for uploads, and one part at a time on a slow link."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from typing import Final

from broker.quotas.token_bucket import TokenBucket
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock, StoreError

_RATE_KEY: Final = "remote.log.manager.copy.max.bytes.per.second"
#: A throttled upload notices a new rate after this time.
_PAUSE_MS_MAX: Final = 1000


class Transfers:
    """Up to `parts_max` parts of up to `part_bytes` are in flight."""

    def __init__(self, clock: Clock, properties: BrokerProperties, part_bytes: int, parts_max: int) -> None:
        self._clock = clock
        self._properties = properties
        self._timeout_ms = properties.integer("blumfeld.remote.storage.timeout.ms")
        self._small_bytes = part_bytes // parts_max
        self._flight_bytes = part_bytes * parts_max
        self._quota = TokenBucket(properties.integer(_RATE_KEY))
        self._is_slow = False
        self._alone = asyncio.Lock()

    async def wait_for_quota(self) -> None:
        while True:
            self._quota.set_rate(self._properties.integer(_RATE_KEY))
            if not (deficit_ms := int(self._quota.deficit_ms(self._clock.now_ms()))):
                return
            await self._clock.sleep_ms(min(deficit_ms, _PAUSE_MS_MAX))

    def use_quota(self, size: int) -> None:
        self._quota.use(size, self._clock.now_ms())

    @asynccontextmanager
    async def turn(self, size: int, *, is_upload: bool) -> AsyncIterator[None]:
        """After a late failure, large parts go one by one, until an upload shows that all would be in time at once."""
        is_alone = self._is_slow and size > self._small_bytes
        async with self._alone if is_alone else nullcontext():
            began_ms = self._clock.now_ms()
            try:
                yield
            except StoreError:
                self._is_slow |= 2 * (self._clock.now_ms() - began_ms) > self._timeout_ms
                raise
            if is_alone and is_upload:
                self._is_slow = 2 * (self._clock.now_ms() - began_ms) * self._flight_bytes > size * self._timeout_ms
