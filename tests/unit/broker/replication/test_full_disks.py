"""Eligible replicas with full disks count for the records that end transactions, and for nothing else."""

from dataclasses import replace

import pytest

from broker.log.append.validator import AppendOrigin
from broker.replication.leadership import ACKS_ALL, ACKS_LEADER
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import TRANSACTION_STATE
from tests.unit.broker.replication.rig import WALL_MS, image, records, replica

ALONE = replace(image(1, 4, (1,)), elr=(2,))


def with_role(directory, broker_id, state=ALONE, full=(2, 3)):
    partition = replica(directory, broker_id, min_insync_replicas=2, topic=TRANSACTION_STATE)
    partition._full_disks.brokers = frozenset(full)
    partition.on_image(state, now_ms=0)
    return partition


def append(leadership):
    leadership.append(records("a"), ACKS_ALL, WALL_MS, origin=AppendOrigin.COORDINATOR)


def test_the_high_watermark_waits_for_every_last_eligible_replica(tmp_path):
    leadership, codes = with_role(tmp_path, 1, replace(ALONE, last_known_elr=(3,))).leading(), []
    append(leadership)
    leadership.wait_for(1, 1000, codes.append)
    leadership.on_follower_end_offset(2, 102, 1, now_ms=1)
    assert leadership.log.high_watermark == 0
    leadership.on_follower_disconnected(2, 102, now_ms=2)
    leadership.on_follower_end_offset(3, 103, 1, now_ms=3)
    assert leadership.log.high_watermark == 0, "a replica without a stream may have crashed"
    leadership.on_follower_end_offset(2, 102, 1, now_ms=4)
    assert (leadership.log.high_watermark, codes) == (1, [ErrorCode.NONE])


def test_a_replica_that_is_not_eligible_does_not_count(tmp_path):
    leadership = with_role(tmp_path, 1).leading()
    append(leadership)
    leadership.on_follower_end_offset(3, 103, 1, now_ms=1)
    assert leadership.log.high_watermark == 0


@pytest.mark.parametrize(("state", "full"), [(ALONE, (3,)), (replace(ALONE, elr=()), (2, 3))])
def test_a_coordinator_is_refused_unless_enough_eligible_replicas_have_full_disks(tmp_path, state, full):
    with pytest.raises(KafkaError, match=r"min\.insync\.replicas"):
        append(with_role(tmp_path, 1, state, full).leading())


@pytest.mark.parametrize("acks", [ACKS_LEADER, ACKS_ALL])
def test_a_client_is_refused_with_any_acks(tmp_path, acks):
    with pytest.raises(KafkaError, match=r"min\.insync\.replicas"):
        with_role(tmp_path, 1).leading().append(records("a"), acks, WALL_MS)


def test_only_an_eligible_follower_appends_and_only_while_the_spared_bytes_stay_free(tmp_path, monkeypatch):
    follower = with_role(tmp_path, 2)
    monkeypatch.setattr(type(follower.log.files.disk), "free_bytes", lambda _: follower._full_disks.spared_bytes + 100)
    assert follower.may_follow_on_full_disk(100)
    assert not follower.may_follow_on_full_disk(101)
    assert not with_role(tmp_path, 3).may_follow_on_full_disk(100)
