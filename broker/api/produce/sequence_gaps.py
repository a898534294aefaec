"""Reports a gap in the sequences of a librdkafka producer only when its retry has the same gap. No I/O.

After an election, a batch may reach the new leader while the previous leader is rejecting the batch before it. If that
gap is reported, librdkafka bumps its producer epoch and resends, in every partition, batches that may already be
written (librdkafka issue 4953). After a retriable error it waits for all responses, and resends from its oldest batch.

Differs from Kafka, which reports each gap at once.
"""

from typing import NamedTuple

from broker.api.produce.rejected_batches import ENTRIES_MAX, ProducerPartition, is_after
from cluster.structures.bounded_dicts import evict_oldest


class Gap(NamedTuple):
    leader_epoch: int
    producer_epoch: int
    #: The sequence that the log expects, or None if it has no batch of this producer epoch.
    expected: int | None
    received: int


class SequenceGaps:
    def __init__(self) -> None:
        self._narrowest: dict[ProducerPartition, Gap] = {}

    def confirm(self, key: ProducerPartition, gap: Gap) -> bool:
        """Record a gap, and return whether the producer has retried without closing it."""
        known = self._narrowest.get(key)
        if known is None and len(self._narrowest) >= ENTRIES_MAX:
            evict_oldest(self._narrowest)
        if known is None or gap._replace(received=known.received) != known or is_after(known.received, gap.received):
            self._narrowest[key] = gap
        return gap == known
