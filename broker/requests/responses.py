"""What a handler gives back: a response, an encoded one, one that comes later, or none.

Owns the small types between handlers and connections. Never encodes on a connection's behalf, never does I/O.
"""

import asyncio
from collections.abc import Callable, Coroutine
from struct import Struct
from typing import Any, Final, Generic, NamedTuple, Protocol, TypeAlias, TypeVar

from cluster.security.principals import ANONYMOUS
from cluster.value_class import value_class
from cluster.wire.headers import encode_response
from cluster.wire.messages.sasl import SaslAuthenticateResponse, SaslHandshakeResponse
from cluster.wire.schema import Response

ResponseT = TypeVar("ResponseT", bound=Response)

#: Size and correlation id, which every encoded response begins with.
_PREFIX: Final = Struct(">ii")
_CORRELATION_ID_SIZE: Final = 4


class LoginWay(Protocol):
    """How the client of one connection proves who it is, as requests see it."""

    def on_handshake(self, mechanism: str, version: int) -> "Answer[SaslHandshakeResponse]": ...

    def on_authenticate(self, token: bytes) -> "Answer[SaslAuthenticateResponse]": ...


class RequestContext(NamedTuple):
    """Who asks, and in which version."""

    api_version: int
    #: Null is legal.
    client_id: str | None
    #: Name of the listener that the client came in on: it decides which addresses it is told.
    listener: str
    #: The client's address, for people.
    client_address: str
    #: Who the client has proven to be.
    principal: str = ANONYMOUS
    #: The client's IP address, without a port.
    host: str = ""
    #: None on listeners where nobody logs in.
    login: LoginWay | None = None


@value_class(frozen=True, slots=True)
class Encoded:
    """A response that is encoded already, and may be sent many times: everything behind the correlation id."""

    body: bytes

    def frame(self, correlation_id: int) -> bytes:
        """All that is sent, its size included."""
        return _PREFIX.pack(len(self.body) + _CORRELATION_ID_SIZE, correlation_id) + self.body


@value_class(frozen=True, slots=True)
class BareToken(Encoded):
    """A token of SASL as the first brokers sent it: nothing but its size stands before it."""

    def frame(self, correlation_id: int) -> bytes:
        return len(self.body).to_bytes(_CORRELATION_ID_SIZE, "big") + self.body


def encoded(response: Response, version: int) -> Encoded:
    """`response` without what differs from one request to the next."""
    return Encoded(b"".join(encode_response(response, version, 0))[_PREFIX.size :])


class Later(Generic[ResponseT]):
    """An answer that is not known yet. Whoever owns it calls `complete` once, on the event loop, after it was returned.

    A subclass that holds something overrides `abandon`.
    """

    __slots__ = ("_deliver",)

    def __init__(self) -> None:
        self._deliver: Callable[[Response | Encoded], None] | None = None

    def deliver_to(self, deliver: Callable[[Response | Encoded], None]) -> None:
        """Called once, by the connection."""
        self._deliver = deliver

    def complete(self, response: ResponseT) -> None:
        assert self._deliver is not None, "an answer is completed after it was returned"
        self._deliver(response)

    def abandon(self) -> None:
        """The connection is gone: `complete` has no effect any more and need not be called."""


#: None: the request gets no response at all.
Answer: TypeAlias = ResponseT | Encoded | Later[ResponseT] | Coroutine[Any, Any, ResponseT | Encoded] | None


async def settled(answer: Answer[ResponseT]) -> ResponseT:
    """An answer, once it is there. It must be one that has a response, and none that was encoded before."""
    if isinstance(answer, Coroutine):
        answer = await answer
    if isinstance(answer, Later):
        outcome: asyncio.Future[Any] = asyncio.get_running_loop().create_future()

        def deliver(response: Response | Encoded) -> None:
            # Whoever asked may be gone, and this call with them.
            if not outcome.done():
                outcome.set_result(response)

        answer.deliver_to(deliver)
        answer = await outcome
    assert answer is not None, "it has a response"
    assert not isinstance(answer, Encoded), "it is not encoded"
    response: ResponseT = answer  # type: ignore[assignment]
    return response


class CloseConnection(Exception):
    """Raised by a handler that can only close the connection; the text says why."""


class BurstBatches(bytearray):
    """The records field of a request that stands for several: the batch of each of them. See `bursts`."""


class BurstRefused(Exception):
    """Raised by a handler that has appended nothing of a burst: its requests are to be served one by one."""
