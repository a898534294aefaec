"""Keeps a producer's in-flight batches from overtaking an earlier batch that was rejected.

An idempotent producer has up to five batches in flight. If the first is rejected for a transient reason, the broker may
accept the next one, or report a sequence gap. Both are harmful. A broker accepts any first sequence from an unknown
producer, so the rejected batch can never be written, and librdkafka counts it as delivered because a later batch was.
After a reported gap, librdkafka bumps its producer epoch and resends, in every partition, batches that may already be
written.

Differs from Kafka: batches that follow a rejected batch are rejected with the same error, so that the producer retries
all of them in order. This applies to no more batches than can be in flight. After that, Kafka's rules apply. No I/O.
"""

from dataclasses import dataclass
from typing import Final, NamedTuple

from broker.log.producers.state import SEQUENCE_MASK, WINDOW
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.records.batch import BatchHeader
from cluster.structures.bounded_dicts import evict_oldest

#: Errors after which a producer retries the same batch.
_RETRIED_ERRORS: Final = frozenset(
    (
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.CONCURRENT_TRANSACTIONS,
    )
)
#: The number of (producer, partition) entries. Beyond it the oldest entry is dropped.
ENTRIES_MAX: Final = 10_000


class ProducerPartition(NamedTuple):
    """Identifies one producer's batches to one partition."""

    #: The topic as in the request, which this broker may not know: a name, or an id from Produce version 13 on.
    topic: str | Uuid
    partition: int
    producer_id: int


@dataclass(slots=True)
class _RejectedBatch:
    """The first rejected batch that has not been retried yet."""

    epoch: int
    sequence: int
    code: ErrorCode
    #: How many more batches may be in flight behind it.
    later_batches_left: int = WINDOW - 1


class RejectedBatches:
    def __init__(self) -> None:
        self._first: dict[ProducerPartition, _RejectedBatch] = {}

    def __len__(self) -> int:
        return len(self._first)

    def on_rejected(self, key: ProducerPartition, header: BatchHeader, code: ErrorCode) -> None:
        """Record that a batch was rejected with `code` before anything was written."""
        rejected = self._first.get(key)
        if rejected is not None and _follows(header, rejected):
            rejected.later_batches_left -= 1
            if rejected.later_batches_left <= 0:
                del self._first[key]
            return
        self._first.pop(key, None)
        if code in _RETRIED_ERRORS:
            if len(self._first) >= ENTRIES_MAX:
                evict_oldest(self._first)
            self._first[key] = _RejectedBatch(header.producer_epoch, header.base_sequence, code)

    def check(self, key: ProducerPartition, header: BatchHeader, next_sequence: int | None) -> None:
        """Raise the error of an earlier rejected batch if this batch must wait for its retry.

        `next_sequence` is the sequence that the log expects from this producer and epoch, or None if it does not know
        them.
        """
        rejected = self._first.get(key)
        if rejected is None:
            return
        # The previous leader may have written the rejected batch after all, so check for a gap in the log itself.
        if _follows(header, rejected) and (next_sequence is None or is_after(header.base_sequence, next_sequence)):
            raise KafkaError(
                rejected.code, f"the batch with sequence {rejected.sequence} was rejected and must be retried first"
            )
        # The rejected batch was retried, here or with another leader, or never will be.
        del self._first[key]


def _follows(header: BatchHeader, rejected: _RejectedBatch) -> bool:
    """Return whether the batch comes after `rejected` in the same producer epoch."""
    return header.producer_epoch == rejected.epoch and is_after(header.base_sequence, rejected.sequence)


def is_after(sequence: int, other: int) -> bool:
    """Compare two sequence numbers, allowing for wraparound."""
    return 0 < (sequence - other) & SEQUENCE_MASK <= SEQUENCE_MASK // 2
