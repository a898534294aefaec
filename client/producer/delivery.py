"""The outcome of sending records: of one record, and in total."""

import asyncio
from collections.abc import Callable, Generator
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.tasks.await_shared import await_shared

NO_OFFSET: Final = -1
#: What a pending `on_delivery` takes of buffer.memory: its `Delivery`, its `_Report`, and asyncio's entry and context.
ON_DELIVERY_BYTES: Final = 320


class RecordMetadata(NamedTuple):
    """The location of a written record. `offset` is -1 with acks=0, or if the broker reported a retry as a
    duplicate.
    """

    topic: str
    partition: int
    offset: int
    #: Milliseconds since the Unix epoch. Set by the broker if the topic uses LogAppendTime.
    timestamp: int


@dataclass(slots=True)
class Counters:
    """Record counts since the producer was created. A record is pending until it is acknowledged or fails."""

    pending: int = 0
    acknowledged: int = 0
    failed: int = 0
    #: The error of the first failed record.
    first_error: KafkaError | None = None


#: A delivery callback. It receives either the record's metadata or its error.
OnDelivery = Callable[[RecordMetadata | None, KafkaError | None], None]


class BatchAck(NamedTuple):
    """The leader's acknowledgement of a batch."""

    base_offset: int
    log_append_time: int
    #: If the batch was split, the record count and the finished outcome of each half apply instead.
    halves: "tuple[tuple[int, asyncio.Future[BatchAck]], ...]" = ()


class Delivery:
    """The pending result of sending one record. Await it to get the RecordMetadata.

    Awaiting raises the record's error. If the delivery is never awaited, a failure only shows in `Producer.counters`.
    """

    # `_codec.c` sets these too.
    __slots__ = ("_outcome", "_partition", "_record_index", "_timestamp")

    def __init__(
        self, outcome: "asyncio.Future[BatchAck]", partition: TopicPartition, place: int, timestamp: int
    ) -> None:
        self._outcome = outcome
        self._partition = partition
        self._record_index = place
        self._timestamp = timestamp

    def done(self) -> bool:
        return self._outcome.done()

    def add_done_callback(self, callback: OnDelivery) -> None:
        """Call `callback` when the record is acknowledged or fails. If it already has, the call is scheduled now."""
        self._outcome.add_done_callback(_Report(self, callback))

    def __await__(self) -> Generator[Any, None, RecordMetadata]:
        # The records of a batch share one future. Cancelling one waiter must not cancel it for the others.
        yield from await_shared(self._outcome).__await__()
        outcome, index = self._own_outcome()
        return self._metadata(outcome.result(), index)

    def _result(self) -> tuple[RecordMetadata | None, KafkaError | None]:
        """Return the metadata or the error of a delivery that is done. Any thread may call it."""
        outcome, index = self._own_outcome()
        error = outcome.exception()
        if error is None:
            return self._metadata(outcome.result(), index), None
        assert isinstance(error, KafkaError), error
        return None, error

    def _own_outcome(self) -> "tuple[asyncio.Future[BatchAck], int]":
        """Return the outcome of the batch in which the record was last sent, and its index there."""
        outcome, index = self._outcome, self._record_index
        while outcome.exception() is None and (halves := outcome.result().halves):
            (count, first), (_, second) = halves
            outcome, index = (first, index) if index < count else (second, index - count)
        return outcome, index

    def _metadata(self, ack: BatchAck, index: int) -> RecordMetadata:
        offset = ack.base_offset
        return RecordMetadata(
            self._partition.topic,
            self._partition.partition,
            offset if offset == NO_OFFSET else offset + index,
            self._timestamp if ack.log_append_time < 0 else ack.log_append_time,
        )


@dataclass(slots=True, eq=False)
class _Report:
    """Calls a delivery callback. A `partial` would take five times the memory."""

    delivery: Delivery
    callback: OnDelivery

    def __call__(self, _outcome: "asyncio.Future[BatchAck]") -> None:
        self.callback(*self.delivery._result())
