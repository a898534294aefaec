"""The types that connections and request handlers exchange.

A handler returns a response, an encoded response, a deferred response, or None.
"""

import asyncio
import re
from collections.abc import Callable, Coroutine
from struct import Struct
from typing import Any, Final, Generic, NamedTuple, Protocol, TypeAlias, TypeVar

from cluster.security.principals import ANONYMOUS
from cluster.structures.value_class import value_class
from cluster.tasks import steps
from cluster.tasks.steps import Steps
from cluster.wire.headers import begin_response, encode_response
from cluster.wire.messages.api_versions import ApiVersionsResponse
from cluster.wire.messages.sasl import SaslAuthenticateResponse, SaslHandshakeResponse
from cluster.wire.schema import Response

ResponseT = TypeVar("ResponseT", bound=Response)

#: The size and the correlation id, with which every encoded response starts.
_PREFIX: Final = Struct(">ii")
_CORRELATION_ID_SIZE: Final = 4


class SaslHandler(Protocol):
    """The SASL session of a connection, as the SASL handlers use it."""

    def on_api_versions(self) -> "DeferredResponse[ApiVersionsResponse] | None":
        """Return the refusal if the request interrupts the first login."""
        ...

    def on_handshake(self, mechanism: str, version: int) -> "HandlerResult[SaslHandshakeResponse]": ...

    def on_authenticate(self, token: bytes) -> "HandlerResult[SaslAuthenticateResponse]": ...


#: The functions to call when a connection closes, each under a key with which its owner can remove it.
CloseCallbacks: TypeAlias = dict[object, Callable[[], object]]
#: A wrapper of librdkafka chooses the software name and version. Most keep "rdkafka" in one of them.
_LIBRDKAFKA: Final = re.compile(r"rdkafka|^(confluent-kafka-|clickhouse|karafka|waterdrop)", re.IGNORECASE)
#: The default of its `client.id`, which identifies some of the other wrappers.
_LIBRDKAFKA_CLIENT_ID: Final = "rdkafka"


class ClientSoftware:
    """What the client of a connection has said about itself in ApiVersions (KIP-511)."""

    __slots__ = ("is_librdkafka", "name")

    def __init__(self) -> None:
        self.name = ""
        self.is_librdkafka = False

    def identify(self, name: str, version: str = "") -> None:
        self.name = name
        self.is_librdkafka = _LIBRDKAFKA.search(f"{name} {version}") is not None


class RequestContext(NamedTuple):
    """The sender of a request, and the request's version."""

    api_version: int
    #: The protocol allows a null client id.
    client_id: str | None
    #: The listener that the client connected to. It determines which broker addresses the client is given.
    listener: str
    #: The client's host:port, for log messages.
    client_address: str
    #: The authenticated principal.
    principal: str = ANONYMOUS
    #: The client's IP address, without a port.
    host: str = ""
    #: None on listeners without SASL.
    login: SaslHandler | None = None
    #: None for requests from other brokers.
    close_callbacks: CloseCallbacks | None = None
    software: ClientSoftware | None = None
    #: Closes the connection once its requests have their responses. None for requests from other brokers.
    close: Callable[[], None] | None = None


def is_librdkafka(context: RequestContext) -> bool:
    """Return whether the workarounds for librdkafka apply. A client that is not recognized gets Kafka's behaviour."""
    return context.client_id == _LIBRDKAFKA_CLIENT_ID or (
        context.software is not None and context.software.is_librdkafka
    )


@value_class(frozen=True, slots=True)
class Encoded:
    """A response that is already encoded and can be sent many times. `body` is everything after the correlation id."""

    body: bytes

    def frame(self, correlation_id: int) -> bytes:
        """Return the complete frame, including its size."""
        return _PREFIX.pack(len(self.body) + _CORRELATION_ID_SIZE, correlation_id) + self.body


@value_class(frozen=True, slots=True)
class RawToken(Encoded):
    """A raw SASL token, as used after SaslHandshake version 0. Only its size precedes it."""

    def frame(self, correlation_id: int) -> bytes:
        return len(self.body).to_bytes(_CORRELATION_ID_SIZE, "big") + self.body


def encoded(response: Response, version: int) -> Encoded:
    """Encode `response` without its size and correlation id, so that it can be reused."""
    return Encoded(b"".join(encode_response(response, version, 0))[_PREFIX.size :])


def encoded_in_steps(response: Response, version: int) -> Steps[Encoded]:
    encoding = begin_response(response, version, 0, steps.WORK_PER_STEP)
    buffers = encoding if isinstance(encoding, list) else None
    while buffers is None:
        yield
        buffers = next(encoding)  # type: ignore[arg-type]
    return Encoded(b"".join(buffers)[_PREFIX.size :])


class DeferredResponse(Generic[ResponseT]):
    """A deferred response. After the handler has returned it, its owner calls `complete` once, on the event loop.

    A subclass that holds resources overrides `abandon`.
    """

    __slots__ = ("_deliver",)

    def __init__(self) -> None:
        self._deliver: Callable[[Response | Encoded], None] | None = None

    def deliver_to(self, deliver: Callable[[Response | Encoded], None]) -> None:
        """Set the callback for the response. The connection calls this once."""
        self._deliver = deliver

    def complete(self, response: ResponseT) -> None:
        assert self._deliver is not None, "the handler must return a deferred response before completing it"
        self._deliver(response)

    def abandon(self) -> None:
        """Called when the connection has closed. `complete` then has no effect and need not be called."""


#: What a handler returns. None means that the request gets no response.
HandlerResult: TypeAlias = (
    ResponseT | Encoded | DeferredResponse[ResponseT] | Coroutine[Any, Any, ResponseT | Encoded] | None
)


async def await_response(result: HandlerResult[ResponseT]) -> ResponseT:
    """Wait for a handler's response. The handler must return one, and not an `Encoded` one."""
    if isinstance(result, Coroutine):
        result = await result
    if isinstance(result, DeferredResponse):
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()

        def deliver(response: Response | Encoded) -> None:
            # The waiting task may have been cancelled.
            if not future.done():
                future.set_result(response)

        result.deliver_to(deliver)
        result = await future
    assert result is not None, "the handler must return a response"
    assert not isinstance(result, Encoded), "the handler must not return an encoded response"
    response: ResponseT = result  # type: ignore[assignment]
    return response


#: The `max_bytes` that the throttle puts into a Fetch which must only update its session. No client can send it.
READ_NOTHING: Final = -(2**32)


class CloseConnection(Exception):
    """Raised by a handler to close the connection. The message gives the reason."""


class BurstBatches(bytearray):
    """The records field of a merged Produce request: the batches of all requests in a burst. See `bursts`."""

    request_count = 1


class BurstRejected(Exception):
    """Raised by a handler that has appended none of a burst's batches. The requests are then served one by one."""
