"""Helpers for the text of messages."""


def count(number: int, noun: str, plural: str = "") -> str:
    """Format a count with its noun, such as `1 record` or `2,000 records`."""
    return f"{number:,} {noun if number == 1 else plural or f'{noun}s'}"
