"""Responses that a coordinator completes either during the call or later.

These classes connect a request handler to a coordinator's state machine.
"""

from collections.abc import Callable, Sequence
from typing import Generic, TypeVar

from broker.coordinator.effects import Caller, Waiter
from broker.requests.responses import Answer, Later, RequestContext, ResponseT
from cluster.errors import ErrorCode

PartT = TypeVar("PartT")


class PendingResponse(Later[ResponseT]):
    """A `Waiter` for a whole request.

    `refusal` builds an error response. It is None for responses that have error codes only in their parts.
    """

    __slots__ = ("_refusal", "_response")

    def __init__(self, refusal: Callable[[ErrorCode], ResponseT] | None = None) -> None:
        super().__init__()
        self._refusal = refusal
        self._response: ResponseT | None = None

    def answer(self, response: ResponseT) -> None:
        assert self._response is None, "a request gets only one response"
        self._response = response
        if self._deliver is not None:
            self.complete(response)

    def refuse(self, code: ErrorCode) -> None:
        assert self._refusal is not None, "this response has no top-level error code"
        self.answer(self._refusal(code))

    @property
    def outcome(self) -> Answer[ResponseT]:
        """The handler's return value: the response if it is ready, and otherwise this object."""
        return self if self._response is None else self._response


class PartCollector(Generic[PartT, ResponseT]):
    """Collects the parts of one response. `assemble` builds the response from them, in request order."""

    def __init__(
        self, count: int, whole: PendingResponse[ResponseT], assemble: Callable[[Sequence[PartT]], ResponseT]
    ) -> None:
        self._parts: list[PartT | None] = [None] * count
        self._missing = count
        self._whole = whole
        self._assemble = assemble
        if not count:
            whole.answer(assemble(()))

    def part(self, index: int, refusal: Callable[[ErrorCode], PartT]) -> Waiter:
        """Return the waiter for the part at `index`."""
        return _Part(self, index, refusal)

    def on_part(self, index: int, part: PartT) -> None:
        assert self._parts[index] is None, "each part gets only one result"
        self._parts[index] = part
        self._missing -= 1
        if not self._missing:
            self._whole.answer(self._assemble([part for part in self._parts if part is not None]))


class _Part(Generic[PartT, ResponseT]):
    def __init__(
        self, collector: PartCollector[PartT, ResponseT], index: int, refusal: Callable[[ErrorCode], PartT]
    ) -> None:
        self._collector = collector
        self._index = index
        self._refusal = refusal

    def answer(self, response: PartT) -> None:
        self._collector.on_part(self._index, response)

    def refuse(self, code: ErrorCode) -> None:
        self.answer(self._refusal(code))


def caller_of(context: RequestContext) -> Caller:
    host, _, _ = context.client_address.rpartition(":")
    return Caller(context.client_id or "", f"/{host.strip('[]')}", context.api_version, context.principal)
