"""Calls the handler of `run` with a deserialized record or batch, and refuses a result that shows no work was done."""

import inspect
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from types import CoroutineType
from typing import Any, NamedTuple, Protocol

from client.config import ClientConfig


class UnusableHandler(TypeError):
    """The handler is of the wrong kind for this consumer. Neither a retry nor a dead letter would help."""


class Handler(Protocol):
    #: Whether cancelling a call ends its work.
    is_cancellable: bool

    def call(self, item: Any) -> Awaitable[object]:
        """Deserialize and handle a record or a batch. Raises what the deserializer or the handler raises."""

    def close(self) -> None:
        """No call follows."""


class Steps(NamedTuple):
    """What is done with a record or a batch around its handler. None stands for nothing."""

    decode: Callable[[Any], Any] | None
    span: Callable[[Any], AbstractContextManager[None]] | None


def span_of(
    config: ClientConfig, group_id: str, *, takes_batches: bool
) -> Callable[[Any], AbstractContextManager[None]] | None:
    """Raises ConfigError if tracing lacks its package."""
    if not config.enable_tracing:
        return None
    # Imported late because it needs an optional package.
    from client.tracing import Tracing

    tracing = Tracing(config, group_id)
    return tracing.processing_batch if takes_batches else tracing.processing


class CoroutineHandler:
    is_cancellable = True

    def __init__(self, function: Callable[[Any], object], steps: Steps) -> None:
        self._function = function
        self._decode, self._span = steps

    def call(self, item: Any) -> Awaitable[object]:
        return self._start(item) if self._span is None else self._trace(self._span(item), item)

    async def _trace(self, span: AbstractContextManager[None], item: Any) -> None:
        with span:
            await self._start(item)

    def _start(self, item: Any) -> Awaitable[object]:
        result = self._function(item if self._decode is None else self._decode(item))
        if type(result) is not CoroutineType and not inspect.isawaitable(result):
            raise UnusableHandler(
                f"the handler has returned {type(result).__name__}, which cannot be awaited: "
                "define it with `async def`, or use blumfeld.sync, which runs handlers in threads"
            )
        return result

    def close(self) -> None:
        pass
