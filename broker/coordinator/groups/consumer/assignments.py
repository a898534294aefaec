"""Sets of partitions by topic id, as consumer groups store them, and set operations on them."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Protocol

from cluster.ids import Uuid

#: Sorted, distinct partition numbers for each topic. No topic has an empty tuple. It is never modified.
Assignment = Mapping[Uuid, tuple[int, ...]]

NO_PARTITIONS: Final[Assignment] = {}


class TopicPartitions(Protocol):
    """One topic's partitions in a request or a record."""

    topic_id: Uuid
    partitions: Sequence[int]


def assignment_of(rows: Iterable[TopicPartitions] | None) -> Assignment:
    """Build an assignment from the rows of a message, in any order. Null gives an empty one."""
    found: dict[Uuid, set[int]] = {}
    for row in rows or ():
        if row.partitions:
            found.setdefault(row.topic_id, set()).update(row.partitions)
    return {topic_id: tuple(sorted(partitions)) for topic_id, partitions in found.items()}


def without(one: Assignment, other: Assignment) -> Assignment:
    """Return the partitions that are in `one` and not in `other`."""
    rest = {}
    for topic_id, partitions in one.items():
        taken = other.get(topic_id)
        if taken is None:
            rest[topic_id] = partitions
        elif taken != partitions:
            excluded = set(taken)
            kept = tuple(partition for partition in partitions if partition not in excluded)
            if kept:
                rest[topic_id] = kept
    return rest


def intersection(one: Assignment, other: Assignment) -> Assignment:
    """Return the intersection."""
    both = {}
    for topic_id, partitions in one.items():
        theirs = other.get(topic_id)
        if theirs == partitions:
            both[topic_id] = partitions
        elif theirs is not None:
            kept = tuple(sorted(set(partitions).intersection(theirs)))
            if kept:
                both[topic_id] = kept
    return both


def union(one: Assignment, other: Assignment) -> Assignment:
    """Return the union."""
    if not other:
        return one
    either = dict(one)
    for topic_id, partitions in other.items():
        held = either.get(topic_id)
        either[topic_id] = partitions if held is None else tuple(sorted({*held, *partitions}))
    return either


def overlap(one: Assignment, other: Assignment) -> bool:
    """Whether a partition is in both."""
    return any(not set(other[topic_id]).isdisjoint(one[topic_id]) for topic_id in one if topic_id in other)


def contains(whole: Assignment, part: Assignment) -> bool:
    return not without(part, whole)


def size(assignment: Assignment) -> int:
    return sum(map(len, assignment.values()))
