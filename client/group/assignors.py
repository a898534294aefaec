"""The partition assignors of the classic group protocol, and a table of them by name.

An assignor maps subscriptions and partition counts to an assignment in which each partition of a subscribed topic goes
to exactly one of its subscribers. The result does not depend on the order of the members. No I/O.

Source: KIP-429; the assignors of Kafka's consumer, whose results `range` and `roundrobin` reproduce. Rack-aware
assignment (KIP-881) is not implemented.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from client.group.protocol import (
    MemberSubscription,
    encode_cooperative_user_data,
    encode_sticky_user_data,
    partitions_of,
)
from client.group.sticky import assign_sticky, withhold_moving_partitions
from cluster.ids import TopicPartition

#: Member id -> sorted partitions. Every member has an entry.
Assignment = dict[str, list[TopicPartition]]
Assign = Callable[[Sequence[MemberSubscription], Mapping[str, int]], Assignment]


@dataclass(frozen=True, slots=True)
class Assignor:
    """An assignment strategy that members can propose."""

    name: str
    assign: Assign
    #: Whether members keep their partitions during a rebalance.
    is_cooperative: bool = False
    #: Builds the subscription's user data from the member's last assignment and its generation.
    user_data: Callable[[frozenset[TopicPartition], int], bytes | None] = lambda assigned, generation: None


def assign_range(members: Sequence[MemberSubscription], counts: Mapping[str, int]) -> Assignment:
    """Give each member a contiguous range of each topic. Topics with equal partition counts are co-partitioned."""
    assignment: Assignment = {member.member_id: [] for member in members}
    ordered = sorted(members, key=lambda member: member.order)
    for topic in sorted({topic for member in members for topic in member.topics}):
        subscribers = [member.member_id for member in ordered if topic in member.topics]
        per_member, remainder = divmod(counts.get(topic, 0), len(subscribers))
        start = 0
        for number, member_id in enumerate(subscribers):
            end = start + per_member + (number < remainder)
            assignment[member_id] += [TopicPartition(topic, partition) for partition in range(start, end)]
            start = end
    return assignment


def assign_round_robin(members: Sequence[MemberSubscription], counts: Mapping[str, int]) -> Assignment:
    """Assign all partitions to the members in turn, skipping members that do not subscribe to the topic."""
    assignment: Assignment = {member.member_id: [] for member in members}
    ordered = sorted(members, key=lambda member: member.order)
    turn = 0
    for partition in partitions_of(counts, {topic for member in members for topic in member.topics}):
        while partition.topic not in ordered[turn % len(ordered)].topics:
            turn += 1
        assignment[ordered[turn % len(ordered)].member_id].append(partition)
        turn += 1
    return assignment


def assign_cooperative_sticky(members: Sequence[MemberSubscription], counts: Mapping[str, int]) -> Assignment:
    """Assign like `assign_sticky`, but leave a moving partition unassigned until its owner has revoked it."""
    return withhold_moving_partitions(assign_sticky(members, counts), members, counts)


ASSIGNORS: Final[Mapping[str, Assignor]] = {
    assignor.name: assignor
    for assignor in (
        Assignor("range", assign_range),
        Assignor("roundrobin", assign_round_robin),
        Assignor("sticky", assign_sticky, user_data=encode_sticky_user_data),
        Assignor(
            "cooperative-sticky",
            assign_cooperative_sticky,
            is_cooperative=True,
            user_data=lambda assigned, generation: encode_cooperative_user_data(generation),
        ),
    )
}
