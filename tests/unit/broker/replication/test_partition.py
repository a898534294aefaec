"""Tests for a replica in the leader and follower roles."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from broker.log.append.validator import AppendOrigin
from broker.log.config import LogConfig
from broker.replication.config import ReplicationConfig
from broker.replication.isr import CommittedIsr, PendingExpand, PendingShrink
from broker.replication.leadership import ACKS_ALL, ACKS_LEADER
from broker.replication.partition import Partition
from broker.replication.roles import LeaderRole
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import PartitionAlteration
from cluster.metadata.results import AlteredPartition
from cluster.records.record import ControlType
from tests.unit.broker import unprotected
from tests.unit.broker.log.logs import Broker as LogBroker
from tests.unit.broker.log.logs import diverged_at, idempotent, marker
from tests.unit.broker.replication.rig import WALL_MS, image, leader, records, replica

EPOCHS = {1: 101, 2: 102, 3: 103}


def everybody(broker_id: int, broker_epoch: int) -> bool:
    return True


def role_of(partition: Partition) -> LeaderRole:
    assert isinstance(partition.role, LeaderRole)
    return partition.role


def wait(partition: Partition, end_offset: int, deadline_ms: int = 1000) -> list[ErrorCode]:
    responses: list[ErrorCode] = []
    partition.leading().wait_for(end_offset, deadline_ms, responses.append)
    return responses


def accepted(proposal: PartitionAlteration) -> AlteredPartition:
    return AlteredPartition(
        topic_id=proposal.topic_id,
        partition=proposal.partition,
        leader=1,
        leader_epoch=proposal.leader_epoch,
        isr=tuple(member.broker_id for member in proposal.isr),
        partition_epoch=proposal.partition_epoch + 1,
    )


def test_acks_all_is_answered_when_the_whole_isr_has_it(tmp_path: Path) -> None:
    partition = leader(tmp_path)
    partition.leading().append(records("a", "b"), ACKS_ALL, WALL_MS)
    responses = wait(partition, 2)
    partition.leading().on_follower_end_offset(2, 102, 2, now_ms=1)
    assert (responses, partition.high_watermark) == ([], 0)
    partition.leading().on_follower_end_offset(3, 103, 1, now_ms=1)
    assert (responses, partition.high_watermark) == ([], 1)
    partition.leading().on_follower_end_offset(3, 103, 2, now_ms=2)
    assert (responses, partition.high_watermark) == ([ErrorCode.NONE], 2)


def test_a_write_below_min_insync_replicas_is_rejected_and_not_appended(tmp_path: Path) -> None:
    partition = leader(tmp_path, min_insync_replicas=2, isr=(1,))
    with pytest.raises(KafkaError) as error:
        partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    assert error.value.code is ErrorCode.NOT_ENOUGH_REPLICAS
    assert partition.log.log_end_offset == 0
    partition.leading().append(records("a"), 1, WALL_MS)
    assert (partition.log.log_end_offset, partition.high_watermark) == (1, 0)


def test_disconnected_isr_members_do_not_count_toward_min_insync_replicas(tmp_path: Path) -> None:
    """Without a controller the ISR cannot shrink, but a write that cannot be committed is still rejected."""
    partition = leader(tmp_path, min_insync_replicas=2)
    for broker in (2, 3):
        partition.leading().on_follower_end_offset(broker, 100 + broker, 0, now_ms=100)
    partition.leading().on_follower_disconnected(2, 102, now_ms=200)
    partition.leading().on_follower_disconnected(3, 99, now_ms=200)
    partition.leading().on_tick(now_ms=2201)
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    partition.leading().on_follower_disconnected(3, 103, now_ms=300)
    partition.leading().on_tick(now_ms=2300)
    partition.leading().append(records("b"), ACKS_ALL, WALL_MS)
    partition.leading().on_tick(now_ms=2301)
    with pytest.raises(KafkaError) as error:
        partition.leading().append(records("c"), ACKS_ALL, WALL_MS)
    assert error.value.code is ErrorCode.NOT_ENOUGH_REPLICAS
    partition.leading().on_follower_end_offset(3, 104, 2, now_ms=2400)
    partition.leading().on_tick(now_ms=2401)
    partition.leading().append(records("c"), ACKS_ALL, WALL_MS)


def test_a_deposed_leader_fails_pending_writes_and_rejects_new_ones(tmp_path: Path) -> None:
    partition = leader(tmp_path)
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    responses = wait(partition, 1)
    partition.on_image(image(2, 5, partition_epoch=1), now_ms=1)
    assert responses == [ErrorCode.NOT_LEADER_OR_FOLLOWER]
    assert partition.leadership is None
    assert partition.high_watermark == 0
    with pytest.raises(KafkaError) as error:
        partition.leading().append(records("b"), 1, WALL_MS)
    assert error.value.code is ErrorCode.NOT_LEADER_OR_FOLLOWER


def _is_elected_again(partition: Partition) -> None:
    partition.on_image(image(1, 5, partition_epoch=1), now_ms=1)


def _is_elected_twice_more(partition: Partition) -> None:
    _is_elected_again(partition)
    partition.on_image(image(1, 7, partition_epoch=2), now_ms=2)


def _needs_no_disk_any_more(partition: Partition) -> None:
    partition.on_config(replace(partition.config, group_commit=False))


@pytest.mark.parametrize(
    ("event", "answer"),
    [
        (_is_elected_again, ErrorCode.NONE),
        (_is_elected_twice_more, ErrorCode.NONE),
        (_needs_no_disk_any_more, ErrorCode.NONE),
        (lambda partition: partition.on_image(image(2, 5, partition_epoch=1), 1), ErrorCode.NOT_LEADER_OR_FOLLOWER),
        (lambda partition: partition.on_image(image(-1, 5, partition_epoch=1), 1), ErrorCode.NOT_LEADER_OR_FOLLOWER),
        (Partition.stop, ErrorCode.NOT_LEADER_OR_FOLLOWER),
        (lambda partition: partition.leading().on_tick(1000), ErrorCode.REQUEST_TIMED_OUT),
    ],
)
def test_every_produce_request_is_answered_once_whatever_happens_and_whatever_its_acks(
    tmp_path: Path, event: Callable[[Partition], None], answer: ErrorCode
) -> None:
    partition = replica(tmp_path, 1, group_commit=True)
    partition.on_image(image(1, 4), now_ms=0)
    partition.leading().append(records("a"), ACKS_LEADER, WALL_MS)
    of_the_leader: list[ErrorCode] = []
    partition.leading().wait_for_disk(1, 1000, of_the_leader.append)
    of_all = wait(partition, 1)
    assert of_the_leader == of_all == []
    event(partition)
    plan = partition.log.flush_plan()
    for file in plan.files:
        file.sync()
    partition.log.mark_flushed(plan)
    if (leadership := partition.leadership) is not None:
        leadership.on_durable()
        for broker in (2, 3):
            leadership.on_follower_end_offset(broker, 100 + broker, 1, now_ms=5)
        leadership.on_tick(now_ms=10_000)
    assert (of_the_leader, of_all) == ([answer], [answer])


def test_an_epoch_that_is_not_the_leaders_is_refused(tmp_path: Path) -> None:
    """KIP-320."""
    partition = leader(tmp_path)
    for epoch, code in ((3, ErrorCode.FENCED_LEADER_EPOCH), (5, ErrorCode.UNKNOWN_LEADER_EPOCH)):
        with pytest.raises(KafkaError) as error:
            partition.leading(epoch)
        assert error.value.code is code
    assert partition.leading(4).role is partition.role


def test_a_pending_write_times_out_at_its_deadline(tmp_path: Path) -> None:
    partition = leader(tmp_path)
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    short, long = wait(partition, 1, deadline_ms=10), wait(partition, 1, deadline_ms=30)
    partition.leading().on_tick(now_ms=9)
    assert (short, long) == ([], [])
    partition.leading().on_tick(now_ms=10)
    assert (short, long) == ([ErrorCode.REQUEST_TIMED_OUT], [])
    partition.leading().on_follower_end_offset(2, 102, 1, now_ms=11)
    partition.leading().on_follower_end_offset(3, 103, 1, now_ms=11)
    assert long == [ErrorCode.NONE]


def test_a_duplicate_waits_for_the_original_batch_to_commit(tmp_path: Path) -> None:
    partition = leader(tmp_path)
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    partition.leading().append(records("b"), ACKS_ALL, WALL_MS)
    later, earlier = wait(partition, 2), wait(partition, 1)
    for broker in (2, 3):
        partition.leading().on_follower_end_offset(broker, 100 + broker, 1, now_ms=1)
    assert (later, earlier) == ([], [ErrorCode.NONE])


def test_a_lagging_follower_leaves_the_isr_only_when_the_controller_confirms(tmp_path: Path) -> None:
    partition = leader(tmp_path, min_insync_replicas=2)
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    partition.leading().on_follower_end_offset(2, 102, 1, now_ms=900)
    assert partition.leading().decide_isr(1000, everybody, EPOCHS) is None
    proposal = partition.leading().decide_isr(1001, everybody, EPOCHS)
    assert proposal is not None
    assert [(member.broker_id, member.broker_epoch) for member in proposal.isr] == [(1, 101), (2, 102)]
    assert isinstance(role_of(partition).isr, PendingShrink)
    assert partition.high_watermark == 0, "the one who leaves is waited for until it has left"
    assert partition.leading().decide_isr(2000, everybody, EPOCHS) is proposal, (
        "an unknown outcome is asked for again, the same"
    )
    partition.leading().on_isr_response(proposal, accepted(proposal))
    assert role_of(partition).isr == CommittedIsr(isr=(1, 2), partition_epoch=1)
    assert partition.high_watermark == 1


def test_a_follower_that_waits_for_the_leaders_disk_stays_in_the_isr(tmp_path: Path) -> None:
    partition = leader(tmp_path, isr=(1, 2))
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    partition.role.on_loading_for(2, is_loading=True)
    assert partition.leading().decide_isr(5000, everybody, EPOCHS) is None
    partition.role.on_loading_for(2, is_loading=False)
    assert partition.leading().decide_isr(5000, everybody, EPOCHS) is not None


def test_a_follower_at_the_log_end_stays_caught_up_while_the_partition_is_idle(tmp_path: Path) -> None:
    """The follower is not removed at the first write after an idle period, and it can join the ISR without a write."""
    partition = leader(tmp_path, isr=(1, 2))
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    for broker in (2, 3):
        partition.leading().on_follower_end_offset(broker, 100 + broker, 1, now_ms=0)
    partition.leading().on_follower_disconnected(3, 103, now_ms=1)
    partition.leading().on_tick(now_ms=60_000)
    assert partition.leading().decide_isr(60_000, everybody, EPOCHS) is None, "one without a stream does not join"
    partition.leading().on_follower_end_offset(3, 103, 1, now_ms=60_001)
    partition.leading().on_tick(now_ms=120_000)
    partition.leading().append(records("b"), ACKS_ALL, WALL_MS)
    proposal = partition.leading().decide_isr(120_001, everybody, EPOCHS)
    assert proposal is not None
    assert [member.broker_id for member in proposal.isr] == [1, 2, 3]
    partition.leading().on_isr_response(proposal, accepted(proposal))
    assert partition.leading().decide_isr(120_002, everybody, EPOCHS) is None, (
        "nobody had time to acknowledge the write yet"
    )


def test_a_follower_that_has_all_committed_records_but_lags_does_not_join(tmp_path: Path) -> None:
    """The follower would be removed again immediately."""
    partition = leader(tmp_path, isr=(1, 2))
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    partition.leading().on_follower_end_offset(3, 103, 0, now_ms=1)
    partition.leading().on_follower_end_offset(2, 102, 0, now_ms=1)
    partition.leading().on_follower_end_offset(2, 102, 1, now_ms=1000)
    assert partition.high_watermark == 1
    assert partition.leading().decide_isr(1001, everybody, EPOCHS) is None


def test_a_follower_that_caught_up_joins_and_is_waited_for_from_the_proposal_on(tmp_path: Path) -> None:
    """KIP-497: the maximal ISR."""
    partition = leader(tmp_path, isr=(1, 2))
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    partition.leading().on_follower_end_offset(2, 102, 1, now_ms=1)
    partition.leading().on_follower_end_offset(3, 103, 1, now_ms=1)
    assert partition.leading().decide_isr(2, lambda broker, epoch: False, EPOCHS) is None, "a fenced broker cannot join"
    proposal = partition.leading().decide_isr(2, everybody, EPOCHS)
    assert proposal is not None
    assert isinstance(role_of(partition).isr, PendingExpand)
    partition.leading().append(records("b"), ACKS_ALL, WALL_MS)
    partition.leading().on_follower_end_offset(2, 102, 2, now_ms=3)
    assert partition.high_watermark == 1, "broker 3 may be in the ISR already"
    partition.leading().on_follower_end_offset(3, 103, 2, now_ms=4)
    assert partition.high_watermark == 2


@pytest.mark.parametrize(
    ("code", "ended"),
    [
        (ErrorCode.INELIGIBLE_REPLICA, True),
        (ErrorCode.INVALID_UPDATE_VERSION, False),
        (ErrorCode.NOT_CONTROLLER, False),
    ],
)
def test_only_a_definite_refusal_ends_a_pending_change(tmp_path: Path, code: ErrorCode, ended: bool) -> None:
    partition = leader(tmp_path, isr=(1, 2))
    partition.leading().on_follower_end_offset(3, 103, 0, now_ms=1)
    proposal = partition.leading().decide_isr(2, everybody, EPOCHS)
    assert proposal is not None
    refusal = AlteredPartition(topic_id=proposal.topic_id, partition=0, error_code=code)
    partition.leading().on_isr_response(proposal, refusal)
    assert isinstance(role_of(partition).isr, CommittedIsr) == ended


def test_a_rejected_isr_expansion_advances_the_high_watermark(tmp_path: Path) -> None:
    """No other event would advance the high watermark."""
    partition = leader(tmp_path, isr=(1, 2))
    partition.leading().on_follower_end_offset(3, 103, 0, now_ms=1)
    proposal = partition.leading().decide_isr(2, everybody, EPOCHS)
    assert proposal is not None
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    responses = wait(partition, 1)
    partition.leading().on_follower_end_offset(2, 102, 1, now_ms=3)
    assert responses == []
    refusal = AlteredPartition(topic_id=proposal.topic_id, partition=0, error_code=ErrorCode.INELIGIBLE_REPLICA)
    partition.leading().on_isr_response(proposal, refusal)
    assert (responses, partition.high_watermark) == ([ErrorCode.NONE], 1)


def test_an_earlier_life_of_a_follower_does_not_speak_for_the_later(tmp_path: Path) -> None:
    """KIP-903: records that the follower acknowledged in an earlier broker epoch may be lost."""
    partition = leader(tmp_path, isr=(1, 2))
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    partition.leading().on_follower_end_offset(2, 202, 0, now_ms=1)
    partition.leading().on_follower_end_offset(2, 102, 1, now_ms=2)
    assert partition.high_watermark == 0
    partition.leading().on_follower_end_offset(2, 202, 1, now_ms=3)
    assert partition.high_watermark == 1


def test_lowering_min_insync_replicas_commits_pending_records(tmp_path: Path) -> None:
    partition = leader(tmp_path, min_insync_replicas=2, isr=(1,))
    partition.leading().append(records("a"), 1, WALL_MS)
    assert partition.high_watermark == 0
    partition.on_config(replace(partition.config, min_insync_replicas=1))
    assert partition.high_watermark == 1


def test_a_new_leader_hides_its_high_watermark_until_it_is_certain(tmp_path: Path) -> None:
    """KIP-207: offsets returned to clients never decrease."""
    partition = replica(tmp_path, 1)
    partition.on_image(image(2, 3), now_ms=0)
    partition.append_from_leader(memoryview(_assigned(records("a"), 0, 3)), 0, 0)
    partition.on_image(image(1, 4, partition_epoch=1), now_ms=1)
    with pytest.raises(KafkaError) as error:
        partition.latest_offset(-1)
    assert error.value.code is ErrorCode.OFFSET_NOT_AVAILABLE
    for broker in (2, 3):
        partition.leading().on_follower_end_offset(broker, 100 + broker, 1, now_ms=2)
    assert partition.latest_offset(-1) == 1


def test_a_followers_high_watermark_is_capped_at_its_log_end(tmp_path: Path) -> None:
    partition = replica(tmp_path, 2)
    partition.on_image(image(1, 3), now_ms=0)
    partition.append_from_leader(memoryview(_assigned(records("a"), 0, 3)), 5, 0)
    assert partition.high_watermark == 1
    partition.append_from_leader(memoryview(b""), 0, 0)
    assert partition.high_watermark == 1, "it never falls"


def test_records_below_the_high_watermark_can_be_deleted_and_no_others(tmp_path: Path) -> None:
    partition = leader(tmp_path, isr=(1,))
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    partition.leading().append(records("b"), ACKS_ALL, WALL_MS)
    assert partition.delete_records(1) == 1
    assert partition.delete_records(-1) == 2
    with pytest.raises(KafkaError) as error:
        partition.delete_records(3)
    assert error.value.code is ErrorCode.OFFSET_OUT_OF_RANGE


def _assigned(batch: bytearray, base_offset: int, leader_epoch: int) -> bytes:
    """Return `batch` with its offset and epoch assigned, as in a leader's log."""
    batch[0:8] = base_offset.to_bytes(8, "big")
    batch[12:16] = leader_epoch.to_bytes(4, "big")
    return bytes(batch)


def test_completed_transactions_stay_completed_after_a_crash_and_a_truncation(tmp_path: Path) -> None:
    """The log replays its transactions in both cases. read_committed consumers must not have to wait for the next
    one.
    """
    disk = LogBroker(tmp_path, LogConfig())
    log = disk.log
    log.append_as_leader(idempotent(7, 0, b"in", transactional=True), 0, WALL_MS, transaction_verified=True)
    log.append_as_leader(marker(7, ControlType.COMMIT), 0, WALL_MS, origin=AppendOrigin.COORDINATOR)
    log.append_as_leader(idempotent(8, 0, b"late"), 0, WALL_MS)
    log.on_high_watermark(2)
    disk.flush()
    disk.kill()
    log = disk.start()
    partition = unprotected.partition(
        topic="t",
        topic_id=log.topic_id,
        partition=0,
        broker_id=1,
        log=log,
        config=ReplicationConfig(min_insync_replicas=1, group_commit=False, replica_lag_time_max_ms=1000),
    )
    assert log.last_stable_offset(partition.high_watermark) == 2
    partition.truncate(diverged_at(partition.log, 2))
    assert log.last_stable_offset(partition.high_watermark) == 2


def moving(isr, partition_epoch=0, elr=()):
    """Return a partition of broker 1 to which a reassignment adds brokers 2 and 3."""
    return replace(image(1, 4, isr, partition_epoch), adding_replicas=(2, 3), elr=elr)


def test_replicas_that_are_being_added_do_not_stop_writes(tmp_path):
    partition = replica(tmp_path, 1, min_insync_replicas=2)
    partition.on_image(moving(isr=(1,)), now_ms=0)
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    assert wait(partition, 1) == [ErrorCode.NONE]


def test_the_high_watermark_stands_still_while_an_added_replica_is_in_the_elr(tmp_path):
    """KIP-966: the controller may elect that replica as one that has all acknowledged records."""
    partition = replica(tmp_path, 1, min_insync_replicas=2)
    partition.on_image(moving(isr=(1,), elr=(2,)), now_ms=0)
    partition.leading().append(records("a"), ACKS_LEADER, WALL_MS)
    assert partition.high_watermark == 0
    partition.on_image(moving(isr=(1,), partition_epoch=1), now_ms=0)
    assert partition.high_watermark == 1


def test_an_added_replica_that_joins_and_leaves_before_any_image_arrives_stops_the_high_watermark(tmp_path):
    partition = replica(tmp_path, 1, min_insync_replicas=2)
    partition.on_image(moving(isr=(1,)), now_ms=0)
    partition.leading().on_follower_end_offset(2, 102, 0, now_ms=0)
    joined = partition.leading().decide_isr(0, everybody, EPOCHS)
    partition.leading().on_isr_response(joined, accepted(joined))
    partition.leading().append(records("a"), ACKS_ALL, WALL_MS)
    left = partition.leading().decide_isr(5000, everybody, EPOCHS)
    partition.leading().on_isr_response(left, accepted(left))
    assert (role_of(partition).isr.isr, partition.high_watermark) == ((1,), 0)
