"""Matches paths with Starlette's patterns, for servers whose names may contain slashes. No I/O."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Generic, TypeVar
from urllib.parse import quote, unquote

from starlette.routing import compile_path
from starlette.types import Scope

T = TypeVar("T")


def segments_of(scope: Scope) -> list[str]:
    """Split the path before it is decoded. Starlette's own router would take `%2F` for a separator."""
    return [unquote(segment) for segment in scope["raw_path"].split(b"/") if segment]


class Paths(Generic[T]):
    """The routes of a server, each with a path such as `/topics/{topic}`."""

    def __init__(self, routes: Iterable[tuple[str, T]]) -> None:
        self._routes = [(compile_path(path)[0], route) for path, route in routes]

    def matching(self, segments: Sequence[str]) -> Iterator[tuple[T, dict[str, str]]]:
        """Yield each route that has this path, with the values of its variables."""
        path = "/" + "/".join(quote(each, safe="") for each in segments)
        for pattern, route in self._routes:
            if found := pattern.match(path):
                yield route, {name: unquote(value) for name, value in found.groupdict().items()}
