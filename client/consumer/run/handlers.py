"""Calls the handler of `run` with a deserialized record, and refuses a result that shows that no work was done."""

import inspect
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from client.consumer.decoder import RecordDecoder
from client.consumer.record_reader import ConsumerRecord


class UnusableHandler(TypeError):
    """The handler is of the wrong kind for this consumer. Neither a retry nor a dead letter would help."""


class Handler(Protocol):
    #: Whether cancelling a call ends its work.
    is_cancellable: bool

    def call(self, record: ConsumerRecord) -> Awaitable[object]:
        """Deserialize and handle a record. Raises what the deserializer or the handler raises."""

    def close(self) -> None:
        """No call follows."""


class CoroutineHandler:
    is_cancellable = True

    def __init__(self, function: Callable[[ConsumerRecord[Any, Any]], object], decoder: RecordDecoder) -> None:
        self._function = function
        self._decoder = decoder

    def call(self, record: ConsumerRecord) -> Awaitable[object]:
        result = self._function(record if self._decoder.is_identity else self._decoder.decode(record))
        if not inspect.isawaitable(result):
            raise UnusableHandler(
                f"the handler has returned {type(result).__name__}, which cannot be awaited: "
                "define it with `async def`, or use blumfeld.sync.Consumer, which runs handlers in threads"
            )
        return result

    def close(self) -> None:
        pass
