"""Batches of transactions whose coordinator is asked whether their partition belongs to the transaction.

Before a producer's first batch in a transaction is appended to a partition, the coordinator is asked (KIP-890):
otherwise a batch that comes late could begin a transaction that nobody ever ends, and consumers would wait at it for
good. What the same producer sends to the partition meanwhile waits in line, so that all of it is appended in order.
Nobody else waits.

Owns the lines and what an answer means for them. Never appends: each batch is told what became of its question.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple

from broker.coordinator.transactions.txn_verifier import Enlistment, TransactionalProducer
from broker.replication.partition import Partition
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.seams import Buffer
from cluster.value_class import value_class

#: Bytes of all batches that wait, unless a single one is larger. Each connection has a limit too, but not their number.
WAITING_BYTES_MAX: Final = 64 * 1024 * 1024
#: What a batch costs beside its bytes.
_OVERHEAD_BYTES: Final = 500

#: What clients that know nothing of coordinators' errors are told, as it makes them send the same batch again.
_COORDINATORS_OWN: Final = frozenset(
    (
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
    )
)


class Question(NamedTuple):
    """What is asked for a batch. Batches with the same question need one answer."""

    producer: TransactionalProducer
    #: The coordinator adds the partition itself (transactions version 2).
    join: bool
    #: The client knows TRANSACTION_ABORTABLE.
    knows_abortable: bool


#: Called once with the batch, and None when it may be appended, or why it may not.
Settle = Callable[[bytearray, KafkaError | None], None]


@value_class(frozen=True, slots=True)
class WaitingBatch:
    question: Question
    #: A copy: what a client sent is gone when its request was handled.
    records: bytearray
    settle: Settle


class _Key(NamedTuple):
    partition: TopicIdPartition
    producer_id: int


@dataclass(slots=True)
class _Line:
    partition: Partition
    batches: deque[WaitingBatch] = field(default_factory=deque)


class Enlisting:
    def __init__(self, enlistment: Enlistment) -> None:
        self._enlistment = enlistment
        self._lines: dict[_Key, _Line] = {}
        self._waiting_bytes = 0

    def is_settled(self, partition: Partition, producer_id: int, producer_epoch: int) -> bool:
        """Whether a batch can be appended now: the transaction is open there, and nothing waits before it."""
        return partition.log.producers.is_in_transaction(producer_id, producer_epoch) and (
            not self._lines or _Key(partition.key, producer_id) not in self._lines
        )

    def wait(self, partition: Partition, question: Question, records: Buffer, settle: Settle) -> None:
        """Let a batch wait for its answer, and for those before it. `settle` is called later.

        Raises KafkaError when too much waits already.
        """
        size = len(records) + _OVERHEAD_BYTES
        if self._waiting_bytes and self._waiting_bytes + size > WAITING_BYTES_MAX:
            raise KafkaError(
                ErrorCode.NOT_ENOUGH_REPLICAS, "too many batches wait for coordinators of transactions; send it again"
            )
        self._waiting_bytes += size
        batch = WaitingBatch(question, bytearray(records), settle)
        key = _Key(partition.key, question.producer.producer_id)
        line = self._lines.get(key)
        if line is not None:
            line.batches.append(batch)
            return
        line = self._lines[key] = _Line(partition, deque((batch,)))
        self._ask(key, line)

    def _ask(self, key: _Key, line: _Line) -> None:
        question = line.batches[0].question
        partition = line.partition
        partition.log.producers.expect_transaction(key.producer_id)
        self._enlistment.ask(
            question.producer,
            TopicPartition(partition.topic, partition.partition),
            join=question.join,
            done=partial(self._on_answer, key, line),
        )

    def _on_answer(self, key: _Key, line: _Line, code: ErrorCode) -> None:
        question = line.batches[0].question
        if code is ErrorCode.NONE and not line.partition.log.producers.expects_transaction(key.producer_id):
            # A marker was written meanwhile. The answer may be about the transaction that it ended.
            self._ask(key, line)
            return
        refusal = None if code is ErrorCode.NONE else _refusal(code, question)
        while line.batches and line.batches[0].question == question:
            batch = line.batches.popleft()
            self._waiting_bytes -= len(batch.records) + _OVERHEAD_BYTES
            batch.settle(batch.records, refusal)
        line.partition.log.producers.forget_expected(key.producer_id)
        if line.batches:
            self._ask(key, line)
        else:
            del self._lines[key]


def _refusal(code: ErrorCode, question: Question) -> KafkaError:
    """What a producer is told when its coordinator says `code`."""
    if code is ErrorCode.PRODUCER_FENCED:
        return KafkaError(ErrorCode.INVALID_PRODUCER_EPOCH, "a later producer with this transactional id has begun")
    if code in _COORDINATORS_OWN or (code is ErrorCode.CONCURRENT_TRANSACTIONS and not question.join):
        return KafkaError(
            ErrorCode.NOT_ENOUGH_REPLICAS, f"the coordinator of the transaction cannot be asked now: {code.name}"
        )
    if code is ErrorCode.TRANSACTION_ABORTABLE and not question.knows_abortable:
        code = ErrorCode.INVALID_TXN_STATE
    return KafkaError(code, "the coordinator does not have this partition in the producer's open transaction")
