"""Properties of the plans for balancing, draining and changing the number of replicas."""

import cProfile
from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.ids import TopicPartition
from cluster.metadata.replica_plans import (
    Placement,
    PlanError,
    plan_balance,
    plan_drain,
    plan_fill,
    plan_replacement,
    plan_replication,
)

GIB = 2**30
FIVE = dict.fromkeys(range(1, 6))


def placed(*replica_lists, topic="t", sizes=None):
    return [
        Placement(
            partition=TopicPartition(topic, n),
            replicas=tuple(each),
            isr=tuple(each),
            size_bytes=sizes[n] if sizes else 0,
        )
        for n, each in enumerate(replica_lists)
    ]


def after(placements, moves):
    targets = {move.placement.partition: move.replicas for move in moves}
    return [replace(each, replicas=targets.get(each.partition, each.replicas)) for each in placements]


def spread(placements, brokers=FIVE):
    counts = Counter(broker for each in placements for broker in each.replicas)
    return max(counts[each] for each in brokers) - min(counts[each] for each in brokers)


@st.composite
def clusters(draw):
    replicas = st.lists(st.integers(1, 5), min_size=1, max_size=3, unique=True)
    placements = []
    for topic in "abc"[: draw(st.integers(1, 3))]:
        lists = draw(st.lists(replicas, min_size=1, max_size=8))
        placements += placed(*lists, topic=topic, sizes=[draw(st.sampled_from([0, GIB, 5 * GIB])) for _ in lists])
    return placements


RACKS = st.lists(st.sampled_from("xyz"), min_size=5, max_size=5).map(lambda racks: dict(enumerate(racks, 1)))


@given(clusters())
def test_without_racks_every_topic_and_the_totals_become_even(placements):
    result = after(placements, plan_balance(placements, FIVE))
    assert [len(set(each.replicas)) for each in result] == [len(each.replicas) for each in placements]
    assert spread(result) <= 1
    assert all(spread([each for each in result if each.partition.topic == topic]) <= 1 for topic in "abc")


@given(clusters(), RACKS)
def test_every_partition_ends_in_as_many_racks_as_possible_and_a_second_plan_is_empty(placements, racks):
    result = after(placements, plan_balance(placements, racks))
    for each in result:
        assert len({racks[broker] for broker in each.replicas}) == min(len(each.replicas), len(set(racks.values())))
    assert plan_balance(result, racks) == []


def test_growing_from_three_to_five_brokers_copies_replicas_only_to_the_new_brokers():
    placements = placed(*[(1, 2, 3)] * 1000)
    moves = plan_balance(placements, FIVE)
    assert sum(len(move.added) for move in moves) == 1200
    assert set(Counter(each.replicas[0] for each in after(placements, moves)).values()) == {200}


def test_large_partitions_on_one_broker_are_swapped_with_small_ones():
    placements = placed([1], [1], [2], [2], sizes=[GIB, GIB, 0, 0])
    result = after(placements, plan_balance(placements, {1: None, 2: None}))
    assert {result[0].replicas, result[1].replicas} == {result[2].replicas, result[3].replicas} == {(1,), (2,)}


@given(clusters(), RACKS)
def test_a_drain_copies_exactly_the_replicas_of_the_leaving_broker(placements, racks):
    moves = plan_drain(placements, racks, 1)
    assert [move.placement for move in moves] == [each for each in placements if 1 in each.replicas]
    for move in moves:
        assert (len(move.added), len(set(move.replicas) - {1})) == (1, len(move.placement.replicas))


def test_a_drain_without_a_spare_broker_is_refused_with_the_cure():
    with pytest.raises(PlanError, match="topic alter t --replicas 2"):
        plan_drain(placed((1, 2, 3)), dict.fromkeys((1, 2, 3)), 1)


def test_the_only_broker_is_not_advised_to_use_no_replicas():
    with pytest.raises(PlanError, match=r"-> add a broker$"):
        plan_drain(placed((1,)), {1: None}, 1)


def test_new_replicas_go_to_new_racks_and_out_of_sync_replicas_are_dropped_first():
    racks = {1: "x", 2: "x", 3: "y"}
    assert plan_replication(placed([1]), racks, "t", 2)[0].replicas == (1, 3)
    [placement] = placed([1, 2, 3])
    assert plan_replication([placement], racks, "t", 2)[0].replicas == (1, 3)
    assert plan_replication([replace(placement, isr=(2,))], racks, "t", 1)[0].replicas == (2,)


@given(clusters(), RACKS, st.integers(1, 4))
def test_filling_ends_and_each_step_only_gives_replicas_to_the_receiver_and_keeps_the_racks(placements, racks, limit):
    racks = racks | {6: "x"}
    everything = {each.partition for each in placements}
    for _ in range(len(placements) + 1):
        moves = plan_fill(placements, racks, {6}, everything, limit)
        assert len(moves) <= limit
        for move in moves:
            assert (move.added, len(move.removed)) == ([6], 1)
            assert len({racks[each] for each in move.replicas}) >= len(
                {racks[each] for each in move.placement.replicas}
            )
        placements = after(placements, moves)
    assert not moves


def test_replacement_starts_with_the_fewest_in_sync_replicas_and_skips_what_has_no_receiver():
    first, second, third = placed((1, 2, 5), (1, 2, 5), (1, 3, 5))
    placements = [replace(first, isr=(1, 2)), replace(second, isr=(1,)), replace(third, isr=())]
    (move,) = plan_replacement(placements, FIVE, {3}, {5}, {each.partition for each in placements}, 1)
    assert (move.placement.partition, move.replicas) == (second.partition, (1, 2, 3))


def small_topics_and_then_a_large_one():
    """Brokers 1 to 4 have 40 replicas each, so the share of broker 5 is 32."""
    pairs = [(1, 2), (3, 4)] * 20
    small = [each for number, pair in enumerate(pairs) for each in placed(pair, topic=f"a{number}")]
    return small + placed(*pairs, topic="z")


def test_filling_gives_no_more_than_the_share_when_small_topics_come_first():
    placements = small_topics_and_then_a_large_one()
    while moves := plan_fill(placements, FIVE, {5}, {each.partition for each in placements}, 5):
        placements = after(placements, moves)
    assert spread(placements) == 0


def test_balancing_copies_no_more_than_the_share_when_small_topics_come_first():
    assert sum(len(move.added) for move in plan_balance(small_topics_and_then_a_large_one(), FIVE)) == 32


def test_the_work_of_a_step_does_not_grow_with_the_square_of_the_brokers():
    def calls(brokers):
        placements = [each for n in range(200) for each in placed((n % brokers, brokers), topic=f"t{n}")]
        everything = {each.partition for each in placements}
        with cProfile.Profile() as profile:
            assert plan_fill(placements, dict.fromkeys(range(brokers + 2)), {brokers + 1}, everything, 5)
        return sum(entry.callcount for entry in profile.getstats())

    assert calls(100) < 10 * calls(10)
