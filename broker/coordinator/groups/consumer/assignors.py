"""The server-side assignors of consumer groups: `uniform` and `range`.

Both are pure, deterministic functions of the subscriptions, the previous target assignment and the partition counts.
They ignore racks. They give every partition of a subscribed topic to exactly one member, and move nothing if nothing
changed. Source: KIP-848 (server-side assignors).
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from heapq import heapify, heappop, heappush, heapreplace
from itertools import chain, groupby
from typing import Final, NamedTuple

from broker.coordinator.groups.consumer.assignments import Assignment
from cluster.ids import Uuid

Partition = tuple[Uuid, int]


class MemberSpec(NamedTuple):
    """One member's subscription and current target."""

    #: The subscribed topics. Topics that do not exist are ignored.
    topics: frozenset[Uuid]
    #: Its current target assignment. The targets of two members never overlap.
    current: Assignment
    #: Keeps static members in the same order across restarts.
    instance_id: str | None = None


#: Maps (members by id, partition counts by topic) to each member's target assignment.
Assignor = Callable[[Mapping[str, MemberSpec], Mapping[Uuid, int]], dict[str, Assignment]]


def assign_uniform(
    members_by_id: Mapping[str, MemberSpec], partition_counts: Mapping[Uuid, int]
) -> dict[str, Assignment]:
    """Assign partitions as evenly as possible, and with as few moves as that allows.

    Members with the same subscription get partition counts that differ by at most one. Otherwise, no partition can move
    to a subscriber that has at least two fewer than its owner. Unowned partitions are assigned round-robin, so that
    each topic is spread out.
    """
    if not members_by_id:
        return {}
    if len({spec.topics for spec in members_by_id.values()}) == 1:
        return _assign_homogeneous(members_by_id, partition_counts)
    return _balance(members_by_id, partition_counts)


def assign_range(
    members_by_id: Mapping[str, MemberSpec], partition_counts: Mapping[Uuid, int]
) -> dict[str, Assignment]:
    """Give each subscriber a range of consecutive partitions of every topic. The first subscribers get one more.

    Topics with the same subscribers are split in the same member order, so topics with equal partition counts are
    co-partitioned. Members with an assignment keep their order, and new members come last.
    """
    subscribers = _subscribers(members_by_id, partition_counts)
    topics_by_subscribers: dict[tuple[str, ...], list[Uuid]] = {}
    for topic_id in sorted(subscribers):
        topics_by_subscribers.setdefault(subscribers[topic_id], []).append(topic_id)
    result: dict[str, dict[Uuid, tuple[int, ...]]] = {member_id: {} for member_id in members_by_id}
    for members, topic_ids in topics_by_subscribers.items():
        order = _range_order(members, frozenset(topic_ids), members_by_id, partition_counts)
        for topic_id in topic_ids:
            base_count, extra = divmod(partition_counts[topic_id], len(order))
            start = 0
            for rank, member_id in enumerate(order[: partition_counts[topic_id]]):
                end = start + base_count + (rank < extra)
                result[member_id][topic_id] = tuple(range(start, end))
                start = end
    return {member_id: result[member_id] for member_id in members_by_id}


#: The assignors by the names that members and `group.consumer.assignors` use.
ASSIGNORS: Final[Mapping[str, Assignor]] = {"uniform": assign_uniform, "range": assign_range}


def _subscribers(
    members_by_id: Mapping[str, MemberSpec], partition_counts: Mapping[Uuid, int]
) -> dict[Uuid, tuple[str, ...]]:
    """Return the sorted subscribers of each existing topic. The work grows with the subscriptions, not the members."""
    members: dict[frozenset[Uuid], list[str]] = {}
    for member_id, spec in members_by_id.items():
        members.setdefault(spec.topics, []).append(member_id)
    subscriptions: dict[Uuid, list[frozenset[Uuid]]] = {}
    for topics in members:
        for topic_id in topics & partition_counts.keys():
            subscriptions.setdefault(topic_id, []).append(topics)

    @cache
    def members_of(*some: frozenset[Uuid]) -> tuple[str, ...]:
        return tuple(sorted(chain.from_iterable(members[topics] for topics in some)))

    return {topic_id: members_of(*some) for topic_id, some in subscriptions.items()}


def _range_order(
    members: Iterable[str],
    topic_ids: frozenset[Uuid],
    members_by_id: Mapping[str, MemberSpec],
    partition_counts: Mapping[Uuid, int],
) -> list[str]:
    """Sort members by where their ranges start, relative to topic size. Integer arithmetic keeps ties exact."""
    scale = 1 << 32

    def position(member_id: str) -> tuple[int, str, str]:
        spec = members_by_id[member_id]
        starts = [
            spec.current[topic_id][0] * scale // partition_counts[topic_id]
            for topic_id in spec.current
            if topic_id in topic_ids and partition_counts[topic_id]
        ]
        return min(starts, default=scale << 32), spec.instance_id or member_id, member_id

    return sorted(members, key=position)


def _assign_homogeneous(
    members_by_id: Mapping[str, MemberSpec], partition_counts: Mapping[Uuid, int]
) -> dict[str, Assignment]:
    """Assign partitions when all members have the same subscription."""
    topics = sorted(next(iter(members_by_id.values())).topics & partition_counts.keys())
    base_count, extra = divmod(sum(partition_counts[topic_id] for topic_id in topics), len(members_by_id))
    kept = {member_id: _retained(members_by_id[member_id], partition_counts) for member_id in members_by_id}
    # The members that already have the most keep the extra partitions, which minimizes moves.
    by_count = sorted(members_by_id, key=lambda member_id: (-len(kept[member_id]), member_id))
    quota = {member_id: base_count + (rank < extra) for rank, member_id in enumerate(by_count)}
    held: set[Partition] = set()
    for member_id, partitions in kept.items():
        if len(partitions) > quota[member_id]:
            kept[member_id] = partitions = _interleave_topics(partitions)[: quota[member_id]]
        held.update(partitions)
    below_quota = deque(member_id for member_id in sorted(members_by_id) if len(kept[member_id]) < quota[member_id])
    for topic_id in topics:
        for partition in range(partition_counts[topic_id]):
            if (topic_id, partition) in held:
                continue
            member_id = below_quota.popleft()
            kept[member_id].append((topic_id, partition))
            if len(kept[member_id]) < quota[member_id]:
                below_quota.append(member_id)
    return {member_id: _grouped(kept[member_id]) for member_id in members_by_id}


def _balance(members_by_id: Mapping[str, MemberSpec], partition_counts: Mapping[Uuid, int]) -> dict[str, Assignment]:
    """Assign for mixed subscriptions: keep current partitions, give the rest to the least loaded, then even out."""
    subscribers = _subscribers(members_by_id, partition_counts)
    holdings: dict[str, dict[Uuid, list[int]]] = {member_id: {} for member_id in members_by_id}
    loads = dict.fromkeys(members_by_id, 0)
    held: set[Partition] = set()
    for member_id, spec in members_by_id.items():
        for topic_id, partition in _retained(spec, partition_counts):
            holdings[member_id].setdefault(topic_id, []).append(partition)
            held.add((topic_id, partition))
            loads[member_id] += 1
    # Assign topics with few subscribers first. Topics with many can then fill the gaps.
    topics = sorted(subscribers, key=lambda topic_id: (len(subscribers[topic_id]), topic_id))
    runs = [(members, list(run)) for members, run in groupby(topics, key=subscribers.__getitem__)]
    for members, run in runs:
        lightest = [(loads[member_id], member_id) for member_id in members]
        heapify(lightest)
        for topic_id in run:
            for partition in range(partition_counts[topic_id]):
                if (topic_id, partition) not in held:
                    load, member_id = lightest[0]
                    holdings[member_id].setdefault(topic_id, []).append(partition)
                    loads[member_id] = load + 1
                    heapreplace(lightest, (load + 1, member_id))
    # Every move lowers the sum of the squared loads, so this terminates before the bound.
    for _ in range(sum(partition_counts.values()) + 1):
        moves = [_balance_topics(run, members, holdings, loads) for members, run in runs]
        if not any(moves):
            break
    return {
        member_id: {topic_id: tuple(sorted(found)) for topic_id, found in sorted(topics_held.items()) if found}
        for member_id, topics_held in holdings.items()
    }


def _balance_topics(
    topics: list[Uuid], subscribers: Sequence[str], holdings: dict[str, dict[Uuid, list[int]]], loads: dict[str, int]
) -> bool:
    """Balance topics with the same subscribers until their loads are even. Return whether any partition moved."""
    moved, has_changed = False, True
    for topic_id in topics:
        if has_changed and max(map(loads.__getitem__, subscribers)) - min(map(loads.__getitem__, subscribers)) < 2:
            break
        has_changed = _balance_topic(topic_id, subscribers, holdings, loads)
        moved |= has_changed
    return moved


def _balance_topic(
    topic_id: Uuid, subscribers: Sequence[str], holdings: dict[str, dict[Uuid, list[int]]], loads: dict[str, int]
) -> bool:
    """Move partitions of one topic from more to less loaded subscribers while that helps. Return whether any moved."""
    lightest = [(loads[member_id], member_id) for member_id in subscribers]
    heaviest = [(-loads[member_id], member_id) for member_id in subscribers if holdings[member_id].get(topic_id)]
    heapify(lightest)
    heapify(heaviest)
    moved = False
    while heaviest:
        load, source = heaviest[0]
        if -load != loads[source] or not holdings[source].get(topic_id):
            heappop(heaviest)
            if holdings[source].get(topic_id):
                heappush(heaviest, (-loads[source], source))
            continue
        least, destination = lightest[0]
        if least != loads[destination]:
            heapreplace(lightest, (loads[destination], destination))
            continue
        if loads[source] - least < 2:
            break
        holdings[destination].setdefault(topic_id, []).append(holdings[source][topic_id].pop())
        loads[source] -= 1
        loads[destination] += 1
        # The source's entry in `lightest` is now too high, and is corrected when it reaches the top. A source never has
        # a lower load than a destination, so it is not skipped meanwhile.
        heapreplace(lightest, (loads[destination], destination))
        moved = True
    return moved


def _retained(spec: MemberSpec, partition_counts: Mapping[Uuid, int]) -> list[Partition]:
    """Return the member's current partitions that still exist and that it still subscribes to."""
    return [
        (topic_id, partition)
        for topic_id in sorted(spec.current)
        if topic_id in spec.topics
        for partition in spec.current[topic_id]
        if partition < partition_counts.get(topic_id, 0)
    ]


def _interleave_topics(partitions: list[Partition]) -> list[Partition]:
    """Reorder partitions so that every prefix takes evenly from all topics."""
    seen: dict[Uuid, int] = {}
    ranked = []
    for topic_id, partition in partitions:
        rank = seen[topic_id] = seen.get(topic_id, -1) + 1
        ranked.append((rank, topic_id, partition))
    return [(topic_id, partition) for _, topic_id, partition in sorted(ranked)]


def _grouped(partitions: list[Partition]) -> Assignment:
    found: dict[Uuid, list[int]] = {}
    for topic_id, partition in sorted(partitions):
        found.setdefault(topic_id, []).append(partition)
    return {topic_id: tuple(numbers) for topic_id, numbers in found.items()}
