"""Automatic balancing: the policy's steps, applied to the state machine, with a clock that the test advances."""

from collections import Counter
from dataclasses import replace

import pytest

from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode
from cluster.metadata.balancing import DRAINED_BROKERS, ENABLE, JOINED_BROKERS, balance_settings, listed_brokers
from cluster.metadata.commands import (
    AlterPartitionReassignments,
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    CreateTopics,
    IncrementalAlterConfigs,
    NewTopic,
    PartitionReassignment,
    UnregisterBroker,
)
from cluster.metadata.records import ResourceType
from cluster.metadata.releases import CURRENT, V0_3, V0_9
from controller.balancing.cancelled_moves import CancelledMoves
from controller.balancing.move_policy import BrokerTimes, next_step
from tests.unit.controller.world import World, registration

SETTLE_MS = 60_000
REPLACE_MS = 1_800_000
ROTATIONS = ((1, 2, 3), (2, 3, 1), (3, 1, 2))


class Cluster(World):
    """Brokers 1 to 3 and a topic t, with automatic balancing at its default settings."""

    def __init__(self, *replicas, racks=None, rules=CURRENT.rules, level=V0_3.level, **configs):
        self.times, self.now_ms, self.cancelled = None, 0, CancelledMoves()
        super().__init__(level=level, rules=rules)
        self.start(1, 2, 3, racks=racks)
        self.create("t", *(replicas or ROTATIONS * 4), **configs)
        self.configure(ENABLE, "true")
        self.change_controller()

    def apply(self, envelope):
        count = len(self.recorder.entries)
        applied = super().apply(envelope)
        for entry in self.recorder.entries[count:]:
            self.cancelled.on_image(self.image)
            self.cancelled.on_entry(entry)
        if self.times is not None:
            self.times.on_image(self.image, self.now_ms)
        return applied

    def change_controller(self):
        self.machine.restore(self.machine.snapshot())
        self.times = BrokerTimes(self.image, self.now_ms, self.cancelled)

    def configure(self, key, value, broker=""):
        changes = (ConfigChange(key=key, operation=ConfigOperation.SET, value=value),)
        resource = ConfigChanges(resource_type=ResourceType.BROKER, resource_name=broker, changes=changes)
        return self.do(IncrementalAlterConfigs(resources=(resource,))).resources[0]

    def reassign(self, number, replicas):
        item = PartitionReassignment(topic="t", partition=number, replicas=replicas)
        self.do(AlterPartitionReassignments(partitions=(item,)))

    def plan(self, after_ms=0):
        self.now_ms += after_ms
        settings = balance_settings(self.image, BrokerProperties.of({}))
        return next_step(self.image, self.times.situation(self.image, settings, self.now_ms))

    def step(self, after_ms=0):
        command = self.plan(after_ms)
        if command is not None:
            self.do(command)
        return command

    @property
    def partitions(self):
        return self.image.topic("t").partitions

    def moving(self):
        return [number for number, state in enumerate(self.partitions) if state.is_automatic_move]

    def catch_up(self):
        for number, state in enumerate(self.partitions):
            live = tuple(
                each for each in state.replicas if each in self.image.brokers and self.image.brokers[each].active
            )
            self.alter("t", live, number)

    def finish(self, after_ms):
        """Run until nothing is left to do, and return the number of replicas of each broker."""
        self.now_ms += after_ms
        for _ in range(50):
            self.catch_up()
            if self.step() is None:
                return Counter(broker for state in self.partitions for broker in state.replicas)
            assert len(self.moving()) <= 5
        raise AssertionError("the moves do not end")


def with_moves_to_4(*replicas, **configs):
    cluster = Cluster(*replicas, **configs)
    cluster.start(4)
    cluster.step(SETTLE_MS)
    assert cluster.moving()
    return cluster


def test_a_broker_that_joins_gets_its_share_of_replicas_and_preferred_leaders():
    cluster = Cluster()
    cluster.start(4)
    assert cluster.plan(SETTLE_MS - 1) is None
    cluster.step(1)
    assert cluster.last_change().cause.event == "automatic balancing: broker 4 joined and gets its share"
    assert cluster.finish(0) == {1: 9, 2: 9, 3: 9, 4: 9}
    assert Counter(state.preferred_leader for state in cluster.partitions) == {1: 3, 2: 3, 3: 3, 4: 3}
    assert not listed_brokers(cluster.image, JOINED_BROKERS)


def test_nothing_moves_unless_it_is_enabled_and_turning_it_off_cancels_the_moves():
    cluster = with_moves_to_4()
    cluster.configure(ENABLE, "false")
    cluster.step()
    assert not cluster.moving()
    cluster.start(5)
    cluster.fence(1)
    assert cluster.plan(REPLACE_MS) is None
    assert listed_brokers(cluster.image, JOINED_BROKERS) == {4}


def test_a_new_controller_continues():
    cluster = with_moves_to_4()
    cluster.change_controller()
    assert len(cluster.moving()) == 5
    assert cluster.finish(SETTLE_MS)[4] == 9


def test_a_rolling_restart_moves_nothing_even_in_an_uneven_cluster():
    cluster = Cluster(*[(1, 2)] * 6)
    for broker in (1, 2, 3):
        cluster.fence(broker)
        assert cluster.plan(REPLACE_MS - 1) is None
        cluster.restart(broker, 2, clean=True)
        cluster.unfence(broker)
        assert cluster.finish(REPLACE_MS) == {1: 6, 2: 6}


@pytest.mark.parametrize("unregistered", [False, True])
def test_the_replicas_of_a_broker_that_is_gone_are_replaced(unregistered):
    cluster = Cluster((1, 2), (2, 3), (3, 1))
    cluster.fence(3)
    if unregistered:
        cluster.do(UnregisterBroker(broker_id=3))
    cluster.step(REPLACE_MS)
    assert cluster.last_change().cause.event == "automatic balancing: broker 3 has been out of service for 1800 s"
    assert cluster.finish(0) == {1: 3, 2: 3}


def test_a_replaced_broker_gets_its_share_again():
    cluster = Cluster((1, 2), (2, 3), (3, 1))
    cluster.fence(3)
    cluster.finish(REPLACE_MS)
    cluster.unfence(3)
    assert cluster.finish(SETTLE_MS) == {1: 2, 2: 2, 3: 2}


def test_a_drained_broker_gets_nothing_until_it_is_unregistered():
    cluster = with_moves_to_4()
    cluster.configure(DRAINED_BROKERS, "4")
    cluster.step()
    cluster.fence(3)
    assert cluster.finish(REPLACE_MS) == {1: 12, 2: 12, 3: 12}
    cluster.do(UnregisterBroker(broker_id=4))
    assert not listed_brokers(cluster.image, DRAINED_BROKERS)


@pytest.mark.parametrize(
    ("rules", "factor", "fenced", "is_used"),
    [
        (CURRENT.rules, 2, (), False),
        (CURRENT.rules, 3, (), True),
        (CURRENT.rules, 2, (1,), True),
        (V0_9.rules, 2, (), True),
    ],
)
def test_a_new_topic_uses_a_drained_broker_only_if_too_few_others_are_active(rules, factor, fenced, is_used):
    cluster = Cluster(rules=rules, level=CURRENT.level)
    cluster.configure(DRAINED_BROKERS, "3")
    for broker in fenced:
        cluster.fence(broker)
    cluster.do(CreateTopics(topics=(NewTopic(name="new", partitions=6, replication_factor=factor),)))
    assert any(3 in each.replicas for each in cluster.image.topic("new").partitions) == is_used


def test_moves_to_a_broker_that_is_short_of_space_are_cancelled_and_do_not_start_again():
    cluster = with_moves_to_4()
    cluster.times.on_short_of_space(4, cluster.now_ms)
    cluster.step()
    assert 4 not in cluster.finish(0)
    assert 4 not in cluster.finish(REPLACE_MS)


def test_moves_outlast_a_restart_of_their_target_but_not_its_absence():
    cluster = with_moves_to_4()
    cluster.fence(4)
    assert cluster.plan(SETTLE_MS - 1) is None
    cluster.step(1)
    assert not cluster.moving()


def test_a_cancelled_move_keeps_no_later_failure_from_being_repaired():
    cluster = with_moves_to_4()
    number = cluster.moving()[0]
    cluster.reassign(number, None)
    assert cluster.finish(SETTLE_MS)[4] == 9
    assert 4 not in cluster.partitions[number].replicas
    cluster.fence(3)
    assert cluster.finish(REPLACE_MS) == {1: 12, 2: 12, 4: 12}


@pytest.mark.parametrize("is_cancelled_first", [False, True])
@pytest.mark.parametrize("is_drained", [False, True])
def test_a_cancelled_move_to_a_lost_or_drained_broker_gets_another_target(is_drained, is_cancelled_first):
    cluster = Cluster((1, 2, 3))
    cluster.start(4, 5)
    cluster.fence(3)
    cluster.step(REPLACE_MS)
    (target,) = cluster.partitions[0].adding_replicas
    if is_cancelled_first:
        cluster.reassign(0, None)
    cluster.configure(DRAINED_BROKERS, str(target)) if is_drained else cluster.fence(target)
    cluster.reassign(0, None)
    assert cluster.finish(SETTLE_MS).keys() == {1, 2, 9 - target}


def test_a_move_that_an_operator_has_cancelled_does_not_start_again():
    cluster = Cluster((1, 2, 3))
    cluster.start(4)
    cluster.fence(3)
    cluster.step(REPLACE_MS)
    assert cluster.moving() == [0]
    cluster.reassign(0, None)
    assert not cluster.moving()
    cluster.step(SETTLE_MS)
    assert not cluster.moving()


def test_an_operators_reassignment_pauses_balancing_and_is_never_cancelled():
    cluster = with_moves_to_4()
    taken, *_ = cluster.moving()
    cluster.reassign(taken, (4, 1, 2))
    assert cluster.plan(REPLACE_MS) is None
    cluster.configure(ENABLE, "false")
    cluster.step()
    assert cluster.partition("t", taken).adding_replicas == (4,)


@pytest.mark.parametrize(
    "meanwhile",
    [
        lambda cluster: cluster.alter("t", (1, 2)),
        lambda cluster: cluster.reassign(0, (3, 2, 4)),
        lambda cluster: cluster.fence(4),
        lambda cluster: cluster.configure(DRAINED_BROKERS, "4"),
        lambda cluster: cluster.configure(ENABLE, "false"),
    ],
)
def test_a_move_that_was_planned_before_a_change_is_skipped(meanwhile):
    cluster = Cluster((1, 2, 3), (1, 2, 3))
    cluster.start(4)
    command = cluster.plan(SETTLE_MS)
    assert command.moves[0].partition == 0
    meanwhile(cluster)
    cluster.do(command)
    assert 0 not in cluster.moving()


def test_the_limit_holds_for_a_command_that_arrives_late():
    cluster = Cluster()
    cluster.start(4)
    command = cluster.plan(SETTLE_MS)
    cluster.do(replace(command, moves=command.moves[:2], moves_max=2))
    cluster.do(replace(command, moves=command.moves[2:], moves_max=2))
    assert len(cluster.moving()) == 2


def test_an_in_sync_replica_is_kept_while_another_is_down_and_the_one_that_is_gone_is_replaced():
    cluster = with_moves_to_4((1, 2), (1, 2))
    (number,) = cluster.moving()
    (leaving,) = cluster.partition("t", number).removing_replicas
    cluster.fence(3 - leaving)
    cluster.catch_up()
    assert set(cluster.partition("t", number).isr) == {leaving, 4}
    cluster.step(REPLACE_MS)
    assert set(cluster.partition("t", number).replicas) == {leaving, 4}


def test_the_copy_of_a_partition_without_a_leader_is_kept():
    cluster = with_moves_to_4((1, 2), (1, 2))
    cluster.fence(1)
    cluster.fence(2)
    cluster.configure(ENABLE, "false")
    assert cluster.plan(REPLACE_MS) is None


def test_moves_that_cannot_be_cancelled_and_wait_for_their_target_hold_up_no_replacement():
    cluster = with_moves_to_4(*[(1, 2)] * 12, min_insync_replicas="2")
    cluster.configure("blumfeld.balance.moves.max", "1")
    cluster.start(5)
    cluster.fence(2)
    for number in cluster.moving():
        cluster.alter("t", (1, 4), number)
    cluster.fence(4)
    waiting = cluster.moving()
    assert waiting
    assert all(cluster.partitions[number].elr == (4,) for number in waiting)
    cluster.finish(REPLACE_MS)
    assert [number for number, state in enumerate(cluster.partitions) if len(state.isr) < 2] == waiting
    for number in waiting:
        cluster.reassign(number, None)
    assert cluster.finish(0).keys() <= {1, 3, 5}


def test_a_replacement_comes_before_moves_that_only_balance():
    cluster = Cluster(*[(1, 2)] * 12)
    cluster.create("u", (1, 3))
    cluster.fence(3)
    cluster.start(4)
    cluster.step(SETTLE_MS)
    assert len(cluster.moving()) == 5
    cluster.step(REPLACE_MS)
    cluster.step()
    assert cluster.partition("u").removing_replicas == (3,)


@pytest.mark.parametrize(("replicas", "needed"), [((1,), "1"), ((1, 2), "3")])
def test_partitions_that_a_move_would_endanger_or_block_stay(replicas, needed):
    cluster = Cluster(*[replicas] * 6, min_insync_replicas=needed)
    cluster.start(4)
    assert 4 not in cluster.finish(SETTLE_MS)


def test_a_broker_in_a_new_rack_gets_a_replica_of_each_partition_that_lacks_a_rack():
    cluster = Cluster(racks={1: "a", 2: "a", 3: "b"})
    cluster.start(4, racks={4: "c"})
    assert cluster.finish(SETTLE_MS) == {1: 6, 2: 6, 3: 12, 4: 12}


def test_nothing_moves_while_an_earlier_release_is_registered():
    cluster = Cluster(rules=4)
    cluster.start(4)
    command = cluster.plan(SETTLE_MS)
    cluster.do(registration(5, level=V0_3.level - 1))
    assert cluster.run(command).error_code is ErrorCode.UNSUPPORTED_VERSION


def test_bad_settings_are_refused_with_the_cure():
    cluster = Cluster()
    assert "such as 4,5" in cluster.configure(DRAINED_BROKERS, "four").error_message
    assert "set it cluster-wide" in cluster.configure(ENABLE, "true", broker="1").error_message
