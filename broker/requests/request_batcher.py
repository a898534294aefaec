"""What one broker has to tell others: each hears it in one request at a time, with everything that came up meanwhile.

Owns what still waits, and the task that sends it. What becomes of a request is known to its sender alone.
"""

from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from cluster.seams import Spawner

ItemT = TypeVar("ItemT")


class Bundles(Generic[ItemT]):
    """`send` gets the id of a broker and what there is for it; `name` is what the task is called, before the id."""

    def __init__(self, *, spawner: Spawner, name: str, send: Callable[[int, list[ItemT]], Awaitable[None]]) -> None:
        self._spawner = spawner
        self._name = name
        self._send = send
        #: By broker. One that is here is being asked, or will be at once.
        self._waiting: dict[int, list[ItemT]] = {}

    def add(self, broker_id: int, item: ItemT) -> None:
        if broker_id in self._waiting:
            self._waiting[broker_id].append(item)
        else:
            self._waiting[broker_id] = [item]
            self._spawner.spawn(self._send_all(broker_id), f"{self._name} {broker_id}")

    async def _send_all(self, broker_id: int) -> None:
        while items := self._waiting[broker_id]:
            self._waiting[broker_id] = []
            await self._send(broker_id, items)
        del self._waiting[broker_id]
