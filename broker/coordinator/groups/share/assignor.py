"""Assigns partitions to the members of a share group. No I/O.

Differs from Kafka: every member gets every partition of its topics, so that no job waits while a worker is idle, and
none waits for a dead worker's session to expire.

That would cost too much in a group with more than `PAIRS_MAX` pairs of member and partition. There, as in Kafka, each
topic is divided: if it has more partitions than subscribers, every partition gets one member, and otherwise every
member gets one partition. Members keep what they had if balance allows.
"""

from collections.abc import Collection, Mapping, Sequence
from heapq import heapify, heapreplace
from typing import Final, TypeVar

from cluster.ids import Uuid

#: The name that Kafka reports for its assignor.
ASSIGNOR_NAME: Final = "simple"

PAIRS_MAX: Final = 20_000

#: The sorted partitions of each topic.
ShareAssignment = dict[Uuid, list[int]]

ItemT = TypeVar("ItemT", str, int)
OwnerT = TypeVar("OwnerT", str, int)


def assign(
    subscribers: Mapping[Uuid, Sequence[str]],
    partitions: Mapping[Uuid, Collection[int]],
    previous: Mapping[str, ShareAssignment],
) -> dict[str, ShareAssignment]:
    """Return the assignment of each member that gets any of `partitions`."""
    assignments: dict[str, ShareAssignment] = {}
    topic_ids = sorted(subscribers.keys() & partitions.keys())
    if sum(len(subscribers[each]) * len(partitions[each]) for each in topic_ids) <= PAIRS_MAX:
        for topic_id in topic_ids:
            for member in subscribers[topic_id]:
                assignments.setdefault(member, {})[topic_id] = sorted(partitions[topic_id])
        return assignments
    for topic_id in topic_ids:
        members, numbers = subscribers[topic_id], sorted(partitions[topic_id])
        before = [(member, number) for member in members for number in previous.get(member, {}).get(topic_id, ())]
        if len(members) >= len(numbers):
            pairs = list(_spread(members, numbers, dict(before)).items())
        else:
            owners = _spread(numbers, members, {number: member for member, number in before})
            pairs = [(owners[number], number) for number in numbers]
        for member, number in pairs:
            assignments.setdefault(member, {}).setdefault(topic_id, []).append(number)
    return assignments


def _spread(items: Sequence[ItemT], owners: Sequence[OwnerT], previous: Mapping[ItemT, OwnerT]) -> dict[ItemT, OwnerT]:
    """Give every item an owner, so that the loads of owners differ by at most one."""
    quota, extras = divmod(len(items), len(owners))
    load = dict.fromkeys(owners, 0)
    placed: dict[ItemT, OwnerT] = {}
    for item in items:
        owner = previous.get(item)
        if owner is not None and owner in load and load[owner] < quota + (extras > 0):
            extras -= load[owner] == quota
            load[owner] += 1
            placed[item] = owner
    least_loaded = [(count, owner) for owner, count in load.items()]
    heapify(least_loaded)
    for item in items:
        if item not in placed:
            count, placed[item] = least_loaded[0]
            heapreplace(least_loaded, (count + 1, placed[item]))
    return placed
