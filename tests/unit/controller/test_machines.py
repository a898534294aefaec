"""No two replicas share a machine while there are enough machines, whatever places or moves them."""

from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.internal_topics import missing_replicas
from cluster.ids import TopicPartition
from cluster.metadata.commands import CreateTopics, NewTopic
from cluster.metadata.replica_plans import (
    Placement,
    plan_balance,
    plan_drain,
    plan_fill,
    plan_replacement,
    plan_replication,
)
from controller.placement import Candidate, place
from tests.unit.controller.world import World, registration


@st.composite
def clusters(draw):
    """Draw the machine and the rack of each broker, and a replication factor that leaves a broker free."""
    hosts = draw(st.lists(st.integers(0, 4), min_size=2, max_size=12))
    racks = draw(st.lists(st.sampled_from([None, "a", "b"]), min_size=5, max_size=5))
    factor = draw(st.integers(1, min(4, len(hosts) - 1)))
    return dict(enumerate(map(str, hosts))), dict(enumerate(racks[host] for host in hosts)), factor


def assert_spread(replica_lists, machines, racks, without=None):
    for replicas in replica_lists:
        assert len(set(replicas)) == len(replicas)
        for places in (machines, racks):
            available = {place for broker, place in places.items() if broker != without}
            assert len({places[broker] for broker in replicas}) == min(len(replicas), len(available))


def placed(lists):
    return [Placement(partition=TopicPartition("t", n), replicas=each, isr=each) for n, each in enumerate(lists)]


def after(lists, moves):
    changed = {move.placement.partition.partition: move.replicas for move in moves}
    return [changed.get(number, replicas) for number, replicas in enumerate(lists)]


@given(clusters(), st.sets(st.integers(1, 11)), st.binary(max_size=4))
def test_placement_and_later_moves_use_the_most_machines_and_racks(cluster, fenced, seed):
    machines, racks, factor = cluster
    lists = place(
        [Candidate(each, racks[each], each not in fenced, machines[each]) for each in racks], 12, factor, seed
    )
    assert_spread(lists, machines, racks)
    assert fenced.isdisjoint(replicas[0] for replicas in lists)
    placements = placed(lists)
    for count in (max(1, factor - 1), factor + 1):
        assert_spread(after(lists, plan_replication(placements, racks, "t", count, (), machines)), machines, racks)
    movable = {each.partition for each in placements if 0 in each.replicas}
    for moves in (
        plan_drain(placements, racks, 0, (), machines),
        plan_replacement(placements, racks, racks.keys() - {0}, {0}, movable, 12, machines),
    ):
        assert_spread(after(lists, moves), machines, racks, without=0)
    drained = after(lists, moves)
    filling = plan_fill(placed(drained), racks, {0}, {each.partition for each in placements}, 12, machines)
    assert_spread(after(drained, filling), machines, racks)


@given(clusters(), st.randoms())
def test_balancing_cures_any_placement(cluster, random):
    machines, racks, factor = cluster
    lists = [tuple(random.sample(sorted(racks), factor)) for _ in range(12)]
    assert_spread(after(lists, plan_balance(placed(lists), racks, machines)), machines, racks)


def nine_brokers(**stamp):
    world = World(**stamp)
    for broker in range(9):
        world.do(replace(registration(broker), machine_name=f"host-{broker // 3}"))
        world.unfence(broker)
    return world


@pytest.mark.parametrize("rules", [7, 8])
def test_only_commands_of_the_new_rules_are_placed_by_machine(rules):
    world = nine_brokers()
    world.rules = rules
    world.do(CreateTopics(topics=(NewTopic(name="t", partitions=90),)))
    lists = [each.replicas for each in world.image.topic("t").partitions]
    assert all(len({broker // 3 for broker in replicas}) == 3 for replicas in lists) == (rules == 8)
    assert set(Counter(replicas[0] for replicas in lists).values()) == {10}
    assert set(Counter(broker for replicas in lists for broker in replicas).values()) <= {29, 30, 31}


def test_an_internal_topic_grows_onto_other_machines():
    world = nine_brokers()
    world.create("t", (0,))
    assert missing_replicas(world.image, "t", 3)[0].replicas == (0, 3, 6)
