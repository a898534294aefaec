"""Batches that follow a rejected batch are rejected until it is retried, up to a limit."""

import pytest

from broker.api.produce.rejected_batches import ENTRIES_MAX, ProducerPartition, RejectedBatches
from cluster.errors import ErrorCode, KafkaError
from cluster.records.batch import BatchHeader, parse_header
from tests.unit.broker.api.rig import batch

WAY = ProducerPartition("t", 0, 5)
REFUSED = ErrorCode.NOT_ENOUGH_REPLICAS


def header(sequence: int, epoch: int = 0) -> BatchHeader:
    return parse_header(batch("a", producer_id=5, producer_epoch=epoch, base_sequence=sequence))


def refused_at(sequence: int, code: ErrorCode = REFUSED) -> RejectedBatches:
    refused = RejectedBatches()
    refused.on_rejected(WAY, header(sequence), code)
    return refused


@pytest.mark.parametrize("next_sequence", [None, 7, 8], ids=["unknown here", "not written", "written elsewhere"])
def test_batches_after_a_rejected_batch_get_the_same_error(next_sequence: int | None) -> None:
    refused = refused_at(7)
    with pytest.raises(KafkaError) as caught:
        refused.check(WAY, header(9), next_sequence)
    assert caught.value.code is REFUSED


def test_sequences_wrap() -> None:
    with pytest.raises(KafkaError):
        refused_at(2**31 - 1).check(WAY, header(0), None)


def test_the_rejected_batch_and_its_successors_can_be_retried() -> None:
    refused = refused_at(7)
    refused.check(WAY, header(7), 7)
    refused.check(WAY, header(8), 8)
    assert not refused


@pytest.mark.parametrize(
    ("follower", "next_sequence"),
    [(header(0, epoch=1), None), (header(9), 9), (header(8), 9)],
    ids=["new epoch", "what it follows is written", "written itself"],
)
def test_a_batch_that_need_not_wait_is_let_through(follower: BatchHeader, next_sequence: int | None) -> None:
    refused = refused_at(7)
    refused.check(WAY, follower, next_sequence)
    assert not refused


def test_the_sequence_check_takes_over_if_the_rejected_batch_is_never_retried() -> None:
    """At most four more batches can be in flight after the rejected batch."""
    refused = refused_at(7)
    for sequence in range(8, 12):
        with pytest.raises(KafkaError):
            refused.check(WAY, header(sequence), 7)
        refused.on_rejected(WAY, header(sequence), REFUSED)
    refused.check(WAY, header(12), 7)


def test_a_non_retriable_rejection_does_not_block_later_batches() -> None:
    assert not refused_at(7, ErrorCode.MESSAGE_TOO_LARGE)


def test_the_memory_is_bounded() -> None:
    refused = RejectedBatches()
    for partition in range(ENTRIES_MAX + 1):
        refused.on_rejected(ProducerPartition("t", partition, 5), header(0), REFUSED)
    assert len(refused) == ENTRIES_MAX
    refused.check(ProducerPartition("t", 0, 5), header(1), None)
