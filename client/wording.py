"""Helpers for the text of messages."""

from collections.abc import Iterable


def count(number: int, noun: str, plural: str = "") -> str:
    """Format a count with its noun, such as `1 record` or `2,000 records`."""
    return f"{number:,} {noun if number == 1 else plural or f'{noun}s'}"


def join_ids(numbers: Iterable[int]) -> str:
    """Format numbers as `1,2,3`, or `-` if there are none."""
    return ",".join(map(str, numbers)) or "-"
