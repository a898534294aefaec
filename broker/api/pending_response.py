"""Responses that a coordinator completes either during the call or later.

These classes connect a request handler to a coordinator's state machine.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Generic, TypeVar

from broker.coordinator.effects import Caller, Effects, Waiter
from broker.coordinator.shard import Query, ShardT
from broker.requests.responses import DeferredResponse, HandlerResult, RequestContext, ResponseT, await_response
from broker.requests.turns import in_turns
from cluster.errors import ErrorCode
from cluster.tasks.steps import Budget, Steps

PartT = TypeVar("PartT")


class PendingResponse(DeferredResponse[ResponseT]):
    """A `Waiter` for a whole request.

    `make_error` builds an error response. It is None for responses that have error codes only in their parts.
    """

    __slots__ = ("_make_error", "_response")

    def __init__(self, make_error: Callable[[ErrorCode], ResponseT] | None = None) -> None:
        super().__init__()
        self._make_error = make_error
        self._response: ResponseT | None = None

    def respond(self, response: ResponseT) -> None:
        assert self._response is None, "a request gets only one response"
        self._response = response
        if self._deliver is not None:
            self.complete(response)

    def fail(self, code: ErrorCode) -> None:
        assert self._make_error is not None, "this response has no top-level error code"
        self.respond(self._make_error(code))

    async def wait(self) -> ResponseT:
        """Wait for the response, for a handler that has more work to do afterwards."""
        return self._response if self._response is not None else await await_response(self)

    @property
    def result(self) -> HandlerResult[ResponseT]:
        """The handler's return value: the response if it is ready, and otherwise this object."""
        return self if self._response is None else self._response


class PartCollector(Generic[PartT, ResponseT]):
    """Collects the parts of one response. `assemble` builds the response from them, in request order."""

    def __init__(
        self, count: int, pending: PendingResponse[ResponseT], assemble: Callable[[Sequence[PartT]], ResponseT]
    ) -> None:
        self._parts: list[PartT | None] = [None] * count
        self._missing = count
        self._pending = pending
        self._assemble = assemble
        if not count:
            pending.respond(assemble(()))

    def part(self, index: int, make_error: Callable[[ErrorCode], PartT]) -> Waiter:
        """Return the waiter for the part at `index`."""
        return _Part(self, index, make_error)

    def on_part_done(self, index: int, part: PartT) -> None:
        assert self._parts[index] is None, "each part gets only one result"
        self._parts[index] = part
        self._missing -= 1
        if not self._missing:
            self._pending.respond(self._assemble([part for part in self._parts if part is not None]))


class _Part(Generic[PartT, ResponseT]):
    def __init__(
        self, collector: PartCollector[PartT, ResponseT], index: int, make_error: Callable[[ErrorCode], PartT]
    ) -> None:
        self._collector = collector
        self._index = index
        self._make_error = make_error

    def respond(self, response: PartT) -> None:
        self._collector.on_part_done(self._index, response)

    def fail(self, code: ErrorCode) -> None:
        self.respond(self._make_error(code))


def list_shards(
    query_partition: Callable[[int, Query[ShardT], Waiter], None],
    partitions: Sequence[int],
    list_shard: Callable[[ShardT, Waiter], Effects],
    size: Callable[[ShardT], int],
    assemble: Callable[[Sequence[Any]], ResponseT],
) -> HandlerResult[ResponseT]:
    """Query each shard, and pause between large ones. `assemble` gets each shard's reply or its error code."""
    pending = PendingResponse[ResponseT]()
    collector = PartCollector[Any, ResponseT](len(partitions), pending, assemble)
    budget = Budget()
    is_pause_due = False

    def query(waiter: Waiter, shard: ShardT) -> Effects:
        nonlocal is_pause_due
        is_pause_due = budget.spend(size(shard))
        return list_shard(shard, waiter)

    def query_all() -> Steps[None]:
        for index, partition in enumerate(partitions):
            if is_pause_due:
                yield
            waiter = collector.part(index, lambda code: code)
            query_partition(partition, partial(query, waiter), waiter)

    async def wait(rest: Awaitable[None]) -> ResponseT:
        await rest
        return await pending.wait()

    rest = in_turns(query_all())
    return pending.result if rest is None else wait(rest)


def caller_of(context: RequestContext) -> Caller:
    host, _, _ = context.client_address.rpartition(":")
    return Caller(context.client_id or "", f"/{host.strip('[]')}", context.api_version, context.principal)
