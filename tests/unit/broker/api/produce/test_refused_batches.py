"""Batches behind a refused one wait for it, but not for ever."""

import pytest

from broker.api.produce.refused_batches import REFUSED_MAX, ProducerPartition, RefusedBatches
from cluster.errors import ErrorCode, KafkaError
from cluster.records.batch import BatchHeader, parse_header
from tests.unit.broker.api.rig import batch

WAY = ProducerPartition("t", 0, 5)
REFUSED = ErrorCode.NOT_ENOUGH_REPLICAS


def header(sequence: int, epoch: int = 0) -> BatchHeader:
    return parse_header(batch("a", producer_id=5, producer_epoch=epoch, base_sequence=sequence))


def refused_at(sequence: int, code: ErrorCode = REFUSED) -> RefusedBatches:
    refused = RefusedBatches()
    refused.on_refused(WAY, header(sequence), code)
    return refused


@pytest.mark.parametrize("next_sequence", [None, 7, 8], ids=["unknown here", "not written", "written elsewhere"])
def test_what_follows_a_refused_batch_is_refused_for_the_same_reason(next_sequence: int | None) -> None:
    refused = refused_at(7)
    with pytest.raises(KafkaError) as caught:
        refused.check(WAY, header(9), next_sequence)
    assert caught.value.code is REFUSED


def test_sequences_wrap() -> None:
    with pytest.raises(KafkaError):
        refused_at(2**31 - 1).check(WAY, header(0), None)


def test_the_refused_batch_itself_may_come_again_and_the_others_behind_it() -> None:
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


def test_a_producer_that_goes_on_without_the_refused_batch_is_judged_by_its_sequence_in_the_end() -> None:
    """No more than four batches are under way behind one."""
    refused = refused_at(7)
    for sequence in range(8, 12):
        with pytest.raises(KafkaError):
            refused.check(WAY, header(sequence), 7)
        refused.on_refused(WAY, header(sequence), REFUSED)
    refused.check(WAY, header(12), 7)


def test_nobody_waits_for_a_batch_that_will_not_come_again() -> None:
    assert not refused_at(7, ErrorCode.MESSAGE_TOO_LARGE)


def test_the_memory_is_bounded() -> None:
    refused = RefusedBatches()
    for partition in range(REFUSED_MAX + 1):
        refused.on_refused(ProducerPartition("t", partition, 5), header(0), REFUSED)
    assert len(refused) == REFUSED_MAX
    refused.check(ProducerPartition("t", 0, 5), header(1), None)
