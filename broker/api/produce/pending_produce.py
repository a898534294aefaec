"""Produce requests that are answered later: what each of them still waits for.

Owns counting it, and completing the response. Never appends anything.
"""

from collections.abc import Callable
from functools import partial

from broker.replication.partition import ACKS_ALL, Partition
from broker.requests.responses import Later, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.produce import PartitionProduceResponse, ProduceRequest, ProduceResponse

#: Says in a response who leads the partitions that are not led here.
AddHints = Callable[[ProduceResponse, RequestContext], None]


class PendingProduce(Later[ProduceResponse]):
    """A request whose records, in some partitions, are not yet where it wants them.

    With acks=all they are to be committed; with acks=1 they are to be on the leader's disk, in topics that ask for that
    (flush.messages=1). Those of a transaction may wait to be appended.
    """

    __slots__ = ("_add_hints", "_context", "_deadline_ms", "acks", "outstanding", "response", "transactional_id")

    def __init__(self, add_hints: AddHints, context: RequestContext, request: ProduceRequest, deadline_ms: int) -> None:
        super().__init__()
        self._add_hints = add_hints
        self._context = context
        self._deadline_ms = deadline_ms
        self.acks = request.acks
        self.transactional_id = request.transactional_id
        #: What is waited for, in partitions.
        self.outstanding = 0
        #: Complete but for what is waited for; None until the whole request was looked at.
        self.response: ProduceResponse | None = None

    def wait_for(self, partition: Partition, end_offset: int, response: PartitionProduceResponse) -> None:
        """Raises KafkaError when there is nothing to wait for any more."""
        if self.acks != ACKS_ALL and not partition.config.group_commit:
            return
        wait = partition.wait_for if self.acks == ACKS_ALL else partition.wait_for_disk
        self.outstanding += 1
        try:
            wait(end_offset, self._deadline_ms, partial(self._on_settled, response))
        except KafkaError:
            self.outstanding -= 1
            raise

    def _on_settled(self, partition: PartitionProduceResponse, code: ErrorCode) -> None:
        partition.error_code = code
        self.on_part()

    def on_part(self) -> None:
        """One thing less is waited for."""
        self.outstanding -= 1
        response = self.response
        if response is not None and not self.outstanding:
            self._add_hints(response, self._context)
            self.complete(response)
