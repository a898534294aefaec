"""Tests for the producer's transaction state machine: commits are atomic, and an unknown outcome is never guessed."""

from collections import deque
from enum import Enum, auto
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.errors import AbortableError, ClientError, FatalError, disconnected, failure
from client.group.membership import Identity
from client.offsets import OffsetAndMetadata
from client.producer.transactions import OffsetsToSend, Phase, Transactions, TransactionSettings
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.wire.messages.transactions import (
    AddOffsetsToTxnRequest,
    AddPartitionsToTxnRequest,
    EndTxnRequest,
    InitProducerIdRequest,
    TxnOffsetCommitRequest,
)
from tests.unit.client.fake_transactions import FakeTransactions, refused

A0, A1, B0 = TopicPartition("a", 0), TopicPartition("a", 1), TopicPartition("b", 0)
GROUP = Identity("g", 7, "me")
BACKOFF_MS = 100
LOST = disconnected("broker 1", "the connection was lost")
BOTH = pytest.mark.parametrize("version", [1, 2])


class Fault(Enum):
    """A fault that can affect a request or its response."""

    NONE = auto()
    NEVER_ARRIVED = auto()
    ANSWER_LOST = auto()
    BUSY = auto()
    MOVED = auto()
    #: The request arrives after its retry.
    LATE = auto()


class Producer:
    """A transaction state machine with a fake coordinator and a manual clock."""

    def __init__(self, version: int) -> None:
        self.version = version
        self.now_ms = 1000
        self.coordinator = FakeTransactions(version)
        self.it = Transactions(
            TransactionSettings(transactional_id="t", transaction_timeout_ms=60_000, retry_backoff_ms=BACKOFF_MS)
        )
        self.late: deque[Any] = deque()
        self.sent_requests: list[Any] = []

    def ask(self, *, is_drained: bool = True) -> Any:
        """Return the next request, advancing the clock past any backoff, or None if there is no request."""
        request = self.it.next_request(self.now_ms, is_drained=is_drained)
        wake_ms = self.it.wake_ms(self.now_ms)
        if request is None and wake_ms is not None:
            self.now_ms = wake_ms
            request = self.it.next_request(self.now_ms, is_drained=is_drained)
        if request is not None:
            self.sent_requests.append(request)
        return request

    def settle(self, faults: deque[Fault] | None = None) -> None:
        """Exchange requests until none are left, applying one of `faults` to each while any remain."""
        for _ in range(200):
            request = self.ask()
            if request is None:
                return
            self.answer(request, faults.popleft() if faults else Fault.NONE)
        raise AssertionError("it never stops asking")

    def answer(self, request: Any, fault: Fault = Fault.NONE) -> None:
        match fault:
            case Fault.NONE:
                self.it.on_response(self.coordinator.answer(request), self.now_ms)
            case Fault.NEVER_ARRIVED:
                self.it.on_response(LOST, self.now_ms)
            case Fault.ANSWER_LOST:
                self.coordinator.answer(request)
                self.it.on_response(LOST, self.now_ms)
            case Fault.BUSY:
                self.it.on_response(refused(request, ErrorCode.CONCURRENT_TRANSACTIONS), self.now_ms)
            case Fault.MOVED:
                self.it.on_response(refused(request, ErrorCode.NOT_COORDINATOR), self.now_ms)
            case Fault.LATE:
                # A late InitProducerId would fence its own producer, as it would fence any other.
                if not isinstance(request, InitProducerIdRequest):
                    self.late.append(request)
                self.it.on_response(LOST, self.now_ms)
                return
        while self.late:
            self.coordinator.answer(self.late.popleft())

    def begin(self, faults: deque[Fault] | None = None) -> None:
        if self.it.committed and self.it.committed == self.it.number:
            self.it.on_commit_reported(self.it.number)
        for _ in range(5):
            if self.it.begin(self.version):
                return
            self.settle(faults)
        raise AssertionError("no transaction can be begun")

    def write(self, *partitions: TopicPartition) -> None:
        """Send records, and have them acknowledged."""
        for partition in partitions:
            self.it.add_partition(partition)
        self.settle()
        self.deliver(*partitions)

    def deliver(self, *partitions: TopicPartition) -> None:
        assert self.it.producer is not None
        for partition in partitions:
            assert self.it.may_send(partition)
            self.it.on_records_sent()
            assert self.coordinator.produce("t", self.it.producer, partition) is ErrorCode.NONE

    def send_offsets(self, **offsets: int) -> OffsetsToSend:
        return self.it.send_offsets(
            GROUP, {TopicPartition(topic, 0): OffsetAndMetadata(offset) for topic, offset in offsets.items()}
        )


@BOTH
def test_a_commit_covers_all_partitions_and_offsets(version: int) -> None:
    producer = Producer(version)
    producer.begin()
    producer.write(A0, B0)
    offsets = producer.send_offsets(orders=7)
    producer.settle()
    assert offsets.is_done
    producer.it.commit()
    producer.settle()
    assert producer.it.phase is Phase.IDLE
    (ended,) = producer.coordinator.ended
    assert ended.is_committed
    assert ended.partitions == {A0, B0}
    assert ended.offsets == {("g", TopicPartition("orders", 0)): 7}


def test_version_1_adds_partitions_and_groups_before_anything_is_sent_for_them() -> None:
    """KIP-98."""
    producer = Producer(1)
    producer.begin()
    producer.it.add_partition(A0)
    assert not producer.it.may_send(A0)
    producer.write(A0, A1)
    producer.send_offsets(orders=7)
    producer.it.commit()
    producer.settle()
    kinds = [type(request) for request in producer.sent_requests]
    assert kinds == [
        InitProducerIdRequest,
        AddPartitionsToTxnRequest,
        AddOffsetsToTxnRequest,
        TxnOffsetCommitRequest,
        EndTxnRequest,
    ]
    assert [producer.it.version_max(request) for request in producer.sent_requests] == [5, 3, 4, 4, 4]


def test_version_2_adds_partitions_implicitly_and_bumps_the_epoch_at_the_end() -> None:
    """KIP-890."""
    producer = Producer(2)
    producer.begin()
    before = producer.it.producer
    assert before is not None
    producer.write(A0)
    producer.send_offsets(orders=7)
    producer.it.commit()
    producer.settle()
    assert [type(request) for request in producer.sent_requests] == [
        InitProducerIdRequest,
        TxnOffsetCommitRequest,
        EndTxnRequest,
    ]
    assert [producer.it.version_max(request) for request in producer.sent_requests] == [5, 5, 5]
    assert producer.it.producer == before._replace(epoch=before.epoch + 1)


@BOTH
def test_end_txn_waits_for_the_last_record(version: int) -> None:
    producer = Producer(version)
    producer.begin()
    producer.write(A0)
    producer.it.commit()
    assert producer.ask(is_drained=False) is None
    assert isinstance(producer.ask(is_drained=True), EndTxnRequest)


@BOTH
def test_an_empty_transaction_ends_without_a_request(version: int) -> None:
    producer = Producer(version)
    producer.begin()
    requested = len(producer.sent_requests)
    for end in (producer.it.commit, producer.it.abort):
        end()
        producer.settle()
        assert producer.it.phase is Phase.IDLE
        producer.begin()
    assert len(producer.sent_requests) == requested


@BOTH
def test_a_transaction_with_only_unsent_records_aborts_without_a_request(version: int) -> None:
    producer = Producer(version)
    producer.begin()
    producer.it.add_partition(A0)
    producer.it.abort()
    producer.settle()
    assert producer.it.phase is Phase.IDLE
    assert [type(request) for request in producer.sent_requests] == [InitProducerIdRequest]


@BOTH
def test_a_new_producer_with_the_same_id_fences_the_old_one(version: int) -> None:
    old, new = Producer(version), Producer(version)
    new.coordinator = old.coordinator
    old.begin()
    old.write(A0)
    new.begin()
    assert [ended.is_committed for ended in old.coordinator.ended] == [False]
    old.it.commit()
    old.settle()
    assert old.it.fatal_error is not None
    assert old.it.fatal_error.code is ErrorCode.PRODUCER_FENCED
    for attempt in (old.it.commit, old.it.abort, old.it.check_open, lambda: old.it.begin(version)):
        with pytest.raises(FatalError):
            attempt()


@BOTH
def test_failed_in_flight_records_force_an_abort_and_an_epoch_bump(version: int) -> None:
    """KIP-360: the records may still arrive, and must not become part of the next transaction."""
    producer = Producer(version)
    producer.begin()
    producer.write(A0)
    before = producer.it.producer
    producer.it.on_records_failed(failure(ErrorCode.REQUEST_TIMED_OUT, "a/0"), were_sent=True)
    for attempt in (producer.it.commit, producer.it.check_open, lambda: producer.it.add_partition(A1)):
        with pytest.raises(AbortableError, match="a/0"):
            attempt()
    assert producer.ask() is None
    producer.it.abort()
    producer.settle()
    producer.begin()
    assert producer.it.producer != before
    assert [ended.is_committed for ended in producer.coordinator.ended] == [False]


def test_failed_unsent_records_need_no_epoch_bump() -> None:
    producer = Producer(1)
    producer.begin()
    producer.write(A0)
    before = producer.it.producer
    producer.it.on_records_failed(failure(ErrorCode.MESSAGE_TOO_LARGE, "a/0"), were_sent=False)
    producer.it.abort()
    producer.settle()
    producer.begin()
    assert producer.it.producer == before


@BOTH
def test_a_commit_is_retried_until_it_gets_a_response(version: int) -> None:
    producer = Producer(version)
    producer.begin()
    producer.write(A0)
    producer.it.commit()
    producer.answer(producer.ask(), Fault.ANSWER_LOST)
    assert producer.it.phase is Phase.COMMITTING
    with pytest.raises(ClientError, match=r"commit\(\) again"):
        producer.it.abort()
    with pytest.raises(ClientError, match=r"commit\(\) again"):
        producer.it.begin(version)
    producer.it.commit()
    producer.settle()
    assert producer.it.phase is Phase.IDLE
    assert [ended.is_committed for ended in producer.coordinator.ended] == [True]


@BOTH
def test_a_new_transaction_cannot_begin_until_the_commit_is_reported_to_the_user(version: int) -> None:
    producer = Producer(version)
    producer.begin()
    producer.write(A0)
    producer.it.commit()
    producer.settle()
    assert producer.it.phase is Phase.IDLE
    with pytest.raises(ClientError, match=r"commit\(\) again"):
        producer.it.begin(version)
    producer.it.commit()
    producer.it.on_commit_reported(1)
    assert producer.it.begin(version)


@BOTH
def test_an_unsent_commit_can_still_be_aborted(version: int) -> None:
    producer = Producer(version)
    producer.begin()
    producer.write(A0)
    producer.it.commit()
    producer.ask()
    assert not producer.it.can_abort
    producer.it.on_response(LOST, producer.now_ms, was_sent=False)
    producer.it.abort()
    producer.settle()
    assert [ended.is_committed for ended in producer.coordinator.ended] == [False]


@BOTH
@pytest.mark.parametrize("code", [ErrorCode.PRODUCER_FENCED, ErrorCode.TRANSACTION_ABORTABLE])
def test_an_error_after_a_lost_commit_response_leaves_the_outcome_unknown(version: int, code: ErrorCode) -> None:
    producer = Producer(version)
    producer.begin()
    producer.write(A0)
    producer.it.commit()
    producer.answer(producer.ask(), Fault.ANSWER_LOST)
    producer.it.on_response(refused(producer.ask(), code), producer.now_ms)
    with pytest.raises(FatalError, match="it may have succeeded"):
        producer.it.commit()


def test_upgrading_to_version_2_bumps_the_epoch_first() -> None:
    """KIP-890: records sent under version 1 must not be added implicitly to a version 2 transaction."""
    producer = Producer(1)
    producer.begin()
    producer.write(A0)
    producer.it.commit()
    producer.settle()
    before = producer.it.producer
    producer.version = producer.coordinator.version = 2
    producer.begin()
    assert producer.it.producer != before
    producer.write(A0)
    producer.it.commit()
    producer.settle()
    assert [ended.is_committed for ended in producer.coordinator.ended] == [True, True]


def test_offset_commits_are_retried_only_for_failed_partitions() -> None:
    producer = Producer(2)
    producer.begin()
    producer.send_offsets(a=1, b=2)
    request = producer.ask()
    response: Any = refused(request, ErrorCode.NONE)
    response.topics[1].partitions[0].error_code = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    producer.it.on_response(response, producer.now_ms)
    assert [topic.name for topic in producer.ask().topics] == ["b"]


@pytest.mark.parametrize(
    "code", [ErrorCode.ILLEGAL_GENERATION, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID]
)
def test_a_member_that_lost_its_partitions_cannot_commit_their_offsets(code: ErrorCode) -> None:
    """KIP-447."""
    producer = Producer(2)
    producer.begin()
    offsets = producer.send_offsets(a=1)
    producer.it.on_response(refused(producer.ask(), code), producer.now_ms)
    with pytest.raises(AbortableError) as caught:
        producer.it.commit()
    assert caught.value.code is code
    assert not offsets.is_done
    producer.it.abort()
    producer.settle()
    producer.begin()


@BOTH
def test_an_expired_producer_gets_a_new_id_without_sending_end_txn(version: int) -> None:
    """The producer id has expired, so the coordinator would reject any EndTxn."""
    producer = Producer(version)
    producer.begin()
    producer.send_offsets(a=1)
    producer.it.on_response(refused(producer.ask(), ErrorCode.INVALID_PRODUCER_ID_MAPPING), producer.now_ms)
    producer.coordinator.known.clear()
    producer.it.abort()
    producer.settle()
    assert not any(isinstance(request, EndTxnRequest) for request in producer.sent_requests)
    producer.begin()
    producer.write(A0)


STEPS = {
    1: [
        InitProducerIdRequest,
        AddPartitionsToTxnRequest,
        AddOffsetsToTxnRequest,
        TxnOffsetCommitRequest,
        EndTxnRequest,
    ],
    2: [InitProducerIdRequest, TxnOffsetCommitRequest, EndTxnRequest],
}


@pytest.mark.long
@pytest.mark.parametrize(("version", "step"), [(version, step) for version, steps in STEPS.items() for step in steps])
@pytest.mark.parametrize("commits", [True, False])
def test_any_error_at_any_step_leads_to_a_retry_an_abort_or_a_fatal_error(
    version: int, step: type, commits: bool
) -> None:
    for code in ErrorCode:
        producer = Producer(version)
        strikes = 1
        it = producer.it
        for _ in range(20):
            if it.fatal_error is not None or (it.phase is Phase.IDLE and it.number):
                break
            if it.phase is Phase.IDLE:
                it.begin(version)
                if it.phase is Phase.OPEN:
                    it.add_partition(A0)
                    producer.send_offsets(a=1)
            elif it.phase is Phase.OPEN and it.may_send(A0) and it.abortable_error is None and not it._offsets:
                producer.deliver(A0)
                (it.commit if commits else it.abort)()
            elif it.abortable_error is not None:
                it.abort()
            request = producer.ask()
            if request is None:
                continue
            if isinstance(request, step) and strikes and code is not ErrorCode.NONE:
                strikes -= 1
                it.on_response(refused(request, code), producer.now_ms)
            else:
                producer.answer(request)
        if it.fatal_error is not None:
            assert not code.retriable, code
            continue
        assert it.phase is Phase.IDLE, code
        # If the user saw no error, everything is committed. After an abort, nothing is.
        ended = [each.is_committed for each in producer.coordinator.ended]
        assert ended.count(True) <= 1, code
        if commits and (code is ErrorCode.NONE or code.retriable):
            assert ended == [True], code
        if not commits:
            assert True not in ended, code
        producer.begin()
        producer.write(A1)
        it.commit()
        producer.settle()
        assert producer.coordinator.ended[-1].partitions == {A1}


faults = st.lists(st.sampled_from(Fault), max_size=12)
work = st.tuples(st.frozensets(st.sampled_from([A0, A1, B0])), st.booleans(), st.booleans(), faults)


@BOTH
@given(transactions=st.lists(work, min_size=1, max_size=5))
def test_the_outcome_reported_to_the_user_matches_the_coordinator(
    version: int, transactions: list[tuple[frozenset[TopicPartition], bool, bool, list[Fault]]]
) -> None:
    """Requests and responses are lost, repeated and, where epochs protect against it, delayed."""
    producer = Producer(version)
    for number, (partitions, has_offsets, commits, drawn) in enumerate(transactions):
        # Version 1 cannot distinguish a delayed request from a request of the next transaction (KIP-890).
        due = deque(fault for fault in drawn if version == 2 or fault is not Fault.LATE)
        producer.begin(due)
        before = len(producer.coordinator.ended)
        for partition in sorted(partitions):
            producer.it.add_partition(partition)
        if has_offsets:
            producer.send_offsets(a=number)
        producer.settle(due)
        producer.deliver(*sorted(partitions))
        (producer.it.commit if commits else producer.it.abort)()
        producer.settle(due)
        assert producer.it.phase is Phase.IDLE
        ended = producer.coordinator.ended[before:]
        if commits and (partitions or has_offsets):
            (only,) = ended
            assert only.is_committed
            assert only.partitions == partitions
            assert only.offsets == ({("g", A0): number} if has_offsets else {})
        else:
            assert not any(each.is_committed for each in ended)
        assert producer.coordinator.known["t"].state != "Ongoing"
