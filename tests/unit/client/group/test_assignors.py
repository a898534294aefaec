"""Tests that assignors respect subscriptions, assign each partition once and minimize movement."""

from collections.abc import Mapping, Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.group.assignors import ASSIGNORS, assign_range, assign_round_robin
from client.group.protocol import (
    MemberSubscription,
    StickyUserData,
    decode_assignment,
    decode_sticky_user_data,
    decode_subscription,
    encode_assignment,
    encode_sticky_user_data,
    encode_subscription,
    partitions_of,
)
from client.group.sticky import assign_sticky, owners_of, withhold_moving_partitions
from cluster.ids import TopicPartition
from cluster.wire.codec import encode_message

TOPICS = ("a", "b", "c", "d")
Counts = Mapping[str, int]
Members = list[MemberSubscription]


def member(
    name: str, topics: str, owned: Sequence[TopicPartition] = (), generation: int = -1, instance: str | None = None
) -> MemberSubscription:
    return MemberSubscription(
        member_id=name,
        topics=frozenset(topics),
        owned=frozenset(owned),
        generation=generation,
        group_instance_id=instance,
    )


def parts(topic: str, *numbers: int) -> list[TopicPartition]:
    return [TopicPartition(topic, number) for number in numbers]


@st.composite
def groups(draw: st.DrawFn, *, equal: bool = False) -> tuple[Members, Counts]:
    """Draw members that own arbitrary partitions, including nonexistent ones, from arbitrary generations."""
    counts = {topic: draw(st.integers(0, 9)) for topic in TOPICS[: draw(st.integers(1, 4))]}
    subscription = st.frozensets(st.sampled_from(TOPICS), max_size=4)
    shared = draw(subscription) if equal else None
    claims = st.frozensets(
        st.builds(TopicPartition, st.sampled_from(TOPICS), st.integers(0, 11)), max_size=draw(st.integers(0, 12))
    )
    members = [
        MemberSubscription(
            member_id=f"m{number}",
            topics=draw(subscription) if shared is None else shared,
            owned=draw(claims),
            generation=draw(st.integers(-1, 3)),
            group_instance_id=draw(st.none() | st.just(f"i{9 - number}")),
        )
        for number in range(draw(st.integers(1, 7)))
    ]
    return members, counts


def assert_valid(members: Members, counts: Counts, assignment: Mapping[str, Sequence[TopicPartition]]) -> None:
    wanted = {topic for each in members for topic in each.topics}
    given_out = [partition for partitions in assignment.values() for partition in partitions]
    assert sorted(given_out) == partitions_of(counts, wanted)
    assert assignment.keys() == {each.member_id for each in members}
    for each in members:
        assert {partition.topic for partition in assignment[each.member_id]} <= each.topics


def assert_even(members: Members, assignment: Mapping[str, Sequence[TopicPartition]]) -> None:
    """Assert that no member could take a partition from a member that has at least two more."""
    for taker in members:
        for giver in members:
            if len(assignment[giver.member_id]) - len(assignment[taker.member_id]) > 1:
                assert not any(partition.topic in taker.topics for partition in assignment[giver.member_id])


@pytest.mark.parametrize("name", ["range", "roundrobin", "sticky"])
@given(group=groups())
def test_every_partition_goes_to_one_member_that_subscribes_it(name: str, group: tuple[Members, Counts]) -> None:
    members, counts = group
    assert_valid(members, counts, ASSIGNORS[name].assign(members, counts))


@pytest.mark.parametrize("name", sorted(ASSIGNORS))
@given(group=groups())
def test_the_order_in_which_members_joined_does_not_matter(name: str, group: tuple[Members, Counts]) -> None:
    members, counts = group
    assign = ASSIGNORS[name].assign
    assert assign(members, counts) == assign(members[::-1], counts)


@given(group=groups(equal=True))
def test_sticky_counts_differ_by_at_most_one_with_equal_subscriptions(group: tuple[Members, Counts]) -> None:
    members, counts = group
    sizes = [len(partitions) for partitions in assign_sticky(members, counts).values()]
    assert max(sizes) - min(sizes) <= 1


@given(group=groups())
def test_sticky_is_as_balanced_as_the_subscriptions_allow(group: tuple[Members, Counts]) -> None:
    members, counts = group
    assert_even(members, assign_sticky(members, counts))


@given(group=groups())
def test_sticky_changes_nothing_when_nothing_changed(group: tuple[Members, Counts]) -> None:
    members, counts = group
    first = assign_sticky(members, counts)
    again = [
        member(each.member_id, "".join(each.topics), first[each.member_id], 9, each.group_instance_id)
        for each in members
    ]
    assert assign_sticky(again, counts) == first


@given(group=groups(equal=True), data=st.data())
def test_sticky_takes_nothing_from_remaining_members_when_one_leaves(
    group: tuple[Members, Counts], data: st.DataObject
) -> None:
    members, counts = group
    first = assign_sticky(members, counts)
    gone = data.draw(st.sampled_from(members)) if len(members) > 1 else None
    stay = [
        member(each.member_id, "".join(each.topics), first[each.member_id], 9) for each in members if each is not gone
    ]
    second = assign_sticky(stay, counts)
    for each in stay:
        assert each.owned <= set(second[each.member_id])


@given(group=groups(equal=True))
def test_sticky_moves_no_more_than_a_new_member_needs(group: tuple[Members, Counts]) -> None:
    members, counts = group
    first = assign_sticky(members, counts)
    topics = "".join(members[0].topics)
    then = [member(each.member_id, topics, first[each.member_id], 9) for each in members]
    second = assign_sticky([*then, member("new", topics)], counts)
    moved = sum(len(each.owned - set(second[each.member_id])) for each in then)
    assert moved == len(second["new"])


@given(group=groups())
def test_cooperative_assigns_no_partition_that_another_member_still_owns(group: tuple[Members, Counts]) -> None:
    members, counts = group
    assignment = ASSIGNORS["cooperative-sticky"].assign(members, counts)
    owners = owners_of(members, counts)
    for each in members:
        for partition in assignment[each.member_id]:
            claimed_by = {other.member_id for other in members if partition in other.owned}
            assert owners.get(partition) == each.member_id or claimed_by <= {each.member_id}


@given(group=groups())
def test_cooperative_becomes_balanced_after_the_owners_revoke(group: tuple[Members, Counts]) -> None:
    members, counts = group
    for generation in range(10, 13):
        assignment = ASSIGNORS["cooperative-sticky"].assign(members, counts)
        members = [
            member(each.member_id, "".join(each.topics), assignment[each.member_id], generation) for each in members
        ]
    assert_valid(members, counts, assignment)
    assert_even(members, assignment)


def test_range_assigns_contiguous_partitions_and_the_remainder_to_the_first_members() -> None:
    """As in Kafka's RangeAssignor, topics with equal partition counts are co-partitioned."""
    members = [member("m2", "ab"), member("m1", "ab"), member("m3", "b")]
    assert assign_range(members, {"a": 3, "b": 4}) == {
        "m1": parts("a", 0, 1) + parts("b", 0, 1),
        "m2": parts("a", 2) + parts("b", 2),
        "m3": parts("b", 3),
    }


def test_round_robin_skips_members_that_do_not_subscribe() -> None:
    """The case is the example from the documentation of Kafka's RoundRobinAssignor."""
    members = [member("c0", "a"), member("c1", "ab"), member("c2", "abc")]
    assert assign_round_robin(members, {"a": 1, "b": 2, "c": 3}) == {
        "c0": parts("a", 0),
        "c1": parts("b", 0),
        "c2": parts("b", 1) + parts("c", 0, 1, 2),
    }


def test_static_members_come_first_by_their_instance_id() -> None:
    """KIP-345: a restarted static member has a new member id and keeps its place."""
    members = [member("m9", "a", instance="i1"), member("m1", "a"), member("m5", "a", instance="i0")]
    assert assign_range(members, {"a": 3}) == {"m5": parts("a", 0), "m9": parts("a", 1), "m1": parts("a", 2)}


def test_the_later_generation_wins_an_ownership_conflict_and_a_tie_has_no_owner() -> None:
    """KIP-341: a zombie of an old generation does not win its partitions back."""
    members = [
        member("old", "a", parts("a", 0, 1), generation=3),
        member("new", "a", parts("a", 0, 2), generation=4),
        member("twin", "a", parts("a", 2), generation=4),
    ]
    assert owners_of(members, {"a": 3}) == {TopicPartition("a", 0): "new", TopicPartition("a", 1): "old"}


def test_a_partition_claimed_by_a_zombie_is_not_withheld_from_its_owner() -> None:
    members = [member("zombie", "a", parts("a", 0), 3), member("owner", "a", parts("a", 0), 4)]
    wanted = {"zombie": parts("a", 1), "owner": parts("a", 0)}
    assert withhold_moving_partitions(wanted, members, {"a": 2}) == wanted


@given(
    topics=st.frozensets(st.text(max_size=9), max_size=5),
    owned=st.frozensets(st.builds(TopicPartition, st.text(max_size=5), st.integers(0, 2**31 - 1)), max_size=9),
    generation=st.integers(-1, 2**31 - 1),
    rack=st.text(max_size=5),
)
def test_a_subscription_round_trips(
    topics: frozenset[str], owned: frozenset[TopicPartition], generation: int, rack: str
) -> None:
    reported = decode_subscription("m", "i", encode_subscription(topics, owned, generation, rack, None), "range")
    assert (reported.topics, reported.owned, reported.generation, reported.rack) == (
        topics,
        owned,
        generation,
        rack or None,
    )
    assert decode_assignment(encode_assignment(owned)) == owned


def test_the_sticky_assignor_reads_both_user_data_versions() -> None:
    """The format is that of Java's StickyAssignor: topics with partitions and, since KIP-341, a generation."""
    data = encode_sticky_user_data(parts("a", 1, 0), 7)
    expected = "0000000100016100000002000000000000000100000007"
    assert data == bytes.fromhex(expected)
    assert decode_sticky_user_data(data) == (frozenset(parts("a", 0, 1)), 7)
    assert decode_sticky_user_data(data[:-4]) == (frozenset(parts("a", 0, 1)), -1)
    assert decode_sticky_user_data(b"nonsense") == (frozenset(), -1)
    assert encode_message(StickyUserData(), 0) == bytes(4)
    reported = decode_subscription("m", None, encode_subscription({"a"}, (), -1, "", data), "sticky")
    assert (reported.owned, reported.generation) == (frozenset(parts("a", 0, 1)), 7)


def test_empty_bytes_decode_as_an_empty_assignment() -> None:
    assert decode_assignment(b"") == frozenset()


@pytest.mark.long
def test_a_thousand_members_are_assigned_evenly() -> None:
    members = [member(f"m{number:04}", "ab" if number % 2 else "a") for number in range(1000)]
    counts = {"a": 3000, "b": 2000}
    assignment = assign_sticky(members, counts)
    assert_valid(members, counts, assignment)
    assert max(map(len, assignment.values())) == min(map(len, assignment.values())) == 5
