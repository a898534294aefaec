"""What is known of one transactional id: who may write under it, and how far its latest transaction has come.

Owns the rules by which it changes, each a function of the value before. Pure. Whoever calls writes the new value down.

A transaction ends in two steps. First it is decided and written here (`PREPARE_...`), from then on nothing can change
the outcome; then every partition that it wrote to gets a marker, and it is complete.

There are two protocols. In the first a producer keeps its epoch until another takes its place. In the second (KIP-890)
each end of a transaction gives it the next epoch, so that nothing that was sent late can get into the next transaction.
Source: KIP-98, KIP-360, KIP-890; Kafka's own record format.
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
from cluster.value_class import value_class
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.internal_records import TransactionLogKey, TransactionLogValue, TransactionPartitions
from cluster.wire.primitives import DecodeError

#: No producer writes in this epoch: it is kept free for the marker that ends what the last one left open.
_EPOCH_MAX: Final = 2**15 - 1
#: The version of the protocol in which every end raises the epoch.
VERSION_2: Final = 2
#: The one in which records have tagged fields.
VERSION_1: Final = 1
NO_TIME: Final = -1

#: Gives a producer id that nobody ever had. Raises KafkaError while there is none.
FreshId = Callable[[], int]


class State(IntEnum):
    """How far the latest transaction has come; the numbers are those of the log."""

    EMPTY = 0
    ONGOING = 1
    PREPARE_COMMIT = 2
    PREPARE_ABORT = 3
    COMPLETE_COMMIT = 4
    COMPLETE_ABORT = 5

    @property
    def title(self) -> str:
        """As tools show it: "PrepareCommit"."""
        return self.name.title().replace("_", "")

    @property
    def is_prepared(self) -> bool:
        """Decided, and not yet known to all partitions."""
        return self in (State.PREPARE_COMMIT, State.PREPARE_ABORT)


#: Names that tools may ask for, beside those of `State`: Kafka's transactions pass through them, ours do not.
PASSING_STATES: Final = frozenset({"Dead", "PrepareEpochFence"})


@value_class(frozen=True, slots=True, kw_only=True)
class Transaction:
    """See the module. Times are wall-clock milliseconds."""

    producer_id: int
    producer_epoch: int
    timeout_ms: int
    updated_ms: int
    state: State = State.EMPTY
    #: Those that the open transaction may have written to.
    partitions: frozenset[TopicPartition] = frozenset()
    started_ms: int = NO_TIME
    #: The epoch before the present one, if the same producer had it: its request may come again.
    last_epoch: int = NO_PRODUCER_EPOCH
    #: The producer id before the present one, whose epochs were used up.
    previous_id: int = NO_PRODUCER_ID
    #: The id that follows when the markers are written, as the epochs are used up.
    next_id: int = NO_PRODUCER_ID
    #: Of the protocol by which the latest transaction was ended.
    version: int = 0

    @property
    def producer(self) -> Producer:
        return Producer(self.producer_id, self.producer_epoch)

    @property
    def is_exhausted(self) -> bool:
        """There is no epoch left that could be given to a producer."""
        return self.producer_epoch >= _EPOCH_MAX - 1


def initialized(
    known: Transaction | None, expected: Producer | None, timeout_ms: int, now_ms: int, fresh_id: FreshId
) -> Transaction:
    """Give a producer its epoch and fence all earlier ones. `expected` is the id and epoch that a producer sends when
    it recovers from an error (KIP-360), and None for a new producer.

    The result is EMPTY, or PREPARE_ABORT if a transaction was open: then the request is repeated after the markers.
    Raises PRODUCER_FENCED, and CONCURRENT_TRANSACTIONS while a transaction is being ended.
    """
    if known is None:
        return Transaction(producer_id=fresh_id(), producer_epoch=0, timeout_ms=timeout_ms, updated_ms=now_ms)
    if expected is not None and not _may_go_on(known, expected):
        raise KafkaError(ErrorCode.PRODUCER_FENCED, f"{expected} has been replaced by {known.producer}")
    if known.state.is_prepared:
        raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS, "the transaction before is being ended")
    if known.state is State.ONGOING:
        aborted = timed_out(known, now_ms, fresh_id)
        # Only a producer that aborts its own transaction may claim the new epoch with the old one.
        return replace(aborted, last_epoch=NO_PRODUCER_EPOCH) if expected is None else aborted
    fresh = replace(
        known, state=State.EMPTY, timeout_ms=timeout_ms, updated_ms=now_ms, started_ms=NO_TIME, next_id=NO_PRODUCER_ID
    )
    if expected is not None and expected != known.producer:
        # The epoch was raised already: by an abort, or by this request, whose response was lost.
        return fresh
    last_epoch = NO_PRODUCER_EPOCH if expected is None else known.producer_epoch
    if known.is_exhausted:
        return replace(
            fresh, producer_id=fresh_id(), producer_epoch=0, last_epoch=last_epoch, previous_id=known.producer_id
        )
    return replace(fresh, producer_epoch=known.producer_epoch + 1, last_epoch=last_epoch)


def _may_go_on(known: Transaction, expected: Producer) -> bool:
    """Whether `expected` is the latest producer, with its present epoch or with the one before."""
    if expected == known.producer:
        return True
    # Differs from Kafka: a request with a stale epoch does not abort the open transaction of a later epoch.
    return known.state is not State.ONGOING and _had_last_epoch(known, expected)


def check_writer(known: Transaction | None, producer: Producer) -> Transaction:
    """What is known, if `producer` may write. Raises the KafkaError that it is told otherwise."""
    if known is None:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, "nobody has this transactional id")
    _check_is_latest(known, producer)
    return known


def _check_is_latest(known: Transaction, producer: Producer) -> None:
    """Raise the KafkaError that `producer` is told if it may not write, or not yet."""
    if known.state.is_prepared and producer == successor(known):
        raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS, "the transaction before is being ended")
    if known.producer_id != producer.producer_id:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, f"{producer} is not the one with this transactional id")
    if known.producer_epoch != producer.producer_epoch or known.state.is_prepared:
        raise KafkaError(ErrorCode.PRODUCER_FENCED, f"{producer} has been replaced by {successor(known)}")


def joined(known: Transaction, partitions: Collection[TopicPartition], version: int, now_ms: int) -> Transaction:
    """The open transaction, or a new one, writes to `partitions` too. The very same value if that is known."""
    if known.state is State.ONGOING:
        if known.partitions.issuperset(partitions):
            return known
        return replace(known, partitions=known.partitions.union(partitions), updated_ms=now_ms)
    return replace(
        known,
        state=State.ONGOING,
        partitions=frozenset(partitions),
        started_ms=now_ms,
        updated_ms=now_ms,
        version=version,
    )


def ended(
    known: Transaction | None, producer: Producer, version: int, now_ms: int, fresh_id: FreshId, *, commit: bool
) -> Transaction:
    """The producer commits or aborts. The very same value if that was decided before and the request comes again.

    Raises PRODUCER_FENCED, INVALID_PRODUCER_ID_MAPPING, INVALID_TXN_STATE when there is nothing to end in this way, and
    CONCURRENT_TRANSACTIONS while markers are written, of this very decision or of the one before.
    """
    if known is None:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, "nobody has this transactional id")
    if _comes_again(known, producer):
        if known.state is (State.COMPLETE_COMMIT if commit else State.COMPLETE_ABORT):
            return known
        if known.state is (State.PREPARE_COMMIT if commit else State.PREPARE_ABORT):
            raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS, "the transaction is being ended")
        raise KafkaError(ErrorCode.INVALID_TXN_STATE, f"the transaction is {known.state.title}")
    _check_is_latest(known, producer)
    if known.state is State.ONGOING:
        decided = replace(
            known, state=State.PREPARE_COMMIT if commit else State.PREPARE_ABORT, version=version, updated_ms=now_ms
        )
        return _in_next_epoch(decided, fresh_id) if version >= VERSION_2 else decided
    if commit or version < VERSION_2:
        raise KafkaError(ErrorCode.INVALID_TXN_STATE, f"the transaction is {known.state.title}")
    # The producer cannot know whether its only write opened a transaction. What is still under way must not open one.
    aborted = replace(known, state=State.PREPARE_ABORT, version=version, started_ms=now_ms, partitions=frozenset())
    return completed(_in_next_epoch(aborted, fresh_id), now_ms)


def _comes_again(known: Transaction, producer: Producer) -> bool:
    """Whether what `producer` asks for has been decided. By the first protocol only its state tells, by the second the
    epoch does, which the decision has raised."""
    if known.state in (State.EMPTY, State.ONGOING):
        return False
    if known.version < VERSION_2:
        return known.producer == producer
    return _had_last_epoch(known, producer)


def _had_last_epoch(known: Transaction, producer: Producer) -> bool:
    """Whether `producer` is the latest one by the name that it had before the present one."""
    last_id = known.previous_id if known.producer_epoch == 0 else known.producer_id
    return known.last_epoch != NO_PRODUCER_EPOCH and producer == Producer(last_id, known.last_epoch)


def timed_out(known: Transaction, now_ms: int, fresh_id: FreshId) -> Transaction:
    """Abort an open transaction in the next epoch, so that the producer's requests in flight are refused.

    The producer gets that epoch with InitProducerId (KIP-360), or in the second protocol with an abort of its own.
    """
    assert known.state is State.ONGOING, "nothing else is to be aborted"
    return _in_next_epoch(replace(known, state=State.PREPARE_ABORT, updated_ms=now_ms), fresh_id)


def _in_next_epoch(known: Transaction, fresh_id: FreshId) -> Transaction:
    """The epoch that the markers carry. If it is the last one the producer goes on under another id."""
    return replace(
        known,
        producer_epoch=known.producer_epoch + 1,
        last_epoch=known.producer_epoch,
        next_id=fresh_id() if known.is_exhausted else NO_PRODUCER_ID,
    )


def completed(known: Transaction, now_ms: int) -> Transaction:
    """All markers are written."""
    assert known.state.is_prepared, "only what was decided is completed"
    done = replace(
        known,
        state=State.COMPLETE_COMMIT if known.state is State.PREPARE_COMMIT else State.COMPLETE_ABORT,
        partitions=frozenset(),
        updated_ms=now_ms,
    )
    if known.next_id == NO_PRODUCER_ID:
        return done
    return replace(
        done, producer_id=known.next_id, producer_epoch=0, previous_id=known.producer_id, next_id=NO_PRODUCER_ID
    )


def successor(known: Transaction) -> Producer:
    """As whom the producer goes on when what was decided is complete."""
    return known.producer if known.next_id == NO_PRODUCER_ID else Producer(known.next_id, 0)


# Records.


def transaction_record(transactional_id: str, known: Transaction | None, level: int) -> Record:
    """None is a tombstone. `level` is that of the feature `transaction.version`."""
    key = encode_versioned(TransactionLogKey(transactional_id=transactional_id), 0)
    if known is None:
        return Record(key, None)
    topics: dict[str, list[int]] = defaultdict(list)
    for topic, number in sorted(known.partitions):
        topics[topic].append(number)
    value = TransactionLogValue(
        producer_id=known.producer_id,
        previous_producer_id=known.previous_id,
        next_producer_id=known.next_id,
        producer_epoch=known.producer_epoch,
        transaction_timeout_ms=known.timeout_ms,
        transaction_status=known.state,
        transaction_partitions=None
        if known.state is State.EMPTY
        else [TransactionPartitions(topic=topic, partition_ids=numbers) for topic, numbers in topics.items()],
        transaction_last_update_timestamp_ms=known.updated_ms,
        transaction_start_timestamp_ms=known.started_ms,
        client_transaction_version=known.version,
        last_producer_epoch=known.last_epoch,
    )
    return Record(key, encode_versioned(value, 1 if level >= VERSION_1 else 0))


def parse_id(key: bytes) -> str:
    """Raises DecodeError."""
    return decode_versioned(TransactionLogKey, key).transactional_id


def parse_transaction(value: bytes) -> Transaction:
    """Raises DecodeError."""
    read = decode_versioned(TransactionLogValue, value, newer=True)
    if read.transaction_status not in tuple(State):
        raise DecodeError("TransactionLogValue", "transaction_status", 0, f"there is no {read.transaction_status}")
    return Transaction(
        producer_id=read.producer_id,
        producer_epoch=read.producer_epoch,
        timeout_ms=read.transaction_timeout_ms,
        updated_ms=read.transaction_last_update_timestamp_ms,
        state=State(read.transaction_status),
        partitions=frozenset(
            TopicPartition(topic.topic, number)
            for topic in read.transaction_partitions or ()
            for number in topic.partition_ids
        ),
        started_ms=read.transaction_start_timestamp_ms,
        last_epoch=read.last_producer_epoch,
        previous_id=read.previous_producer_id,
        next_id=read.next_producer_id,
        version=read.client_transaction_version,
    )
