"""A Produce request whose response is delayed until all of its partitions have a result."""

from collections.abc import Callable
from functools import partial

from broker.replication.leadership import ACKS_ALL
from broker.replication.partition import Partition
from broker.requests.responses import DeferredResponse, RequestContext
from cluster.errors import ErrorCode
from cluster.seams import Clock
from cluster.wire.messages.produce import PartitionProduceResponse, ProduceRequest, ProduceResponse

#: Adds to a response the current leaders of partitions that this broker does not lead.
AddLeaderHints = Callable[[ProduceResponse, RequestContext], None]


class PendingProduce(DeferredResponse[ProduceResponse]):
    """A request that is still waiting on some of its partitions.

    With acks=all it waits for the records to be committed. With acks=1 on topics with flush.messages=1 it waits for the
    leader's sync, and for the followers while one of them may be the leader. Transactional batches may also wait for
    verification before they are appended.
    """

    __slots__ = ("_add_hints", "_deadline_ms", "acks", "context", "outstanding", "response", "transactional_id")

    def __init__(
        self, add_hints: AddLeaderHints, context: RequestContext, request: ProduceRequest, deadline_ms: int
    ) -> None:
        super().__init__()
        self._add_hints = add_hints
        self.context = context
        self._deadline_ms = deadline_ms
        self.acks = request.acks
        self.transactional_id = request.transactional_id
        #: The number of outstanding waits.
        self.outstanding = 0
        #: The response without the outstanding results. None until every partition of the request was handled.
        self.response: ProduceResponse | None = None

    def wait_for(self, partition: Partition, end_offset: int, response: PartitionProduceResponse, clock: Clock) -> None:
        """Wait for the records up to `end_offset`. Raises KafkaError if the wait has already failed."""
        leadership = partition.leading()
        if self.acks == ACKS_ALL:
            waits = [leadership.wait_for]
        else:
            waits = [leadership.wait_for_disk] if partition.config.group_commit else []
            # After a pause, the requests that have queued are served before any timer.
            if leadership.may_be_replaced(clock.now_ms()):
                waits.append(leadership.wait_for_successors)
        for wait in waits:
            self.outstanding += 1
            wait(end_offset, self._deadline_ms, partial(self._on_wait_done, response))

    def _on_wait_done(self, partition: PartitionProduceResponse, code: ErrorCode) -> None:
        partition.error_code = partition.error_code or code
        self.on_part_done()

    def on_part_done(self) -> None:
        """Count one wait as finished, and complete the response after the last."""
        self.outstanding -= 1
        response = self.response
        if response is not None and not self.outstanding:
            self._add_hints(response, self.context)
            self.complete(response)
