"""The state of one transactional id: its producer, and the progress of its latest transaction.

Each transition is a pure function of the previous value, and the caller writes the result to the log. A transaction
ends in two steps. First the decision is written (`PREPARE_...`), after which the outcome is final. Then every partition
that it wrote to gets a marker, and it is complete.

There are two protocol versions. In the first a producer keeps its epoch until another producer replaces it. In the
second (KIP-890) every transaction ends with an epoch bump, so that a delayed request cannot join the next transaction.
Source: KIP-98, KIP-360, KIP-890; Kafka's record format.
"""

from collections import defaultdict
from collections.abc import Callable, Collection
from dataclasses import replace
from enum import IntEnum
from typing import Final

from broker.coordinator.effects import Record
from broker.coordinator.open_transactions import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID
from cluster.structures.value_class import value_class
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.internal_records import TransactionLogKey, TransactionLogValue, TransactionPartitions
from cluster.wire.primitives import DecodeError

#: No producer gets this epoch. It is reserved for the marker that ends the last epoch's transaction.
_EPOCH_MAX: Final = 2**15 - 1
#: The protocol version in which every transaction ends with an epoch bump.
VERSION_2: Final = 2
#: The version from which records have tagged fields.
VERSION_1: Final = 1
NO_TIME: Final = -1

#: Returns an unused producer id. Raises KafkaError while none is available.
NewProducerId = Callable[[], int]


class State(IntEnum):
    """The state of the latest transaction. The values are those stored in the log."""

    EMPTY = 0
    ONGOING = 1
    PREPARE_COMMIT = 2
    PREPARE_ABORT = 3
    COMPLETE_COMMIT = 4
    COMPLETE_ABORT = 5

    @property
    def title(self) -> str:
        """The name as tools show it, such as "PrepareCommit"."""
        return self.name.title().replace("_", "")

    @property
    def is_prepared(self) -> bool:
        """Whether the outcome is decided and the markers are not all written."""
        return self in (State.PREPARE_COMMIT, State.PREPARE_ABORT)


#: In protocol v2, a producer may abort although no transaction is open.
_AFTER_NO_TRANSACTION: Final = (State.EMPTY, State.ONGOING, State.COMPLETE_ABORT)
_NEXT_STATES: Final = {
    State.EMPTY: _AFTER_NO_TRANSACTION,
    State.ONGOING: (State.ONGOING, State.PREPARE_COMMIT, State.PREPARE_ABORT),
    State.PREPARE_COMMIT: (State.COMPLETE_COMMIT,),
    State.PREPARE_ABORT: (State.COMPLETE_ABORT,),
    State.COMPLETE_COMMIT: _AFTER_NO_TRANSACTION,
    State.COMPLETE_ABORT: _AFTER_NO_TRANSACTION,
}

#: State names that tools may filter by, besides those of `State`. Kafka uses them, and Blumfeld does not.
KAFKA_ONLY_STATES: Final = frozenset({"Dead", "PrepareEpochFence"})


@value_class(frozen=True, slots=True, kw_only=True)
class Transaction:
    """The state of one transactional id. Times are wall-clock milliseconds."""

    producer_id: int
    producer_epoch: int
    timeout_ms: int
    updated_ms: int
    state: State = State.EMPTY
    #: The partitions that the open transaction may have written to.
    partitions: frozenset[TopicPartition] = frozenset()
    started_ms: int = NO_TIME
    #: The previous epoch, if the same producer had it. The producer may still retry requests with it.
    last_epoch: int = NO_PRODUCER_EPOCH
    #: The previous producer id, whose epochs were exhausted.
    previous_id: int = NO_PRODUCER_ID
    #: The producer id to switch to once the markers are written, if the epochs are exhausted.
    next_id: int = NO_PRODUCER_ID
    #: The protocol version that ended the latest transaction.
    version: int = 0

    @property
    def producer(self) -> Producer:
        return Producer(self.producer_id, self.producer_epoch)

    @property
    def is_exhausted(self) -> bool:
        """Whether no further epoch can be given to a producer."""
        return self.producer_epoch >= _EPOCH_MAX - 1


def initialized(
    txn: Transaction | None, expected: Producer | None, timeout_ms: int, now_ms: int, new_producer_id: NewProducerId
) -> Transaction:
    """Give a producer its epoch and fence all earlier producers.

    `expected` is the id and epoch that a producer sends when it recovers from an error (KIP-360), and None for a new
    producer. The result is EMPTY, or PREPARE_ABORT if a transaction was open: then the request is repeated after the
    markers are written. Raises PRODUCER_FENCED, and CONCURRENT_TRANSACTIONS while a transaction is being completed.
    """
    if txn is None:
        return Transaction(producer_id=new_producer_id(), producer_epoch=0, timeout_ms=timeout_ms, updated_ms=now_ms)
    if expected is not None and not _may_resume(txn, expected):
        raise KafkaError(ErrorCode.PRODUCER_FENCED, f"{expected} has been replaced by {txn.producer}")
    if txn.state.is_prepared:
        raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS, "the previous transaction is still completing")
    if txn.state is State.ONGOING:
        aborted = timed_out(txn, now_ms, new_producer_id)
        # Only a producer that aborts its own transaction may claim the new epoch with the old one.
        return replace(aborted, last_epoch=NO_PRODUCER_EPOCH) if expected is None else aborted
    updated = replace(
        txn, state=State.EMPTY, timeout_ms=timeout_ms, updated_ms=now_ms, started_ms=NO_TIME, next_id=NO_PRODUCER_ID
    )
    if expected is not None and expected != txn.producer:
        # The epoch was raised already: by an abort, or by this request, whose response was lost.
        return updated
    last_epoch = NO_PRODUCER_EPOCH if expected is None else txn.producer_epoch
    if txn.is_exhausted:
        return replace(
            updated, producer_id=new_producer_id(), producer_epoch=0, last_epoch=last_epoch, previous_id=txn.producer_id
        )
    return replace(updated, producer_epoch=txn.producer_epoch + 1, last_epoch=last_epoch)


def _may_resume(txn: Transaction, expected: Producer) -> bool:
    """Whether `expected` is the latest producer, with its present epoch or with the one before."""
    if expected == txn.producer:
        return True
    # Differs from Kafka: a request with a stale epoch does not abort the open transaction of a later epoch.
    return txn.state is not State.ONGOING and _had_last_epoch(txn, expected)


def check_writer(txn: Transaction | None, producer: Producer) -> Transaction:
    """Return `txn` if `producer` may write, and otherwise raise the KafkaError for it."""
    if txn is None:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, "unknown transactional id")
    _check_is_latest(txn, producer)
    return txn


def _check_is_latest(txn: Transaction, producer: Producer) -> None:
    """Raise a KafkaError if `producer` is fenced or must wait."""
    if txn.state.is_prepared and producer == successor(txn):
        raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS, "the previous transaction is still completing")
    if txn.producer_id != producer.producer_id:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, f"{producer} does not own this transactional id")
    if txn.producer_epoch != producer.producer_epoch or txn.state.is_prepared:
        raise KafkaError(ErrorCode.PRODUCER_FENCED, f"{producer} has been replaced by {successor(txn)}")


def joined(txn: Transaction, partitions: Collection[TopicPartition], version: int, now_ms: int) -> Transaction:
    """Add `partitions` to the open transaction, or start one. Return `txn` itself if nothing changes."""
    if txn.state is State.ONGOING:
        if txn.partitions.issuperset(partitions):
            return txn
        return replace(txn, partitions=txn.partitions.union(partitions), updated_ms=now_ms)
    return replace(
        txn,
        state=State.ONGOING,
        partitions=frozenset(partitions),
        started_ms=now_ms,
        updated_ms=now_ms,
        version=version,
    )


def ended(
    txn: Transaction | None,
    producer: Producer,
    version: int,
    now_ms: int,
    new_producer_id: NewProducerId,
    *,
    commit: bool,
) -> Transaction:
    """Commit or abort for a producer. Return `txn` itself if the request is a retry of the decision.

    Raises PRODUCER_FENCED, INVALID_PRODUCER_ID_MAPPING, INVALID_TXN_STATE if no transaction can be ended this way, and
    CONCURRENT_TRANSACTIONS while the markers of this or the previous decision are being written.
    """
    if txn is None:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, "unknown transactional id")
    if _is_retry(txn, producer):
        if txn.state is (State.COMPLETE_COMMIT if commit else State.COMPLETE_ABORT):
            return txn
        if txn.state is (State.PREPARE_COMMIT if commit else State.PREPARE_ABORT):
            raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS, "the transaction is still completing")
        raise KafkaError(ErrorCode.INVALID_TXN_STATE, f"the transaction is {txn.state.title}")
    _check_is_latest(txn, producer)
    if txn.state is State.ONGOING:
        decided = replace(
            txn, state=State.PREPARE_COMMIT if commit else State.PREPARE_ABORT, version=version, updated_ms=now_ms
        )
        return _with_bumped_epoch(decided, new_producer_id) if version >= VERSION_2 else decided
    if commit or version < VERSION_2:
        raise KafkaError(ErrorCode.INVALID_TXN_STATE, f"the transaction is {txn.state.title}")
    # The producer cannot know whether a write in flight will open a transaction. Bump the epoch to fence that write.
    aborted = replace(txn, state=State.PREPARE_ABORT, version=version, started_ms=now_ms, partitions=frozenset())
    return completed(_with_bumped_epoch(aborted, new_producer_id), now_ms)


def _is_retry(txn: Transaction, producer: Producer) -> bool:
    """Return whether the request is a retry. Protocol v1 detects that by the state, and v2 by the bumped epoch."""
    if txn.state in (State.EMPTY, State.ONGOING):
        return False
    if txn.version < VERSION_2:
        return txn.producer == producer
    return _had_last_epoch(txn, producer)


def _had_last_epoch(txn: Transaction, producer: Producer) -> bool:
    """Return whether `producer` is the current producer with its previous id and epoch."""
    last_id = txn.previous_id if txn.producer_epoch == 0 else txn.producer_id
    return txn.last_epoch != NO_PRODUCER_EPOCH and producer == Producer(last_id, txn.last_epoch)


def timed_out(txn: Transaction, now_ms: int, new_producer_id: NewProducerId) -> Transaction:
    """Abort an open transaction in the next epoch, so that the producer's requests in flight are rejected.

    The producer gets that epoch with InitProducerId (KIP-360), or in protocol v2 by sending its own abort.
    """
    assert txn.state is State.ONGOING, "only an open transaction can be aborted"
    return _with_bumped_epoch(replace(txn, state=State.PREPARE_ABORT, updated_ms=now_ms), new_producer_id)


def _with_bumped_epoch(txn: Transaction, new_producer_id: NewProducerId) -> Transaction:
    """Bump the epoch for the markers. If it is the last one, the producer continues with a new id."""
    return replace(
        txn,
        producer_epoch=txn.producer_epoch + 1,
        last_epoch=txn.producer_epoch,
        next_id=new_producer_id() if txn.is_exhausted else NO_PRODUCER_ID,
    )


def completed(txn: Transaction, now_ms: int) -> Transaction:
    """Return the state after all markers are written."""
    assert txn.state.is_prepared, "only a prepared transaction can be completed"
    done = replace(
        txn,
        state=State.COMPLETE_COMMIT if txn.state is State.PREPARE_COMMIT else State.COMPLETE_ABORT,
        partitions=frozenset(),
        updated_ms=now_ms,
    )
    if txn.next_id == NO_PRODUCER_ID:
        return done
    return replace(done, producer_id=txn.next_id, producer_epoch=0, previous_id=txn.producer_id, next_id=NO_PRODUCER_ID)


def successor(txn: Transaction) -> Producer:
    """Return the id and epoch that the producer has once the decided transaction is complete."""
    return txn.producer if txn.next_id == NO_PRODUCER_ID else Producer(txn.next_id, 0)


def wrong_step(old: Transaction | None, new: Transaction) -> str | None:
    """Return why `new` cannot follow `old`, or None. This is checked apart from the transitions above."""
    state = State.EMPTY if old is None else old.state
    if new.state not in _NEXT_STATES[state]:
        return f"changes from {state.title} to {new.state.title}"
    if old is not None and new.producer_id == old.producer_id and new.producer_epoch < old.producer_epoch:
        return f"has the producer epoch {new.producer_epoch} after {old.producer_epoch}"
    if old is not None and state is State.ONGOING and not old.partitions <= new.partitions:
        return "loses partitions before their markers are written"
    return None


# Records.


def transaction_record(transactional_id: str, txn: Transaction | None, level: int) -> Record:
    """Encode the record of a transactional id, or a tombstone for None. `level` is that of `transaction.version`."""
    key = encode_versioned(TransactionLogKey(transactional_id=transactional_id), 0)
    if txn is None:
        return Record(key, None)
    topics: dict[str, list[int]] = defaultdict(list)
    for topic, number in sorted(txn.partitions):
        topics[topic].append(number)
    value = TransactionLogValue(
        producer_id=txn.producer_id,
        previous_producer_id=txn.previous_id,
        next_producer_id=txn.next_id,
        producer_epoch=txn.producer_epoch,
        transaction_timeout_ms=txn.timeout_ms,
        transaction_status=txn.state,
        transaction_partitions=None
        if txn.state is State.EMPTY
        else [TransactionPartitions(topic=topic, partition_ids=numbers) for topic, numbers in topics.items()],
        transaction_last_update_timestamp_ms=txn.updated_ms,
        transaction_start_timestamp_ms=txn.started_ms,
        client_transaction_version=txn.version,
        last_producer_epoch=txn.last_epoch,
    )
    # A producer may still use version 2 after the level was lowered. Its markers must name that version.
    needs_version = txn.state is State.PREPARE_COMMIT and txn.version >= VERSION_2
    return Record(key, encode_versioned(value, 1 if level >= VERSION_1 or needs_version else 0))


def parse_id(key: bytes) -> str:
    """Return the transactional id in a record key. Raises DecodeError."""
    return decode_versioned(TransactionLogKey, key).transactional_id


def parse_transaction(value: bytes) -> Transaction:
    """Decode a record value. Raises DecodeError."""
    decoded = decode_versioned(TransactionLogValue, value, newer=True)
    if decoded.transaction_status not in tuple(State):
        raise DecodeError("TransactionLogValue", "transaction_status", 0, f"unknown state {decoded.transaction_status}")
    return Transaction(
        producer_id=decoded.producer_id,
        producer_epoch=decoded.producer_epoch,
        timeout_ms=decoded.transaction_timeout_ms,
        updated_ms=decoded.transaction_last_update_timestamp_ms,
        state=State(decoded.transaction_status),
        partitions=frozenset(
            TopicPartition(topic.topic, number)
            for topic in decoded.transaction_partitions or ()
            for number in topic.partition_ids
        ),
        started_ms=decoded.transaction_start_timestamp_ms,
        last_epoch=decoded.last_producer_epoch,
        previous_id=decoded.previous_producer_id,
        next_id=decoded.next_producer_id,
        version=decoded.client_transaction_version,
    )
