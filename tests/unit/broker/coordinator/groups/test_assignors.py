"""Assignors give every partition to one subscriber, evenly, and move as little as they can (KIP-848)."""

from collections.abc import Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.groups.consumer.assignments import Assignment, size
from broker.coordinator.groups.consumer.assignors import ASSIGNORS, Assignor, MemberSpec, assign_range, assign_uniform
from cluster.ids import Uuid
from tests.unit.broker.coordinator.groups.consumer_rig import holding, topic_id

NAMES = ("a", "b", "c", "d")

partition_counts = st.dictionaries(st.sampled_from(NAMES).map(topic_id), st.integers(0, 12), min_size=1)
subscriptions = st.frozensets(st.sampled_from(NAMES).map(topic_id), min_size=1)
members = st.sampled_from([f"m{number}" for number in range(7)])
different = st.dictionaries(members, subscriptions, max_size=7)
assignors = st.sampled_from(sorted(ASSIGNORS))


def alike(count: int, *topics: str) -> dict[str, MemberSpec]:
    return {f"m{number}": MemberSpec(frozenset(map(topic_id, topics)), {}) for number in range(count)}


def again(wishes: Mapping[str, MemberSpec], assigned: Mapping[str, Assignment]) -> dict[str, MemberSpec]:
    return {member_id: wish._replace(current=assigned.get(member_id, {})) for member_id, wish in wishes.items()}


def moved(before: Mapping[str, Assignment], after: Mapping[str, Assignment]) -> int:
    """Return the number of partitions that members lost."""
    return sum(
        len(set(numbers) - set(after.get(member_id, {}).get(topic, ())))
        for member_id, assignment in before.items()
        for topic, numbers in assignment.items()
    )


@given(assignors, different, partition_counts)
def test_every_partition_of_a_subscribed_topic_goes_to_exactly_one_subscriber(
    name: str, topics: Mapping[str, frozenset[Uuid]], counts: Mapping[Uuid, int]
) -> None:
    result = ASSIGNORS[name]({member_id: MemberSpec(wanted, {}) for member_id, wanted in topics.items()}, counts)
    assert result.keys() == topics.keys()
    given_out = [
        (topic, number)
        for member_id, assignment in result.items()
        for topic, numbers in assignment.items()
        for number in numbers
        if topic in topics[member_id]
    ]
    wanted = frozenset().union(*topics.values())
    assert sorted(given_out) == sorted((topic, n) for topic in wanted & counts.keys() for n in range(counts[topic]))
    assert sum(map(size, result.values())) == len(given_out)
    assert all(list(numbers) == sorted(numbers) for held in result.values() for numbers in held.values())


@given(assignors, different, partition_counts)
def test_an_unchanged_group_moves_nothing(
    name: str, topics: Mapping[str, frozenset[Uuid]], counts: Mapping[Uuid, int]
) -> None:
    wishes = {member_id: MemberSpec(wanted, {}) for member_id, wanted in topics.items()}
    first = ASSIGNORS[name](wishes, counts)
    assert ASSIGNORS[name](again(wishes, first), counts) == first


@given(different, different, partition_counts, partition_counts)
def test_uniform_is_balanced_regardless_of_the_previous_assignment(
    before: Mapping[str, frozenset[Uuid]],
    topics: Mapping[str, frozenset[Uuid]],
    old_counts: Mapping[Uuid, int],
    counts: Mapping[Uuid, int],
) -> None:
    """No partition could move to a subscriber that has at least two partitions fewer than its owner."""
    past = assign_uniform({member_id: MemberSpec(wanted, {}) for member_id, wanted in before.items()}, old_counts)
    wishes = {member_id: MemberSpec(wanted, past.get(member_id, {})) for member_id, wanted in topics.items()}
    result = assign_uniform(wishes, counts)
    loads = {member_id: size(held) for member_id, held in result.items()}
    for holder, held in result.items():
        for topic in held:
            assert all(loads[other] >= loads[holder] - 1 for other in topics if topic in topics[other])


@given(st.integers(1, 9), st.integers(0, 40), st.integers(1, 9))
def test_uniform_moves_only_the_partitions_that_new_members_need(count: int, partitions: int, newcomers: int) -> None:
    counts = {topic_id("a"): partitions}
    first = assign_uniform(alike(count, "a"), counts)
    more = assign_uniform(again(alike(count + newcomers, "a"), first), counts)
    assert moved(first, more) == sum(size(more[f"m{number}"]) for number in range(count, count + newcomers))


def test_uniform_spreads_the_partitions_of_each_topic() -> None:
    result = assign_uniform(alike(2, "a", "b"), {topic_id("a"): 4, topic_id("b"): 2})
    assert result == {"m0": holding(a=[0, 2], b=[0]), "m1": holding(a=[1, 3], b=[1])}


def test_an_overloaded_member_gives_up_partitions_of_every_topic() -> None:
    counts = {topic_id("a"): 4, topic_id("b"): 4}
    all_of_it = assign_uniform(alike(1, "a", "b"), counts)
    intersection = assign_uniform(again(alike(2, "a", "b"), all_of_it), counts)
    assert intersection["m0"] == holding(a=[0, 1], b=[0, 1])


def test_range_assigns_contiguous_ranges_and_copartitions_topics() -> None:
    result = assign_range(alike(2, "a", "b"), {topic_id("a"): 3, topic_id("b"): 3})
    assert result == {"m0": holding(a=[0, 1], b=[0, 1]), "m1": holding(a=[2], b=[2])}


def test_range_places_a_new_member_after_the_existing_members() -> None:
    counts = {topic_id("a"): 6}
    first = assign_range(alike(2, "a"), counts)
    wishes = {"a-newcomer": MemberSpec(frozenset({topic_id("a")}), {}), **again(alike(2, "a"), first)}
    assert assign_range(wishes, counts) == {
        "m0": holding(a=[0, 1]),
        "m1": holding(a=[2, 3]),
        "a-newcomer": holding(a=[4, 5]),
    }


def test_range_orders_static_members_by_their_instance_ids() -> None:
    topics = frozenset({topic_id("a")})
    wishes = {"x": MemberSpec(topics, {}, "second"), "y": MemberSpec(topics, {}, "first")}
    assert assign_range(wishes, {topic_id("a"): 2}) == {"y": holding(a=[0]), "x": holding(a=[1])}


@pytest.mark.parametrize("assignor", ASSIGNORS.values())
def test_partitions_that_no_longer_exist_are_not_assigned(assignor: Assignor) -> None:
    """A topic recreated under the same name has a new id and may have fewer partitions."""
    wishes = {"m0": MemberSpec(frozenset({topic_id("a"), topic_id("gone")}), holding(a=[0, 7], gone=[1]))}
    assert assignor(wishes, {topic_id("a"): 2}) == {"m0": holding(a=[0, 1])}


@pytest.mark.parametrize("assignor", ASSIGNORS.values())
def test_a_large_group_is_assigned_quickly(assignor: Assignor) -> None:
    """With about 1,000 members and 10,000 partitions, assignment sizes differ by at most one."""
    counts = {topic_id("a"): 10_000}
    first = assignor(alike(1000, "a"), counts)
    more = assignor(again(alike(1001, "a"), first), counts)
    assert {size(held) for held in more.values()} == {9, 10}
