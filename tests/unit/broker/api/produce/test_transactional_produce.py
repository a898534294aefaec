"""Transactional batches: verification with the coordinator, queueing meanwhile, and error codes (KIP-890)."""

from pathlib import Path

import pytest

from broker.api.produce import verification_queue
from broker.coordinator.transactions.txn_verifier import TransactionalProducer
from broker.requests.responses import CloseConnection
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.record import ControlType, EndTxnMarker, build_end_txn_marker
from cluster.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    TopicProduceData,
)
from cluster.wire.messages.transactions import WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest
from tests.unit.broker.api.rig import WALL_MS, Awaited, Broker, batch, cluster_image, partition_image, topic_id
from tests.unit.broker.log.logs import read_values

PRODUCER = TransactionalProducer("payments", 5, 0)


def request(sequence: int, *, epoch: int = 0, partition: int = 0, acks: int = -1, name: str | None = "payments"):
    records = batch(
        f"{epoch}.{sequence}", producer_id=5, producer_epoch=epoch, base_sequence=sequence, transactional=True
    )
    data = PartitionProduceData(index=partition, records=memoryview(records))
    return ProduceRequest(
        transactional_id=name,
        acks=acks,
        timeout_ms=1000,
        topic_data=[TopicProduceData(name="t", topic_id=topic_id("t"), partition_data=[data])],
    )


def only(response) -> PartitionProduceResponse:
    return response.responses[0].partition_responses[0]


def codes(*responses: Awaited) -> list[ErrorCode]:
    return [ErrorCode(only(response.response).error_code) for response in responses]


def mark(broker: Broker, epoch: int = 0) -> None:
    marker = build_end_txn_marker(
        EndTxnMarker(ControlType.COMMIT, 1), producer_id=5, producer_epoch=epoch, timestamp=WALL_MS
    )
    broker.replicas.append_as_coordinator(broker.replicas.partition("t", 0), marker, WALL_MS)


@pytest.fixture
def broker(tmp_path: Path) -> Broker:
    """Return a broker that leads two partitions without followers."""
    broker = Broker(tmp_path, cluster_image({"t": [partition_image(replicas=(1,)), partition_image(replicas=(1,))]}))
    for number in (0, 1):
        broker.replicas.add("t", number)
    return broker


@pytest.mark.parametrize(("version", "join"), [(11, False), (12, True), (13, True)])
def test_verification_happens_once_per_transaction_and_partition(broker: Broker, version: int, join: bool) -> None:
    first = broker.ask_later(request(0), version)
    assert not first.responses
    query = broker.txn_verifier.answer()
    assert (query.producer, query.partition, query.join) == (PRODUCER, TopicPartition("t", 0), join)
    assert codes(first) == [ErrorCode.NONE]
    response = only(broker.ask(request(1), version))
    assert (response.error_code, response.base_offset) == (0, 1)
    assert not broker.txn_verifier.pending


def test_only_the_same_producers_batches_queue_behind_a_verification(broker: Broker) -> None:
    waiting = [broker.ask_later(request(sequence), 12) for sequence in range(3)]
    other = ProduceRequest(
        acks=-1,
        timeout_ms=1000,
        topic_data=[
            TopicProduceData(
                name="t", partition_data=[PartitionProduceData(index=0, records=memoryview(batch("other")))]
            )
        ],
    )
    assert only(broker.ask(other, 12)).base_offset == 0
    elsewhere = broker.ask_later(request(0, partition=1), 12)
    assert len(broker.txn_verifier.pending) == 2
    broker.txn_verifier.pending.reverse()
    broker.txn_verifier.answer()
    assert codes(elsewhere) == [ErrorCode.NONE]
    assert not any(each.responses for each in waiting)
    broker.txn_verifier.answer()
    assert [only(each.response).base_offset for each in waiting] == [1, 2, 3]
    assert read_values(broker.replicas.partition("t", 0).log) == [b"other", b"0.0", b"0.1", b"0.2"]


def test_a_queued_batch_survives_reuse_of_the_receive_buffer(broker: Broker) -> None:
    requested = request(0)
    waiting = broker.ask_later(requested, 12)
    records = requested.topic_data[0].partition_data[0].records
    records[:] = bytes(len(records))
    broker.txn_verifier.answer()
    assert codes(waiting) == [ErrorCode.NONE]


@pytest.mark.parametrize(
    ("coordinator_code", "version", "expected_code"),
    [
        (ErrorCode.TRANSACTION_ABORTABLE, 10, ErrorCode.INVALID_TXN_STATE),
        (ErrorCode.TRANSACTION_ABORTABLE, 11, ErrorCode.TRANSACTION_ABORTABLE),
        (ErrorCode.PRODUCER_FENCED, 12, ErrorCode.INVALID_PRODUCER_EPOCH),
        (ErrorCode.INVALID_PRODUCER_ID_MAPPING, 12, ErrorCode.INVALID_PRODUCER_ID_MAPPING),
        (ErrorCode.COORDINATOR_NOT_AVAILABLE, 12, ErrorCode.NOT_ENOUGH_REPLICAS),
        (ErrorCode.NOT_COORDINATOR, 12, ErrorCode.NOT_ENOUGH_REPLICAS),
        (ErrorCode.CONCURRENT_TRANSACTIONS, 11, ErrorCode.NOT_ENOUGH_REPLICAS),
    ],
)
def test_coordinator_errors_are_mapped_to_codes_that_the_producer_knows(
    broker: Broker, coordinator_code: ErrorCode, version: int, expected_code: ErrorCode
) -> None:
    waiting = [broker.ask_later(request(sequence), version) for sequence in (0, 1)]
    broker.txn_verifier.answer(coordinator_code)
    assert codes(*waiting) == [expected_code, expected_code]
    assert not broker.txn_verifier.pending
    assert broker.replicas.partition("t", 0).log.log_end_offset == 0


def test_no_batch_overtakes_one_rejected_with_concurrent_transactions(broker: Broker) -> None:
    waiting = broker.ask_later(request(0), 12)
    broker.txn_verifier.answer(ErrorCode.CONCURRENT_TRANSACTIONS)
    assert codes(waiting) == [ErrorCode.CONCURRENT_TRANSACTIONS]
    later = broker.ask_later(request(1), 12)
    broker.txn_verifier.answer()
    assert codes(later) == [ErrorCode.NOT_ENOUGH_REPLICAS]
    again = [broker.ask_later(request(sequence), 12) for sequence in (0, 1)]
    broker.txn_verifier.answer()
    assert codes(*again) == [ErrorCode.NONE] * 2


def test_a_verification_is_invalidated_by_a_marker_written_meanwhile(broker: Broker) -> None:
    """Otherwise the batch would start a hanging transaction."""
    waiting = broker.ask_later(request(0), 11)
    mark(broker)
    broker.txn_verifier.answer()
    assert not waiting.responses
    broker.txn_verifier.answer(ErrorCode.TRANSACTION_ABORTABLE)
    assert codes(waiting) == [ErrorCode.TRANSACTION_ABORTABLE]
    assert not broker.replicas.partition("t", 0).log.producers.is_in_transaction(5, 0)


@pytest.mark.parametrize("produce_version", [11, 12])
@pytest.mark.parametrize(
    ("marker_epoch", "transaction_version", "is_valid"), [(1, 2, True), (1, 1, False), (1, 0, False), (2, 2, False)]
)
def test_only_the_marker_of_the_epoch_before_leaves_a_verification_valid(
    broker: Broker, produce_version: int, marker_epoch: int, transaction_version: int, is_valid: bool
) -> None:
    waiting = broker.ask_later(request(0, epoch=1), produce_version)
    marker = WritableTxnMarker(
        producer_id=5,
        producer_epoch=marker_epoch,
        topics=[WritableTxnMarkerTopic(name="t", partition_indexes=[0])],
        transaction_version=transaction_version,
    )
    broker.ask(WriteTxnMarkersRequest(markers=[marker]), 2)
    broker.txn_verifier.answer()
    assert bool(waiting.responses) == is_valid
    assert broker.replicas.partition("t", 0).log.producers.is_in_transaction(5, 1) == is_valid


def test_each_queued_producer_epoch_is_verified_separately(broker: Broker) -> None:
    old, new = broker.ask_later(request(0), 12), broker.ask_later(request(0, epoch=1), 12)
    broker.txn_verifier.answer(ErrorCode.PRODUCER_FENCED)
    assert codes(old) == [ErrorCode.INVALID_PRODUCER_EPOCH]
    assert not new.responses
    assert broker.txn_verifier.answer().producer.producer_epoch == 1
    assert codes(new) == [ErrorCode.NONE]


def test_a_fenced_producer_is_rejected_without_verification(broker: Broker) -> None:
    mark(broker, epoch=3)
    assert only(broker.ask(request(0, epoch=2), 12)).error_code == ErrorCode.INVALID_PRODUCER_EPOCH


def test_a_transaction_of_version_2_begins_with_sequence_0(broker: Broker) -> None:
    """The earlier batches are still in flight, or were lost with a previous leader."""
    # The first attempt is only asked to retry. Version 1 may begin anywhere.
    for version, expected in (
        (12, ErrorCode.NOT_ENOUGH_REPLICAS),
        (12, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER),
        (11, ErrorCode.NONE),
    ):
        waiting = broker.ask_later(request(1), version)
        broker.txn_verifier.answer()
        assert codes(waiting) == [expected]


def test_a_leader_that_resigned_meanwhile_appends_nothing(broker: Broker) -> None:
    waiting = broker.ask_later(request(0), 12)
    broker.replicas.partition("t", 0).on_image(partition_image(leader=2, epoch=6), 0)
    broker.txn_verifier.answer()
    response = only(waiting.response)
    assert response.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize(
    ("produce_request", "code"),
    [
        (request(0, name=None), ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        (request(0, partition=7), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    ],
)
def test_invalid_requests_are_rejected_without_verification(
    broker: Broker, produce_request: ProduceRequest, code: ErrorCode
) -> None:
    assert only(broker.ask(produce_request, 12)).error_code == code


def test_records_of_a_transaction_must_be_acknowledged(broker: Broker) -> None:
    with pytest.raises(CloseConnection, match="INVALID_REQUIRED_ACKS"):
        broker.call(request(0, acks=0), 12)
    assert not broker.txn_verifier.pending


def test_a_batch_larger_than_the_bound_may_wait_alone(broker: Broker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(verification_queue, "WAITING_BYTES_MAX", 10)
    waiting = broker.ask_later(request(0), 12)
    broker.txn_verifier.answer()
    assert codes(waiting) == [ErrorCode.NONE]


def test_memory_is_bounded(broker: Broker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(verification_queue, "WAITING_BYTES_MAX", 1000)
    waiting = broker.ask_later(request(0), 12)
    for _ in range(2):
        assert only(broker.ask(request(1), 12)).error_code == ErrorCode.NOT_ENOUGH_REPLICAS
    broker.txn_verifier.answer()
    assert codes(waiting) == [ErrorCode.NONE]
    assert only(broker.ask(request(1), 12)).error_code == ErrorCode.NONE


@pytest.mark.parametrize("version", [11, 12])
def test_a_newer_epoch_does_not_take_over_the_open_transaction_of_an_older_one(broker: Broker, version: int) -> None:
    for epoch in (0, 1):
        waiting = broker.ask_later(request(0, epoch=epoch), version)
        broker.txn_verifier.answer()
        assert codes(waiting) == [ErrorCode.NONE]
    mark(broker, epoch=1)
    log = broker.replicas.partition("t", 0).log
    assert [(each.first_offset, each.last_offset) for each in log.aborted_transactions(0, 9)] == [(0, 1)]
    assert log.last_stable_offset(log.log_end_offset) == 4
