"""Batches items for other brokers. Each broker has one request in flight; items that arrive meanwhile go into the next.

Handling responses and retries is up to the `send` function.
"""

from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from cluster.seams import Spawner

ItemT = TypeVar("ItemT")


class RequestBatcher(Generic[ItemT]):
    """Sends queued items to each broker, one request at a time.

    `send` is called with a broker id and its pending items. `name`, followed by the id, names the task.
    """

    def __init__(self, *, spawner: Spawner, name: str, send: Callable[[int, list[ItemT]], Awaitable[None]]) -> None:
        self._spawner = spawner
        self._name = name
        self._send = send
        #: The pending items by broker. A broker has an entry exactly while its send task exists.
        self._pending: dict[int, list[ItemT]] = {}

    def add(self, broker_id: int, item: ItemT) -> None:
        if broker_id in self._pending:
            self._pending[broker_id].append(item)
        else:
            self._pending[broker_id] = [item]
            self._spawner.spawn(self._send_all(broker_id), f"{self._name} {broker_id}")

    async def _send_all(self, broker_id: int) -> None:
        while items := self._pending[broker_id]:
            self._pending[broker_id] = []
            await self._send(broker_id, items)
        del self._pending[broker_id]
