"""Producer ids that no other producer of the cluster ever gets.

Ids come from the controller in blocks, which belong to this broker alone. The next block is asked for before the
current one is used up; what is left of it when the broker stops is never given to anybody. Source: KIP-730.
"""

from typing import Final

from broker.metadata.commands import Controller, decided
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AllocateProducerIds
from cluster.metadata.results import CommandFailed, ProducerIdBlock
from cluster.seams import Spawner
from cluster.single_flight import SharedWork

#: Ids left in a block when the next one is asked for.
PREFETCH_AT: Final = 200
ALLOCATE_TIMEOUT_MS: Final = 5000


class ProducerIds:
    """The ids that this broker may give away."""

    def __init__(self, *, broker_id: int, controller: Controller, spawner: Spawner) -> None:
        self._broker_id = broker_id
        self._controller = controller
        #: Ids that were not given away yet, of the current block and of the one fetched ahead.
        self._current = range(0)
        self._ahead = range(0)
        self._allocation = SharedWork(
            spawner=spawner, name="allocation of producer ids", work=self._fetch_block, otherwise=None
        )

    def take(self) -> int | None:
        """The next id; None while there is none here. Sees to it that there will be more."""
        if not self._current:
            self._current, self._ahead = self._ahead, range(0)
        if len(self._current) <= PREFETCH_AT and not self._ahead:
            self._allocation.begin()
        if not self._current:
            return None
        taken, self._current = self._current[0], self._current[1:]
        return taken

    def fresh(self) -> int:
        """Like `take`; raises COORDINATOR_LOAD_IN_PROGRESS instead of giving none."""
        taken = self.take()
        if taken is None:
            raise KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "there is no producer id here yet")
        return taken

    @property
    def is_empty(self) -> bool:
        return not self._current and not self._ahead

    async def refill(self) -> None:
        """Return when there are ids, or could be none."""
        if self.is_empty:
            await self._allocation.result()

    async def _fetch_block(self) -> None:
        command = AllocateProducerIds(broker_id=self._broker_id, broker_epoch=self._controller.broker_epoch)
        block: ProducerIdBlock | CommandFailed = await decided(self._controller, command, ALLOCATE_TIMEOUT_MS)
        if isinstance(block, ProducerIdBlock):
            self._ahead = range(block.first_producer_id, block.first_producer_id + block.count)
