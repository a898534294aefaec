"""Serves a large request as a series of small ones, and joins their responses.

Each slice passes the guards and the handler in a turn of the event loop of its own. If the handler sends a command to
the controller, that command is small too, and so is the change of the metadata that every node then applies. This is
right only for requests whose items succeed or fail independently.
"""

import asyncio
import math
from collections import deque
from collections.abc import Callable, Coroutine, Hashable, Iterator, Sequence
from copy import copy
from typing import Any, Final

from broker.requests.registry import Handle, Route
from broker.requests.responses import RequestContext
from broker.requests.turns import as_future
from cluster.seams import Clock
from cluster.structures.value_class import value_class
from cluster.tasks import steps
from cluster.tasks.steps import Budget, Steps
from cluster.tasks.turns import finish

#: The next slice starts when the previous one has its response, or after this time. Otherwise the timeouts of all
#: slices would add up while the controller or a follower is away. It exceeds the controller's wait for the brokers to
#: apply a command, so that slow brokers slow the slices down.
PATIENCE_MS: Final = 1500
#: The fields that identify a topic or a group in a response.
_IDENTIFIERS: Final = ("name", "topic", "topic_name", "topic_id", "group_id", "producer_id")

#: The names of nested arrays, outermost first.
Path = Sequence[str]


@value_class(frozen=True, slots=True)
class Slicing:
    """Where a request is cut, and where the responses are joined. Paths are written like "topics.partitions"."""

    request_path: str
    response_path: str
    #: The units of work for each element of the innermost array.
    weight: int = 1
    #: Further units for an element of a flat array.
    extra_weight: Callable[[Any], int] | None = None
    #: Elements of a flat array with the same key stay in one slice, so that the handler sees them as duplicates.
    key: Callable[[Any], Hashable] | None = None


#: Checks the limits that apply to a whole request. Returns the handler that refuses each slice, or None.
Refusal = Callable[[Any], Steps[Handle | None]]


class Slicer:
    """The `Split` of one route. A request has elements for at most one of `slicings`, depending on its version."""

    def __init__(self, slicings: Sequence[Slicing], route: Route, clock: Clock, refusal: Refusal | None) -> None:
        self._slicings = [(slicing, slicing.request_path.split(".")) for slicing in slicings]
        self._route = route
        self._clock = clock
        self._refusal = refusal
        #: An array element has at least one byte.
        self.work_per_byte = max([math.inf if each.extra_weight else float(each.weight) for each in slicings])

    def __call__(self, request: Any, context: RequestContext) -> Coroutine[Any, Any, Any] | None:
        for slicing, path in self._slicings:
            if _work(getattr(request, path[0]) or (), path, 1, slicing) > steps.WORK_PER_STEP:
                return self._serve(slicing, path, request, context)
        return None

    async def _serve(self, slicing: Slicing, path: Path, request: Any, context: RequestContext) -> Any:
        refuse = None if self._refusal is None else await finish(self._refusal(request))
        items = getattr(request, path[0])
        runs = ([item] for item in items) if slicing.key is None else await finish(_duplicates(items, slicing.key))
        responses: deque[asyncio.Future[Any]] = deque()
        try:
            for part in _cut(runs, path, slicing):
                handle = refuse or self._route.handle
                responses.append(as_future(handle(_with(request, path[0], part), context)))
                await self._wait(responses[-1])
            joined = _Joined(slicing.response_path.split("."))
            while responses:
                joined.add(await responses.popleft())
                await asyncio.sleep(0)
            return joined.response
        except BaseException:
            for response in responses:
                response.cancel()
            raise

    async def _wait(self, response: asyncio.Future[Any]) -> None:
        if response.done():
            await asyncio.sleep(0)
            return
        may_go_on = asyncio.Event()
        response.add_done_callback(lambda _: may_go_on.set())
        timer = self._clock.call_later_ms(PATIENCE_MS, may_go_on.set)
        try:
            await may_go_on.wait()
        finally:
            timer.cancel()


def _work(items: Sequence[Any], path: Path, depth: int, slicing: Slicing) -> int:
    """Return the units of work for `items`, which contain the arrays `path[depth:]`. Stops counting above one step."""
    work = len(items) * slicing.weight
    if work > steps.WORK_PER_STEP:
        return work
    if depth == len(path):
        return work if slicing.extra_weight is None else work + sum(map(slicing.extra_weight, items))
    work = 0
    for item in items:
        work += _work(getattr(item, path[depth]) or (), path, depth + 1, slicing) or slicing.weight
        if work > steps.WORK_PER_STEP:
            break
    return work


def _duplicates(items: Sequence[Any], key: Callable[[Any], Hashable]) -> Steps[Iterator[list[Any]]]:
    """Group the items by key."""
    runs: dict[Hashable, list[Any]] = {}
    budget = Budget()
    for item in items:
        runs.setdefault(key(item), []).append(item)
        if budget.spend():
            yield
    return (piece for run in runs.values() for piece in _pieces(run))


def _pieces(run: list[Any]) -> Iterator[list[Any]]:
    """Divide a long run of duplicates so that no piece has only one of them."""
    count = max(len(run) // steps.WORK_PER_STEP, 1)
    return (run[piece::count] for piece in range(count))


def _cut(runs: Iterator[list[Any]], path: Path, slicing: Slicing, depth: int = 1) -> Iterator[list[Any]]:
    """Yield lists of about one step's work. A run of items is not divided, but an item's own array may be."""
    part: list[Any] = []
    spent = 0
    for run in runs:
        work = _work(run, path, depth, slicing)
        if part and spent + work > steps.WORK_PER_STEP:
            yield part
            part, spent = [], 0
        if work > steps.WORK_PER_STEP and depth < len(path):
            inner = ([item] for item in getattr(run[0], path[depth]))
            for piece in _cut(inner, path, slicing, depth + 1):
                yield [_with(run[0], path[depth], piece)]
        else:
            part += run
            spent += work
    if part:
        yield part


def _with(struct: Any, field: str, value: object) -> Any:
    changed = copy(struct)
    setattr(changed, field, value)
    return changed


class _Joined:
    """The responses to the slices so far, as one. A topic or group that was divided gets one entry."""

    def __init__(self, path: Path) -> None:
        self._path = path
        #: None if the request gets no response.
        self.response: Any = None
        self._entries: dict[tuple[object, ...], _Joined] = {}

    def add(self, part: Any) -> None:
        if part is None:
            return
        field = self._path[0]
        if self.response is None:
            self.response = _with(part, field, [])
        else:
            self._add_other_fields(part)
        entries = getattr(self.response, field)
        if len(self._path) == 1:
            entries += getattr(part, field)
            return
        for entry in getattr(part, field):
            identity = tuple(getattr(entry, name, None) for name in _IDENTIFIERS)
            is_new = identity not in self._entries
            joined = self._entries[identity] = _Joined(self._path[1:]) if is_new else self._entries[identity]
            joined.add(entry)
            if is_new:
                entries.append(joined.response)

    def _add_other_fields(self, part: Any) -> None:
        whole = self.response
        if getattr(part, "error_code", 0) and not whole.error_code:
            whole.error_code = part.error_code
            if "error_message" in part.rows:
                whole.error_message = part.error_message
        if "throttle_time_ms" in part.rows:
            whole.throttle_time_ms = max(whole.throttle_time_ms, part.throttle_time_ms)
        if "node_endpoints" in part.rows:
            known = whole.node_endpoints
            whole.node_endpoints = [*known, *(each for each in part.node_endpoints if each not in known)]
