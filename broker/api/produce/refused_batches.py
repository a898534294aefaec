"""What producers have under way behind a batch that was refused: it must not take the place of that batch.

An idempotent producer has up to five batches under way. Where the first is refused because of a state of the broker
that ends a moment later, the next one meets a broker that would take it, or that finds a gap in the sequence. Both end
badly. Of a producer that is unknown here any first sequence is taken: the refused batch is barred for ever, and
librdkafka counts it as delivered, since a later one is. And told of a gap, librdkafka begins a new producer epoch, and
under that it sends again, in every partition, what may have been written already.

Differs from Kafka: what follows a refused batch is refused with the same error, so that all of them come again in
order. It is bounded by what can be under way; whoever goes on without the refused batch is then judged as by Kafka.

Owns the memory of such batches, and never reads a log. Pure.
"""

from dataclasses import dataclass
from typing import Final, NamedTuple

from broker.log.producer_state import SEQUENCE_MASK, WINDOW
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.records.batch import BatchHeader

#: Refusals after which a producer sends the same batch again.
_COMES_AGAIN: Final = frozenset(
    (
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.CONCURRENT_TRANSACTIONS,
    )
)
#: Producers of one partition each; beyond it the one refused first is forgotten.
REFUSED_MAX: Final = 10_000


class Way(NamedTuple):
    """The batches of one producer to one partition."""

    #: As the producer names it, which may be unknown here: by id from version 13 of Produce on.
    topic: str | Uuid
    partition: int
    producer_id: int


@dataclass(slots=True)
class _Refused:
    """The first batch that was refused and has not come again."""

    epoch: int
    sequence: int
    code: ErrorCode
    #: Batches that may still be under way behind it.
    followers: int = WINDOW - 1


class RefusedBatches:
    def __init__(self) -> None:
        self._first: dict[Way, _Refused] = {}

    def __len__(self) -> int:
        return len(self._first)

    def on_refused(self, way: Way, header: BatchHeader, code: ErrorCode) -> None:
        """A batch was refused with `code`, before anything was written."""
        known = self._first.get(way)
        if known is not None and _follows(header, known):
            known.followers -= 1
            if known.followers <= 0:
                del self._first[way]
            return
        self._first.pop(way, None)
        if code in _COMES_AGAIN:
            if len(self._first) >= REFUSED_MAX:
                del self._first[next(iter(self._first))]
            self._first[way] = _Refused(header.producer_epoch, header.base_sequence, code)

    def check(self, way: Way, header: BatchHeader, next_sequence: int | None) -> None:
        """Raise the error of the refused batch that this one must wait for.

        `next_sequence` is what the log expects of this producer and epoch; None when it knows nothing of them.
        """
        known = self._first.get(way)
        if known is None:
            return
        # The refused batch may be written all the same, by the leader before: what matters is what the log would miss.
        if _follows(header, known) and (next_sequence is None or _is_after(header.base_sequence, next_sequence)):
            raise KafkaError(known.code, f"the batch with sequence {known.sequence} was refused and must come first")
        # It has come again, here or to another leader, or never will.
        del self._first[way]


def _follows(header: BatchHeader, refused: _Refused) -> bool:
    """Whether the batch is a later one of the same producer epoch."""
    return header.producer_epoch == refused.epoch and _is_after(header.base_sequence, refused.sequence)


def _is_after(sequence: int, other: int) -> bool:
    """Sequences wrap."""
    return 0 < (sequence - other) & SEQUENCE_MASK <= SEQUENCE_MASK // 2
