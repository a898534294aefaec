"""The order in which the candidates of a comparison run. A fixed order would favour one of them."""

from collections.abc import Iterable
from typing import TypeVar

T = TypeVar("T")


def in_turn(candidates: Iterable[T], round_number: int) -> list[T]:
    """Return the order for a round, counted from 0. In as many rounds as candidates, each has each place once."""
    order = list(candidates)
    first = round_number % len(order)
    return order[first:] + order[:first]
