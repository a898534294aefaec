"""Unavailable offsets, as the operator sees them."""

from collections.abc import Iterable
from typing import NamedTuple

from cluster.ids import TopicPartition


class DamagedRange(NamedTuple):
    """Offsets that this replica cannot serve. `next_offset` is exclusive."""

    partition: TopicPartition
    first_offset: int
    next_offset: int
    #: Whether all other replicas have responded that they have no intact copy either.
    is_lost: bool


def offsets_text(first_offset: int, next_offset: int) -> str:
    return f"offsets {first_offset} to {next_offset - 1}"


def joined(ranges: Iterable[DamagedRange]) -> list[DamagedRange]:
    """Return the ranges in order, with adjacent ones of the same kind as one."""
    result: list[DamagedRange] = []
    for each in sorted(ranges):
        last = result[-1] if result else None
        if (
            last
            and last.partition == each.partition
            and (last.next_offset, last.is_lost) == (each.first_offset, each.is_lost)
        ):
            result[-1] = last._replace(next_offset=each.next_offset)
        else:
            result.append(each)
    return result
