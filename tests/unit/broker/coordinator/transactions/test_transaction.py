"""Transaction state transitions: fencing, retries and epoch exhaustion."""

from dataclasses import replace

import pytest

from broker.coordinator.open_transactions import Producer
from broker.coordinator.transactions.transaction import (
    State,
    Transaction,
    check_writer,
    completed,
    ended,
    initialized,
    joined,
    parse_id,
    parse_transaction,
    successor,
    timed_out,
    transaction_record,
)
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

LAST = 2**15 - 2
A, B = TopicPartition("a", 0), TopicPartition("b", 3)


def new_producer_id() -> int:
    return 900


def no_id() -> int:
    raise AssertionError("nobody needs a new id")


def new(epoch: int = 0, **fields) -> Transaction:
    return Transaction(producer_id=7, producer_epoch=epoch, timeout_ms=60_000, updated_ms=1, **fields)


def code_of(call, *args, **kwargs) -> ErrorCode:
    with pytest.raises(KafkaError) as raised:
        call(*args, **kwargs)
    return raised.value.code


def open_transaction(epoch: int = 0, version: int = 2) -> Transaction:
    return joined(new(epoch), (A,), version, 10)


def test_a_new_producer_fences_all_earlier_producers():
    first = initialized(None, None, 5000, 1, lambda: 7)
    second = initialized(first, None, 6000, 2, no_id)
    assert (first.producer, second.producer) == (Producer(7, 0), Producer(7, 1))
    assert second.timeout_ms == 6000
    assert code_of(check_writer, second, first.producer) is ErrorCode.PRODUCER_FENCED
    assert check_writer(second, second.producer) is second


def test_a_producer_can_bump_its_own_epoch_and_retry_the_request():
    """KIP-360."""
    known = initialized(new(4), Producer(7, 4), 5000, 2, no_id)
    assert known.producer == Producer(7, 5)
    assert initialized(known, Producer(7, 4), 5000, 3, no_id).producer == Producer(7, 5)
    # Another producer has initialized the same transactional id.
    other = initialized(known, None, 5000, 4, no_id)
    assert code_of(initialized, other, Producer(7, 5), 5000, 5, no_id) is ErrorCode.PRODUCER_FENCED


def test_a_fenced_producer_cannot_abort_its_successors_transaction():
    assert code_of(initialized, open_transaction(epoch=5), Producer(7, 4), 5000, 5, no_id) is ErrorCode.PRODUCER_FENCED


def test_an_open_transaction_is_aborted_before_another_producer_begins():
    known = initialized(open_transaction(), None, 5000, 20, no_id)
    assert (known.state, known.producer, known.partitions) == (State.PREPARE_ABORT, Producer(7, 1), {A})
    assert code_of(initialized, known, None, 5000, 21, no_id) is ErrorCode.CONCURRENT_TRANSACTIONS
    after = initialized(completed(known, 22), None, 5000, 23, no_id)
    assert (after.state, after.producer) == (State.EMPTY, Producer(7, 2))
    for commit in (True, False):
        for between in (known, completed(known, 22), after):
            assert code_of(ended, between, Producer(7, 0), 2, 24, no_id, commit=commit) is ErrorCode.PRODUCER_FENCED


@pytest.mark.parametrize("commit", [True, False])
@pytest.mark.parametrize("version", [0, 2])
def test_a_decision_is_final_and_its_request_can_be_retried(version, commit):
    producer = Producer(7, 0)
    decided = ended(open_transaction(version=version), producer, version, 11, no_id, commit=commit)
    assert decided.producer_epoch == (1 if version == 2 else 0)
    assert code_of(ended, decided, producer, version, 12, no_id, commit=commit) is ErrorCode.CONCURRENT_TRANSACTIONS
    assert code_of(ended, decided, producer, version, 12, no_id, commit=not commit) is ErrorCode.INVALID_TXN_STATE
    done = completed(decided, 13)
    assert done.state is (State.COMPLETE_COMMIT if commit else State.COMPLETE_ABORT)
    assert not done.partitions
    assert ended(done, producer, version, 14, no_id, commit=commit) is done
    assert code_of(ended, done, producer, version, 14, no_id, commit=not commit) is ErrorCode.INVALID_TXN_STATE


def test_a_late_write_cannot_enter_the_next_transaction():
    """KIP-890: the end of each transaction bumps the epoch."""
    done = completed(ended(open_transaction(), Producer(7, 0), 2, 11, no_id, commit=True), 12)
    assert code_of(check_writer, done, Producer(7, 0)) is ErrorCode.PRODUCER_FENCED
    following = joined(check_writer(done, successor(done)), (B,), 2, 13)
    assert (following.partitions, following.started_ms) == ({B}, 13)


@pytest.mark.parametrize("epoch", [0, LAST])
def test_a_producer_that_continues_before_the_markers_are_written_is_not_fenced(epoch):
    """The producer gets its next id and epoch from the EndTxn response. After the last epoch, the id changes."""
    decided = ended(open_transaction(epoch), Producer(7, epoch), 2, 11, new_producer_id, commit=True)
    following = successor(decided)
    assert code_of(check_writer, decided, following) is ErrorCode.CONCURRENT_TRANSACTIONS
    for commit in (True, False):
        assert code_of(ended, decided, following, 2, 12, no_id, commit=commit) is ErrorCode.CONCURRENT_TRANSACTIONS
    assert check_writer(completed(decided, 13), following).producer == following


def test_only_protocol_version_2_can_abort_an_empty_transaction():
    aborted = ended(new(3), Producer(7, 3), 2, 5, no_id, commit=False)
    assert (aborted.state, aborted.producer) == (State.COMPLETE_ABORT, Producer(7, 4))
    assert code_of(ended, new(3), Producer(7, 3), 2, 5, no_id, commit=True) is ErrorCode.INVALID_TXN_STATE
    assert code_of(ended, new(3), Producer(7, 3), 0, 5, no_id, commit=False) is ErrorCode.INVALID_TXN_STATE


def test_only_protocol_version_2_can_abort_after_a_timeout():
    first = completed(timed_out(open_transaction(version=0), 99, no_id), 100)
    assert code_of(ended, first, Producer(7, 0), 0, 101, no_id, commit=False) is ErrorCode.PRODUCER_FENCED
    second = completed(timed_out(open_transaction(version=2), 99, no_id), 100)
    assert ended(second, Producer(7, 0), 2, 101, no_id, commit=False) is second
    assert successor(second) == Producer(7, 1)
    assert code_of(ended, second, Producer(7, 0), 2, 101, no_id, commit=True) is ErrorCode.INVALID_TXN_STATE


def test_a_producer_with_exhausted_epochs_gets_a_new_id():
    last = Producer(7, LAST)
    decided = ended(open_transaction(LAST), last, 2, 11, new_producer_id, commit=True)
    assert decided.producer == Producer(7, LAST + 1), "the markers need an epoch as well"
    assert successor(decided) == Producer(900, 0)
    done = completed(decided, 12)
    assert done.producer == successor(done) == Producer(900, 0)
    assert ended(done, last, 2, 13, no_id, commit=True) is done
    assert initialized(done, last, 5000, 13, no_id).producer == Producer(900, 0)
    assert initialized(new(LAST), None, 5000, 13, new_producer_id).producer == Producer(900, 0)
    assert initialized(new(LAST), last, 5000, 13, new_producer_id).producer == Producer(900, 0)
    fenced = completed(timed_out(open_transaction(LAST, version=0), 11, new_producer_id), 12)
    assert initialized(fenced, None, 5000, 13, no_id).producer == Producer(900, 1)


@pytest.mark.parametrize("call", [lambda known, who: check_writer(known, who),
                                  lambda known, who: ended(known, who, 2, 5, no_id, commit=True)])  # fmt: skip
def test_an_unknown_producer_id_is_an_invalid_mapping(call):
    assert code_of(call, None, Producer(7, 0)) is ErrorCode.INVALID_PRODUCER_ID_MAPPING
    assert code_of(call, open_transaction(), Producer(8, 0)) is ErrorCode.INVALID_PRODUCER_ID_MAPPING


def test_adding_a_partition_is_idempotent():
    known = open_transaction()
    assert joined(known, (A,), 2, 99) is known
    wider = joined(known, (A, B), 2, 99)
    assert (wider.partitions, wider.started_ms) == ({A, B}, 10)


def test_a_record_round_trips_every_field():
    known = replace(
        open_transaction(),
        state=State.PREPARE_ABORT,
        last_epoch=3,
        previous_id=5,
        next_id=6,
        partitions=frozenset({A, B}),
    )
    record = transaction_record("täx", known, level=2)
    assert parse_id(record.key) == "täx"
    assert parse_transaction(record.value) == known
    old = transaction_record("täx", known, level=0)
    assert parse_transaction(old.value) == replace(known, last_epoch=-1, previous_id=-1, next_id=-1, version=0)
    assert transaction_record("x", None, level=2).value is None
