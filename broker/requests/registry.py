"""The table of the APIs that a broker serves, with their versions and handlers.

A handler is an object whose methods are decorated with `serves`. The table is built from those decorators, and
ApiVersions advertises the table, so a broker advertises exactly what it serves.
"""

import math
from collections.abc import Callable, Coroutine, Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple, Protocol, TypeVar

from broker.requests.responses import Encoded, HandlerResult, RequestContext
from cluster.structures.value_class import value_class
from cluster.wire.schema import Api, Request, parse_versions

Handle = Callable[[Any, RequestContext], HandlerResult[Any]]
MethodT = TypeVar("MethodT", bound=Callable[..., object])


class MergedRequest(Protocol):
    """Requests that arrived together, and that their handler serves as the one `request`."""

    request: Request[Any]
    #: How many requests there are, and their total size as received.
    count: int
    size: int

    def responses(self, response: Any, version: int) -> bytes:
        """Return the encoded responses to all requests, given the `response` to the merged one."""
        ...


#: Merges the requests at the start of the received bytes, if that is possible. It is also given the first of them, its
#: version and the offset of its body, the size limit of one request, and the most requests that it may take.
Merge = Callable[[memoryview, Any, int, int, int, int], MergedRequest | None]
#: Returns the coroutine that serves a large request in slices, or None if the request is small.
Split = Callable[[Any, RequestContext], Coroutine[Any, Any, Any] | None]


class VersionRange(NamedTuple):
    """The advertised versions of one API; both bounds are inclusive."""

    api_key: int
    min_version: int
    max_version: int


@value_class(frozen=True, slots=True)
class ServedApi:
    """The API and the versions that `serves` recorded for a method."""

    api: Api
    versions: range
    #: The lowest advertised version. It may be lower than any served version, because some clients detect broker
    #: features from the advertised range.
    advertised_from: int

    @property
    def advertised(self) -> VersionRange:
        return VersionRange(self.api.key, self.advertised_from, self.versions[-1])


@dataclass(frozen=True, slots=True)
class Route:
    """The entry of one API in a table. It is immutable, because tables with and without guards share routes."""

    api: Api
    request: type[Request[Any]]
    versions: range
    advertised: VersionRange
    handle: Handle
    #: The response to an unsupported version. If there is none, the connection is closed.
    unsupported: Encoded | None
    merge: Merge | None = None
    split: Split | None = None
    #: The most units of work that one byte of a request can stand for. Short requests then need not be counted.
    work_per_byte: float = math.inf
    #: The keys of the APIs whose unanswered requests on the same connection a request need not wait for.
    overlaps: frozenset[int] = frozenset()

    def serve(self, request: Request[Any], context: RequestContext) -> HandlerResult[Any]:
        """Handle a request that may be large."""
        in_slices = None if self.split is None else self.split(request, context)
        return self.handle(request, context) if in_slices is None else in_slices


#: What `serves` recorded, by method. Methods of compiled classes cannot hold attributes.
_SERVED_BY_METHOD: Final[dict[Callable[..., object], ServedApi]] = {}


def serves(api: Api, versions: str, *, advertised_from: int | None = None) -> Callable[[MethodT], MethodT]:
    """Mark a method `(request, context)` as the handler of `api` in `versions`, such as "3-11"."""
    served = parse_versions(versions)
    assert served[0] in api.versions, f"{api.name} has no codec for version {served[0]}"
    assert served[-1] in api.versions, f"{api.name} has no codec for version {served[-1]}"
    lowest = served[0] if advertised_from is None else advertised_from

    def mark(method: MethodT) -> MethodT:
        _SERVED_BY_METHOD[method] = ServedApi(api, served, lowest)
        return method

    return mark


def served_apis(handler: type) -> Iterator[tuple[str, ServedApi]]:
    """Yield the name and the `ServedApi` of each handler method of a class."""
    for name in dir(handler):
        method = getattr(handler, name)
        if callable(method) and method in _SERVED_BY_METHOD:
            yield name, _SERVED_BY_METHOD[method]


class ApiTable(dict[int, Route]):
    """The routes by API key. Two handlers for one API are a programming error. A `Route` counts as a handler."""

    def __init__(self, handlers: Iterable[object]) -> None:
        for handler in handlers:
            if isinstance(handler, Route):
                self[handler.api.key] = handler
                continue
            for name, mark in served_apis(type(handler)):
                assert mark.api.key not in self, f"{mark.api.name} is served twice"
                self[mark.api.key] = Route(
                    mark.api,
                    mark.api.request,
                    mark.versions,
                    mark.advertised,
                    getattr(handler, name),
                    getattr(handler, "unsupported_version", None),
                )

    def wrap_handlers(self, wrap: Callable[[Api, Handle], Handle]) -> None:
        """Wrap the handler of each route, in this table only."""
        for key, route in self.items():
            self[key] = replace(route, handle=wrap(route.api, route.handle))

    @property
    def advertised(self) -> tuple[VersionRange, ...]:
        """The advertised versions, sorted by API key."""
        return tuple(self[key].advertised for key in sorted(self))
