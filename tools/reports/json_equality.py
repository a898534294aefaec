"""When two JSON values are equal, for all filters. Numbers are `int` or `Decimal`. No I/O."""

from typing import Any


def are_equal(left: Any, right: Any) -> bool:
    """Unlike in Python, true is not 1."""
    if isinstance(left, list):
        return isinstance(right, list) and len(left) == len(right) and all(map(are_equal, left, right))
    if isinstance(left, dict):
        has_same_names = isinstance(right, dict) and left.keys() == right.keys()
        return has_same_names and all(are_equal(each, right[name]) for name, each in left.items())
    return bool(left == right) and isinstance(left, bool) == isinstance(right, bool)
