"""Hands out producer ids that are unique in the cluster.

The controller allocates blocks of ids to each broker. The next block is requested before the current one runs out. Ids
that are left when the broker stops are never used. Source: KIP-730.
"""

from typing import Final

from broker.metadata.commands import Controller, submit_and_wait
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AllocateProducerIds
from cluster.metadata.results import CommandFailed, ProducerIdBlock
from cluster.seams import Spawner
from cluster.tasks.single_flight import SingleFlight

#: The next block is requested when this many ids are left.
PREFETCH_AT: Final = 200
ALLOCATE_TIMEOUT_MS: Final = 5000


class ProducerIds:
    """The producer ids that are allocated to this broker."""

    def __init__(self, *, broker_id: int, controller: Controller, spawner: Spawner) -> None:
        self._broker_id = broker_id
        self._controller = controller
        #: The unused ids of the current block and of the prefetched one.
        self._current = range(0)
        self._prefetched = range(0)
        self._allocation = SingleFlight(
            spawner=spawner, name="allocation of producer ids", work=self._fetch_block, fallback=None
        )

    def take(self) -> int | None:
        """Return the next id, or None if there is none yet. Requests another block when few are left."""
        if not self._current:
            self._current, self._prefetched = self._prefetched, range(0)
        if len(self._current) <= PREFETCH_AT and not self._prefetched:
            self._allocation.begin()
        if not self._current:
            return None
        producer_id, self._current = self._current[0], self._current[1:]
        return producer_id

    def fresh(self) -> int:
        """Return the next id. Raises KafkaError with COORDINATOR_LOAD_IN_PROGRESS if there is none yet."""
        producer_id = self.take()
        if producer_id is None:
            raise KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "this broker has no block of producer ids yet")
        return producer_id

    @property
    def is_empty(self) -> bool:
        return not self._current and not self._prefetched

    async def refill(self) -> None:
        """If no ids are left, wait until the allocation of a block has succeeded or failed."""
        if self.is_empty:
            await self._allocation.result()

    async def _fetch_block(self) -> None:
        command = AllocateProducerIds(broker_id=self._broker_id, broker_epoch=self._controller.broker_epoch)
        block: ProducerIdBlock | CommandFailed = await submit_and_wait(self._controller, command, ALLOCATE_TIMEOUT_MS)
        if isinstance(block, ProducerIdBlock):
            self._prefetched = range(block.first_producer_id, block.first_producer_id + block.count)
