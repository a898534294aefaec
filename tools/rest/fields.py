"""Refuses the parts of a request that the proxy does not know, because ignoring them could change data. No I/O."""

from collections.abc import Collection, Iterable
from difflib import get_close_matches

from tools.http.arguments import Arguments, BadRequest


def check_fields(given: Iterable[str], known: Collection[str], subject: str) -> None:
    """Raises BadRequest."""
    for name in given:
        if name not in known:
            raise BadRequest(f"{subject} has no field {name[:100]!r} -> use only {', '.join(known)}")


def objects_of(arguments: Arguments, name: str, known: Collection[str]) -> list[Arguments]:
    """Return the list of objects `name`. Raises BadRequest."""
    items = arguments.objects(name)
    for each in items:
        check_fields(each.without(), known, f"an item of {name}")
    return items


def check_spelling(parameters: Iterable[str], known: Collection[str]) -> None:
    """Raise BadRequest for a misspelt query parameter. Others pass, since senders add their own, such as tokens."""
    for name in parameters:
        if name not in known:
            lower = name[:100].lower()
            alike = [each for each in known if sorted(each) == sorted(lower)] or get_close_matches(lower, known, 1, 0.8)
            if alike:
                raise BadRequest(f"this route has no parameter {name[:100]!r} -> use {alike[0]}")
