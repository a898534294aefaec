"""Helpers for the text of messages."""

from collections.abc import Iterable


def count(number: int, noun: str, plural: str = "") -> str:
    """Format a count with its noun, such as `1 record` or `2,000 records`."""
    return f"{number:,} {noun if number == 1 else plural or f'{noun}s'}"


def describe_exception(error: BaseException) -> str:
    """Format an exception as `ValueError: its text`, or as its type alone if it has no text."""
    try:
        text = str(error)
    except Exception:
        text = ""
    return f"{type(error).__name__}: {text}" if text else type(error).__name__


def without_advice(message: object) -> str:
    """Return the first part of a message of the form `cause -> advice`."""
    return str(message).partition(" -> ")[0]


def join_ids(numbers: Iterable[int]) -> str:
    """Format numbers as `1,2,3`, or `-` if there are none."""
    return ",".join(map(str, numbers)) or "-"


def format_size(size_bytes: int | None) -> str:
    """Format a size such as `512 B`, `3.4 MiB` or `1,200.0 GiB`, or `?` if it is unknown."""
    if size_bytes is None:
        return "?"
    for unit, scale in (("GiB", 2**30), ("MiB", 2**20), ("KiB", 2**10)):
        if size_bytes >= scale:
            return f"{size_bytes / scale:,.1f} {unit}"
    return f"{size_bytes} B"


def some_of(names: set[str], shown: int = 5) -> str:
    """List the first few names, and count the others."""
    return ", ".join(sorted(names)[:shown]) + (f" and {len(names) - shown:,} more" if len(names) > shown else "")
