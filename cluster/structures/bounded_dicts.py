"""Keeps dictionaries bounded."""

from typing import Any


def evict_oldest(entries: dict[Any, Any]) -> None:
    """Remove the entry that was inserted first. `entries` must not be empty."""
    del entries[next(iter(entries))]
