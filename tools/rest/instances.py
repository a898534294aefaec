"""The consumer instances of one proxy, and its readers without an instance."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

from client.consumer.consumer import Consumer
from client.errors import AuthenticationError
from cluster.errors import ErrorCode
from tools.rest.errors import Code, RestError
from tools.rest.instance import Instance
from tools.rest.reader import Reader
from tools.rest.shares import Shares

INSTANCES_MAX: Final = 200
#: The reads without an instance and the event streams that are in progress.
READERS_MAX: Final = 200
IDLE_S: Final = 300.0


class InstanceKey(NamedTuple):
    user: str
    group: str
    name: str


class Instances:
    """The methods raise RestError."""

    def __init__(self) -> None:
        self._instances: dict[InstanceKey, Instance] = {}
        self._shares = Shares(
            INSTANCES_MAX, f"the proxy has {INSTANCES_MAX} instances -> DELETE those that are no longer used"
        )
        self._readers = Shares(READERS_MAX, f"{READERS_MAX} reads and streams are in progress -> try again later")

    def add(self, key: InstanceKey, create: Callable[[], Instance]) -> None:
        if key in self._instances:
            raise RestError(
                Code.NAME_IN_USE,
                "the group has an instance of this name, which may have sent records that nobody has handled -> "
                "DELETE that instance, and create the instance again",
            )
        self._shares.take(key.user)
        try:
            self._instances[key] = create()
        except Exception:
            self._shares.give_back(key.user)
            raise

    @asynccontextmanager
    async def using(self, key: InstanceKey) -> AsyncIterator[Instance]:
        instance = self.find(key)
        async with instance.lock:
            if self.find(key) is not instance:
                raise RestError(Code.WRONG_STATE, "the instance was replaced while this request waited")
            try:
                yield instance
            except AuthenticationError as error:
                if error.code is not ErrorCode.SASL_AUTHENTICATION_FAILED:
                    raise
                # The consumer has the password of its creation, so it would fail also for a caller with the new one.
                await self.remove(key)
                message = "the instance has ended, because the cluster refuses the password of its creation"
                raise RestError(Code.INSTANCE_NOT_FOUND, f"{message} -> create the instance again") from None
            finally:
                instance.used_s = time.monotonic()

    def find(self, key: InstanceKey) -> Instance:
        if key not in self._instances:
            raise RestError(
                Code.INSTANCE_NOT_FOUND,
                f"this proxy has no such instance of this user. An instance ends after {IDLE_S / 60:.0f} idle minutes, "
                "and with its proxy -> create the instance again",
            )
        return self._instances[key]

    async def remove(self, key: InstanceKey) -> None:
        await self._pop(key).close()

    def _pop(self, key: InstanceKey) -> Instance:
        self._shares.give_back(key.user)
        return self._instances.pop(key)

    async def remove_idle(self, idle_s: float = IDLE_S) -> None:
        """Commit nothing, because a caller that has gone may not have handled its last records."""
        since_s = time.monotonic() - idle_s
        idle = [key for key, each in self._instances.items() if each.used_s <= since_s and not each.lock.locked()]
        await asyncio.gather(*[self._pop(key).close() for key in idle])

    @asynccontextmanager
    async def reading(self, user: str, consumer: Consumer) -> AsyncIterator[Reader]:
        """Run a reader for one request."""
        reader = Reader(consumer)
        try:
            with self._readers.one_for(user):
                yield reader
        finally:
            await reader.close()
