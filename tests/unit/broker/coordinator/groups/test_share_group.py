"""Membership and assignment in share groups (KIP-932)."""

import random
from collections import Counter

import pytest

from broker.coordinator.effects import Caller
from broker.coordinator.groups.share.assignor import assign
from cluster.errors import ErrorCode
from cluster.wire.messages.share_groups import ShareGroupHeartbeatRequest
from tests.unit.broker.coordinator.groups.consumer_rig import GROUP, Rig


class ShareRig(Rig):
    def apply_effects(self, effects):
        self.log += effects.records
        return effects.replies[0].response

    def share_beat(self, member_id, epoch, topics=None):
        request = ShareGroupHeartbeatRequest(
            group_id=GROUP, member_id=member_id, member_epoch=epoch, subscribed_topic_names=topics
        )
        effects = self.shard.share.heartbeat(self.now, Caller("client", "/host", 1), request, None)
        return self.apply_effects(effects).response

    def share_join(self, member_id):
        """Join as the handler does it, with the initialization of new partitions in between."""
        self.share_beat(member_id, 0, ["a"])
        self.apply_effects(
            self.shard.share.change_topics(GROUP, lambda topics: topics.finish_initializing(topics.initializing), None)
        )
        return self.share_beat(member_id, 0, ["a"])


def partitions(response):
    return [number for topic in response.assignment.topic_partitions for number in topic.partitions]


def test_partitions_are_assigned_only_after_they_are_initialized():
    rig = ShareRig({"a": 2})
    assert partitions(rig.share_beat("m1", 0, ["a"])) == []
    assert partitions(rig.share_join("m1")) == [0, 1]


def start_offsets(rig):
    return {key.partition: offset for key, offset in rig.group().topics.start_offsets().items()}


def test_only_partitions_that_are_added_after_the_subscription_start_at_offset_0():
    """KAFKA-20742. A first partition whose initialization is retried still follows share.auto.offset.reset."""
    rig = ShareRig({"a": 2})
    rig.share_beat("m1", 0, ["a"])
    rig.apply_effects(
        rig.shard.share.change_topics(
            GROUP, lambda topics: topics.finish_initializing([min(topics.initializing)]), None
        )
    )
    rig.set_topics({"a": 3})
    rig.share_beat("m2", 0, ["a"])
    rig.fail_over()
    assert start_offsets(rig) == {1: -1, 2: 0}


def test_a_partition_that_is_added_while_the_group_is_empty_starts_at_offset_0():
    rig = ShareRig({"a": 1})
    rig.share_join("m1")
    rig.share_beat("m1", -1)
    rig.set_topics({"a": 2})
    rig.share_beat("m2", 0, ["a"])
    assert start_offsets(rig) == {1: 0}


def test_a_topic_that_is_created_after_the_subscription_starts_at_offset_0():
    rig = ShareRig({})
    epoch = rig.share_join("m1").member_epoch
    rig.set_topics({"a": 1})
    rig.share_beat("m1", epoch)
    assert start_offsets(rig) == {0: 0}


def test_a_member_that_missed_a_response_gets_its_assignment_again():
    rig = ShareRig({"a": 2})
    epoch = rig.share_join("m1").member_epoch
    rig.share_join("m2")
    missed = rig.share_beat("m1", epoch)
    assert missed.member_epoch > epoch
    assert rig.share_beat("m1", epoch) == missed
    assert rig.share_beat("m1", missed.member_epoch).assignment is None
    assert rig.share_beat("m1", missed.member_epoch + 1).error_code == ErrorCode.FENCED_MEMBER_EPOCH


def test_a_new_coordinator_keeps_assignments_and_expires_silent_members():
    rig = ShareRig({"a": 4})
    rig.share_join("m1")
    before = rig.share_join("m2")
    rig.fail_over()
    rig.pass_ms(30_000)
    after = rig.share_beat("m2", before.member_epoch)
    assert (after.member_epoch, after.assignment) == (before.member_epoch, None)
    rig.pass_ms(20_000)
    assert [member.member_id for member in rig.group().describe_share_group().members] == ["m2"]


def test_a_new_topic_and_a_deleted_one_each_take_effect_at_once_and_cost_one_epoch():
    rig = ShareRig({})
    epoch = rig.share_join("m1").member_epoch
    rig.set_topics({"a": 2})
    response = rig.share_join("m1")
    assert (partitions(response), response.member_epoch) == ([0, 1], epoch + 1)
    rig.set_topics({})
    assert partitions(rig.share_beat("m1", epoch + 1)) == []
    rig.pass_ms(1000)
    assert rig.share_beat("m1", epoch + 1).member_epoch == epoch + 2


def test_a_new_coordinator_starts_an_epoch_if_its_targets_differ():
    rig = ShareRig({"a": 1})
    epoch = rig.share_beat("m1", 0, ["a"]).member_epoch
    rig.fail_over()
    rig.shard.share.change_topics(GROUP, lambda topics: topics.finish_initializing(topics.initializing), None)
    response = rig.share_beat("m1", epoch)
    assert (partitions(response), response.member_epoch) == ([0], epoch + 1)


def test_an_empty_share_group_never_expires_and_forgets_deleted_topics():
    rig = ShareRig({"a": 1})
    rig.share_join("m1")
    rig.pass_ms(3_600_000)
    assert (rig.group().state, rig.shard.share.has_state(GROUP)) == ("Empty", True)
    rig.set_topics({})
    assert not rig.replayed().share.has_state(GROUP)


def test_a_full_group_rejects_new_members():
    rig = ShareRig({"a": 1})
    rig.context.share = rig.context.share._replace(size_max=1)
    rig.share_join("m1")
    assert rig.share_beat("m2", 0, ["a"]).error_code == ErrorCode.GROUP_MAX_SIZE_REACHED


def test_every_member_gets_every_partition_of_its_own_topics():
    assignments = assign({b"s": ["a", "b"], b"t": ["b"]}, {b"s": [0, 1, 2], b"t": [0]}, {})
    assert assignments == {"a": {b"s": [0, 1, 2]}, "b": {b"s": [0, 1, 2], b"t": [0]}}


@pytest.mark.parametrize("seed", range(5))
def test_the_assignments_of_a_large_group_are_complete_balanced_and_stable(seed):
    rng, previous = random.Random(seed), {}
    for _ in range(10):
        members = sorted(map(str, rng.sample(range(200), rng.randint(145, 200))))
        numbers = list(range(rng.randint(145, 400)))
        previous = assign({b"t": members}, {b"t": numbers}, previous)
        by_partition = Counter(number for each in previous.values() for number in each[b"t"])
        assert (sorted(previous), sorted(by_partition)) == (members, numbers)
        for loads in (by_partition.values(), [len(each[b"t"]) for each in previous.values()]):
            assert max(loads) - min(loads) <= 1
        assert assign({b"t": members}, {b"t": numbers}, previous) == previous
