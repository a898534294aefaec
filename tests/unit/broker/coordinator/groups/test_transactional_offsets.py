"""TxnOffsetCommit: offsets that a producer commits in its transaction (KIP-98, KIP-447, KIP-890)."""

from pathlib import Path

import pytest

from broker.coordinator.transactions.txn_verifier import TransactionalProducer
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.batch import iterate_batches
from cluster.records.record import ControlType, EndTxnMarker, build_end_txn_marker
from cluster.wire.messages.transactions import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from tests.unit.broker.api.rig import WALL_MS, topic_id
from tests.unit.broker.coordinator.runtime_rig import OFFSETS, Rig, code_of, fetch_of
from tests.unit.broker.network.wire_rig import on_loop

NONE = ErrorCode.NONE
UNSTABLE = ErrorCode.UNSTABLE_OFFSET_COMMIT


def commit_of(offset: int, *, epoch: int = 0, group_id: str = "readers") -> TxnOffsetCommitRequest:
    partition = TxnOffsetCommitRequestPartition(partition_index=0, committed_offset=offset)
    return TxnOffsetCommitRequest(
        transactional_id="t",
        group_id=group_id,
        producer_id=7,
        producer_epoch=epoch,
        topics=[TxnOffsetCommitRequestTopic(name="orders", partitions=[partition])],
    )


def end(rig: Rig, *, epoch: int = 1, kind: ControlType = ControlType.COMMIT) -> None:
    """Write the transaction marker, as the transaction coordinator does."""
    marker = build_end_txn_marker(EndTxnMarker(kind, 1), producer_id=7, producer_epoch=epoch, timestamp=WALL_MS)
    rig.replicas.append_as_coordinator(rig.partition, marker, rig.clock.wall_ms())


def stable(rig: Rig) -> int | ErrorCode:
    request = fetch_of()
    request.require_stable = True
    partition = rig.ask(request, 7).topics[0].partitions[0]
    return ErrorCode(partition.error_code) if partition.error_code else partition.committed_offset


async def alone(directory: Path) -> Rig:
    """Return a started coordinator without followers, so that it responds immediately."""
    return await Rig(directory, replicas=(1,)).start()


@on_loop
async def test_offsets_are_added_to_the_transaction_once_and_apply_on_commit(tmp_path: Path) -> None:
    rig = await alone(tmp_path)
    first = rig.ask_later(commit_of(5), 5)
    assert stable(rig) == -1
    query = rig.txn_verifier.answer()
    assert query[:3] == (TransactionalProducer("t", 7, 0), TopicPartition(OFFSETS, 0), True)
    assert code_of(first.response) is NONE
    assert code_of(rig.ask(commit_of(6), 5)) is NONE
    assert stable(rig) is UNSTABLE
    written = rig.partition.log.read(0, 10_000, 100, min_one_batch=True).data
    assert [(batch.producer_id, batch.is_transactional) for _, batch in iterate_batches(written)] == [(7, True)] * 2
    end(rig)
    assert stable(rig) == 6
    rig.call(commit_of(7, epoch=1), 5)
    assert len(rig.txn_verifier.pending) == 1, "the next transaction is another one"


@pytest.mark.parametrize(
    ("version", "code", "expected_code"),
    [
        (4, ErrorCode.TRANSACTION_ABORTABLE, ErrorCode.TRANSACTION_ABORTABLE),
        (3, ErrorCode.TRANSACTION_ABORTABLE, ErrorCode.INVALID_TXN_STATE),
        (3, ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH),
        (3, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS),
        (1, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_NOT_AVAILABLE),
    ],
)
@on_loop
async def test_a_commit_that_fails_verification_is_rejected(
    tmp_path: Path, version: int, code: ErrorCode, expected_code: ErrorCode
) -> None:
    """Before version 5 the transaction coordinator only verifies the partition and does not add it."""
    rig = await alone(tmp_path)
    requested = rig.ask_later(commit_of(5), version)
    assert not rig.txn_verifier.answer(code).join
    assert code_of(requested.response) is expected_code
    assert rig.partition.log.log_end_offset == 0


@on_loop
async def test_a_producer_fenced_before_or_during_verification_commits_nothing(tmp_path: Path) -> None:
    rig = await alone(tmp_path)
    late = rig.ask_later(commit_of(5, epoch=0), 5)
    end(rig, epoch=2, kind=ControlType.ABORT)
    rig.txn_verifier.answer()
    rig.txn_verifier.answer()
    assert code_of(late.response) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert code_of(rig.ask(commit_of(5, epoch=1), 5)) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert rig.txn_verifier.pending == []
    assert stable(rig) == -1


@pytest.mark.parametrize(("kind", "expected"), [(ControlType.COMMIT, 5), (ControlType.ABORT, -1)])
@on_loop
async def test_an_open_transaction_survives_a_group_coordinator_failover(
    tmp_path: Path, kind: ControlType, expected: int
) -> None:
    rig = await alone(tmp_path)
    rig.ask_later(commit_of(5), 5)
    rig.txn_verifier.answer()
    rig.lead(epoch=6)
    assert code_of(rig.ask(commit_of(6), 5)) is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    await rig.loaded()
    rig.committed()
    assert stable(rig) is UNSTABLE
    assert code_of(rig.ask(commit_of(5), 5)) is NONE, "it is known to be open, and nobody is asked again"
    end(rig, kind=kind)
    assert stable(rig) == expected


@on_loop
async def test_a_coordinator_that_loses_its_partition_during_verification_writes_nothing(tmp_path: Path) -> None:
    rig = await alone(tmp_path)
    requested = rig.ask_later(commit_of(5), 5)
    rig.lead(leader=2, epoch=6)
    rig.txn_verifier.answer()
    assert code_of(requested.response) is ErrorCode.NOT_COORDINATOR
    assert code_of(rig.ask(commit_of(5), 5)) is ErrorCode.NOT_COORDINATOR


@on_loop
async def test_a_transactional_commit_requires_a_group_id(tmp_path: Path) -> None:
    rig = await alone(tmp_path)
    assert code_of(rig.ask(commit_of(5, group_id=""), 5)) is ErrorCode.INVALID_GROUP_ID


@pytest.mark.parametrize(
    ("topic", "generation", "code"),
    [("orders", -1, NONE), ("gone", -1, ErrorCode.UNKNOWN_TOPIC_ID), ("orders", 3, ErrorCode.GROUP_ID_NOT_FOUND)],
)
@on_loop
async def test_version_6_commits_by_topic_id(tmp_path, topic, generation, code):
    rig, request = await alone(tmp_path), commit_of(5)
    request.generation_id, request.topics[0].name, request.topics[0].topic_id = generation, "", topic_id(topic)
    waiting = rig.ask_later(request, 6)
    rig.txn_verifier.answer()
    assert (code_of(waiting.response), waiting.response.topics[0].topic_id) == (code, topic_id(topic))
    end(rig)
    assert stable(rig) == (5 if code is NONE else -1)
