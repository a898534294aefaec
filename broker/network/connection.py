"""One client connection: reads requests, dispatches them to handlers, and hands the responses to `response_queue`.

Requests are dispatched while their bytes are still in the receive buffer, so a handler must copy any records that it
keeps beyond its call. The connection stops reading while too much is in flight or the client is not reading its
responses. It therefore never holds more than its limits plus one response.

A request is dispatched only when all earlier ones have their responses, unless its route may overlap with them
(`broker.api.overlaps`). No response therefore shows an older state than the response before it.

A large request is decoded, served and encoded in steps, between which the event loop serves other connections. This
connection dispatches no later request until the last slice has been served, so requests take effect in their order.

Every request gets one response, in order, unless the connection closes first. A produce request with `acks=0` gets
none. Source: the protocol guide; KIP-511 (unsupported versions).
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Final, Protocol, cast

from broker.network.known_header import KnownHeader
from broker.network.limits import ConnectionLimits
from broker.network.login_state import ConnectionLogin, LoginState
from broker.network.merger import RequestMerger
from broker.network.outbox import Outbox
from broker.network.quota_pauses import QuotaPauses
from broker.network.response_queue import ResponseQueue, Slot
from broker.quotas.client_quotas import ClientBuckets
from broker.quotas.request_throttle import RequestThrottle
from broker.requests.latencies import RequestLatencies
from broker.requests.registry import ApiTable, MergedRequest, Route
from broker.requests.responses import (
    ClientSoftware,
    CloseCallbacks,
    CloseConnection,
    DeferredResponse,
    Encoded,
    HandlerResult,
    RequestContext,
)
from broker.requests.turns import Timed
from cluster.diagnostics.denials import publish_denial
from cluster.net.failures import report_failure
from cluster.net.receive_buffer import RECEIVE_SIZE, ReceiveBuffer
from cluster.seams import Buffer, Clock, Spawner
from cluster.security.connection_denials import AuthenticationCause, ConnectionDenial
from cluster.security.hosts import client_host
from cluster.tasks import steps
from cluster.wire.codec import read_message_in_steps
from cluster.wire.frames import SIZE_SIZE, FrameError, frame_size
from cluster.wire.headers import begin_response
from cluster.wire.primitives import DecodeError, EncodeError
from cluster.wire.registry import api_name
from cluster.wire.requests import decode_request_header
from cluster.wire.schema import Request, Response

#: The size of the receive buffer of a new or idle connection. Most of a broker's thousands of connections are idle.
IDLE_SIZE: Final = 4 * 1024
_IDLE_MS: Final = 10_000
_LOGGED_ID_CHARS_MAX: Final = 100
#: After a larger read, the connection waits for the next turn of the event loop. uvloop would read up to 32 times in a
#: row, while the small requests of other clients wait.
BULK_READ_BYTES: Final = 128 * 1024
#: The transport pauses writing above the high mark and resumes it below the low mark.
WRITE_BUFFER_HIGH: Final = 1024 * 1024
WRITE_BUFFER_LOW: Final = 256 * 1024

#: Called with each new connection on a secured listener. It admits the connection, requires a login, or closes it.
Receive = Callable[["ClientConnection", asyncio.Transport], None]


class ConnectionOwner(Protocol):
    """Tracks the open connections and logs their errors."""

    outbox: Outbox

    def on_open(self, connection: "ClientConnection") -> bool:
        """Register a new connection. Returns False if a connection limit is reached."""
        ...

    def on_close(self, connection: "ClientConnection") -> None: ...

    def add_unsent_bytes(self, change: int) -> None:
        """Add `change` to the bytes that are buffered for clients that are not reading their responses."""
        ...

    def warn(self, text: str) -> None:
        """Log a warning about a client, at a limited rate."""
        ...


class ClientConnection(asyncio.BufferedProtocol):
    """One client connection. All methods are called on the broker's event loop."""

    def __init__(
        self,
        *,
        listener: str,
        table: ApiTable,
        limits: ConnectionLimits,
        owner: ConnectionOwner,
        clock: Clock,
        spawner: Spawner,
        throttle: RequestThrottle,
        receive: Receive | None = None,
        latencies: RequestLatencies | None = None,
    ) -> None:
        self._latencies = latencies
        #: When the current request was dispatched, if latencies are measured.
        self._dispatched_s = 0.0
        self._pauses = QuotaPauses(throttle, clock)
        self._listener = listener
        self._login = LoginState(table, limits)
        self._receive = receive
        self._owner = owner
        self._clock = clock
        self._spawner = spawner
        self._transport: asyncio.Transport | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._client_address = ""
        self._host = ""
        #: None before the first request, and after a change of the login.
        self._header: KnownHeader | None = None
        self._close_callbacks: CloseCallbacks = {}
        self._software = ClientSoftware()
        self._received = ReceiveBuffer(IDLE_SIZE)
        #: Whether a frame larger than RECEIVE_SIZE has arrived since the last `shrink`.
        self._saw_large_frame = False
        self._responses = ResponseQueue(latencies)
        self._merger = RequestMerger()
        #: Whether a large request is being decoded or served in steps.
        self._is_stepping = False
        self._reading_paused = False
        #: The bytes in the transport's buffer when it paused writing; 0 while it is not paused.
        self._unsent_bytes = 0
        #: Responses that are ready to be encoded. While there are any, the connection is in the outbox.
        self._delivered: list[tuple[Slot, Response | Encoded]] = []
        #: Whether the connection is closed, or will close once the queued responses are sent.
        self._closing = False
        #: The monotonic time at which bytes were last received, or writing last resumed.
        self.last_active_ms = 0

    # Callbacks of the transport.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports have the methods of asyncio's, but do not inherit from them.
        transport = cast(asyncio.Transport, transport)
        self._transport = transport
        self._pauses.on_resume = self._serve
        self._loop = asyncio.get_running_loop()
        self._host, self._client_address = _peer(transport.get_extra_info("peername"))
        self.last_active_ms = self._clock.now_ms()
        transport.set_write_buffer_limits(high=WRITE_BUFFER_HIGH, low=WRITE_BUFFER_LOW)
        if not self._owner.on_open(self):
            self.abort()
        elif self._receive is not None:
            self._receive(self, transport)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._received.free_space()

    def buffer_updated(self, nbytes: int) -> None:
        self.last_active_ms = self._clock.now_ms()
        self._received.end += nbytes
        self._serve()
        if nbytes > BULK_READ_BYTES and not self._reading_paused:
            assert self._loop is not None
            self._pause_reading()
            self._loop.call_soon(self.go_on)

    def eof_received(self) -> bool:
        """Close the connection: Kafka clients do not use half-closed connections."""
        return False

    def pause_writing(self) -> None:
        self._responses.is_paused = True
        if self._transport is not None:
            self._set_unsent(self._transport.get_write_buffer_size())

    def resume_writing(self) -> None:
        self._responses.is_paused = False
        self._set_unsent(0)
        self.last_active_ms = self._clock.now_ms()
        self._send_ready()
        self._serve()

    def connection_lost(self, exc: Exception | None) -> None:
        transport, self._transport = self._transport, None
        if transport is not None and not self._closing and (tls := transport.get_extra_info("ssl_object")):
            self._take_rest(tls.read)
        self._closing = True
        self._delivered.clear()
        self._set_unsent(0)
        self._login.close()
        # Break the reference cycles. The context refers to the SASL session, which refers to this connection.
        self._header = None
        self._pauses.close()
        self._responses.close()
        while self._close_callbacks:
            self._close_callbacks.popitem()[1]()
        self._received = ReceiveBuffer(0)
        self._owner.on_close(self)

    # Methods for the connection's owner and its SASL session.

    def __repr__(self) -> str:
        return f"client {self._client_address} on {self._listener}"

    @property
    def listener(self) -> str:
        """The name of the listener that accepted this connection."""
        return self._listener

    @property
    def host(self) -> str:
        """The client's IP address."""
        return self._host

    def warn(self, reason: str) -> None:
        """Log a warning about this client, at a limited rate."""
        self._owner.warn(f"{self!r}: {reason}")

    @property
    def idle(self) -> bool:
        """Whether the connection is only waiting for the client to send a request or to read its responses."""
        return self._responses.is_paused or (self._responses.is_empty and not self._is_stepping)

    def shrink(self) -> None:
        """Shrink the receive buffer if no large frame has arrived since the last call. An idle one shrinks further."""
        is_idle = self._clock.now_ms() - self.last_active_ms >= _IDLE_MS
        size = IDLE_SIZE if is_idle else RECEIVE_SIZE
        received = self._received
        if not self._saw_large_frame and received.end == 0 and len(received.view) > size:
            received.resize(size)
        self._saw_large_frame = False

    def require_login(self, reason: str, login: ConnectionLogin, limits: ConnectionLimits | None = None) -> None:
        """Allow only the login APIs until `admit` is called. `reason` is logged if the client uses another API."""
        self._login.require(reason, login, limits)
        self._header = None

    def admit(self, principal: str) -> None:
        """Allow all APIs: the client has authenticated as `principal`."""
        self._login.admit(principal)
        self._header = None

    @property
    def login(self) -> ConnectionLogin | None:
        return self._login.session

    def finish(self) -> None:
        """Stop reading requests, and close once those in flight have their responses."""
        if not self._closing:
            self._closing = True
            self._pause_reading()
            self._close_when_empty()

    def abort(self) -> None:
        """Close at once."""
        self._closing = True
        if self._transport is not None:
            self._transport.abort()

    # Receiving.

    def _is_blocked(self) -> bool:
        """Whether the connection must not dispatch another request now."""
        return (
            self._closing
            or self._responses.is_paused
            or self._pauses.is_paused
            or self._is_stepping
            or self._responses.holds_next_request
            or self._responses.size_bytes > self._login.limits.queued_bytes
            or self._responses.requests >= self._login.limits.requests
        )

    def _serve(self) -> None:
        """Dispatch the received requests and send the ready responses, until neither makes progress."""
        more = True
        while more:
            more = self._take_requests()
            self._send_ready()
            if self._is_blocked():
                self._pause_reading()
                return
        if self._reading_paused and self._transport is not None:
            self._reading_paused = False
            self._transport.resume_reading()

    def _take_requests(self) -> bool:
        """Dispatch the complete frames. Returns True if a limit stopped it, False if it needs more bytes."""
        received = self._received
        position, end, view = 0, received.end, received.view
        login, pauses = self._login, self._pauses
        limits = login.limits
        takes_tokens = login.session is not None and login.session.takes_raw_tokens
        need = 0
        try:
            # A login changes the limits and the framing, so start over when the limits have changed.
            while position < end and not self._is_blocked() and login.limits is limits:
                size = frame_size(view, position, end, limits.request_bytes, 0 if takes_tokens else 1)
                if position + size > end:
                    need = size
                    self._saw_large_frame |= size > RECEIVE_SIZE
                    break
                frame = view[position + SIZE_SIZE : position + size]
                if pauses.quotas.limits and pauses.has_to_wait(frame):
                    break
                if takes_tokens:
                    self._take_token(frame)
                else:
                    size = self._dispatch(frame, position)
                    if pauses.backpressure.ms_per_byte and size:
                        pauses.apply_backpressure(frame, size)
                position += size
        except Exception as error:
            self._on_failure(error)
        if self._closing:
            received.end = 0
            return False
        received.keep(position, need)
        return position < end and need == 0

    def _take_rest(self, decrypt: Callable[[int, memoryview], int]) -> None:
        """Dispatch the requests that the TLS layer still holds after the client has closed.

        uvloop reads some hundred kilobytes ahead, even while reading is paused, and drops them at the end of the
        stream. A producer with `acks=0` would lose its last records.
        """
        received = self._received
        # No response is sent any more, so no request has to wait for one.
        self._responses.holds_next_request = False
        self._serve()
        with suppress(OSError):
            while not self._is_blocked() and (space := received.free_space()) and (size := decrypt(len(space), space)):
                received.end += size
                self._serve()

    def _pause_reading(self) -> None:
        if not self._reading_paused and self._transport is not None:
            self._reading_paused = True
            self._transport.pause_reading()

    # Dispatching.

    def _dispatch(self, frame: memoryview, position: int) -> int:
        """Serve the request at `position`, or the burst that starts with it.

        Returns the number of bytes consumed, which is 0 if the request must wait for earlier ones.
        """
        if self._latencies is not None:
            self._dispatched_s = self._latencies.now_s()
        size = SIZE_SIZE + len(frame)
        header = self._header
        if header is None or (correlation_id := header.correlation_id_of(frame)) is None:
            header, correlation_id = self._read_header(frame)
            if header is None:
                return size
        route, context, body_offset = header.route, header.context, header.size
        responses = self._responses
        if responses.unanswered and responses.unanswered_api_key not in route.overlaps and self._transport is not None:
            responses.holds_next_request = True
            return 0
        decoded = header.try_decode(frame, body_offset, steps.WORK_PER_STEP) or next(_decoding(header, frame))
        if decoded is None:
            # Start over on a copy, because the receive buffer is reused.
            decoding = _decoding(header, bytearray(frame))
            self._is_stepping = True
            on_decoded = partial(self._on_decoded, route, context, correlation_id, len(frame))
            self._step_soon(decoding, on_decoded, self._pauses.buckets_of(context))
            return size
        request = _checked(route, decoded, len(frame))
        is_followed = route.merge is not None and position + size < self._received.end
        if is_followed and (taken := self._handle_merged(route, request, context, position, body_offset)):
            return taken
        self._handle(route, request, context, correlation_id, len(frame))
        return size

    def _read_header(self, frame: memoryview) -> tuple[KnownHeader | None, int]:
        """Return the header and the correlation id. An unsupported version gets its response here, and no header."""
        api_key, version, correlation_id, client_id, body_offset = decode_request_header(frame)
        route = self._login.table.get(api_key)
        if route is None or version not in route.versions:
            if route is None and self._login.reason:
                publish_denial(ConnectionDenial(AuthenticationCause.OTHER_AUTHENTICATION, self._login.reason))
                raise CloseConnection(f"{api_name(api_key)} is rejected because {self._login.reason}")
            if route is None or route.unsupported is None:
                raise CloseConnection(_unsupported_version(api_key, version, client_id, route))
            self._fill(self._append_slot(correlation_id, version, len(frame)), route.unsupported)
            return None, correlation_id
        context = RequestContext(
            version,
            client_id,
            self._listener,
            self._client_address,
            self._login.principal,
            self._host,
            self._login.session,
            self._close_callbacks,
            self._software,
            self.finish,
        )
        self._header = KnownHeader(frame, body_offset, route, context)
        return self._header, correlation_id

    def _on_decoded(
        self, route: Route, context: RequestContext, correlation_id: int, size: int, decoded: tuple[Request[Any], int]
    ) -> None:
        self._is_stepping = False
        if not self._closing:
            self._handle(route, _checked(route, decoded, size), context, correlation_id, size)

    def _handle(
        self, route: Route, request: Request[Any], context: RequestContext, correlation_id: int, size: int
    ) -> None:
        """Serve one request."""
        buckets = self._pauses.buckets_of(context)
        started_ms = 0
        result: HandlerResult[Any] = None
        if buckets is not None:
            started_ms = self._clock.now_ms()
            result = self._pauses.charge_request(request, size, buckets, started_ms)
        if size * route.work_per_byte > steps.WORK_PER_STEP and result is None and route.split is not None:
            result = route.split(request, context)
            self._is_stepping = result is not None
        if result is None:
            result = route.handle(request, context)
        if buckets is not None:
            self._pauses.charge_time(buckets, started_ms)
        if result is not None:
            slot = self._append_slot(correlation_id, context.api_version, size, buckets)
            slot.is_sliced = self._is_stepping
            self._fill_when_ready(slot, route, result)

    def _handle_merged(
        self, route: Route, first: Request[Any], context: RequestContext, position: int, body_offset: int
    ) -> int:
        """Serve the burst that starts with `first`. Returns its size, or 0 if `first` must be served alone."""
        limits, buckets, started_ms = self._login.limits, self._pauses.buckets_of(context), self._clock.now_ms()
        size_max = limits.queued_bytes - self._responses.size_bytes
        if buckets is not None and buckets.produce is not None:
            # End the burst at the quota. The request that exceeds it is served alone, and throttles later requests.
            size_max = int(min(size_max, buckets.produce.left(started_ms)))
        received = self._received.view[position : min(self._received.end, position + size_max)]
        requests_max = limits.requests - self._responses.requests
        served = self._merger.serve(route, first, context, received, body_offset, limits.request_bytes, requests_max)
        if buckets is not None:
            self._pauses.charge_time(buckets, started_ms)
        if served is None:
            return 0
        merged, result = served
        if buckets is not None:
            self._pauses.charge_burst(merged.size - merged.count * SIZE_SIZE, buckets, started_ms)
        if result is not None:
            slot = self._append_slot(0, context.api_version, merged.size, buckets, merged)
            self._fill_when_ready(slot, route, result)
        return merged.size

    def _fill_when_ready(self, slot: Slot, route: Route, result: HandlerResult[Any]) -> None:
        """Fill `slot` with the handler's response, now or when it is ready."""
        assert result is not None, "a request without a response has no slot"
        if self._latencies is not None:
            slot.api_key, slot.started_s = route.api.key, self._dispatched_s
        if isinstance(result, DeferredResponse):
            slot.deferred = result
            result.deliver_to(slot.deliver)
        elif isinstance(result, Coroutine):
            slot.unstarted = result
            slot.deferred = self._spawner.spawn(self._await_response(slot, result), f"{route.api.name} of {self!r}")
        else:
            self._fill(slot, result)
        if slot.buffers is None:
            self._responses.unanswered_api_key = route.api.key

    def _step_soon(self, work: Iterator[Any], on_done: Callable[[Any], None], buckets: ClientBuckets | None) -> None:
        """Advance `work` once in each turn of the event loop until it yields its result, and pass that to `on_done`."""
        assert self._loop is not None
        self._loop.call_soon(self._step, work, on_done, buckets)

    def _step(self, work: Iterator[Any], on_done: Callable[[Any], None], buckets: ClientBuckets | None) -> None:
        if self._transport is None:
            return
        started_ms = self._clock.now_ms()
        try:
            result = next(work)
            if buckets is not None:
                self._pauses.charge_time(buckets, started_ms)
            if result is None:
                self._step_soon(work, on_done, buckets)
                return
            on_done(result)
        except Exception as error:
            self._on_failure(error)
            return
        self.go_on()

    def _take_token(self, frame: memoryview) -> None:
        assert self._login.session is not None, "only SASL listeners take raw tokens"
        result = self._login.session.on_raw_token(bytes(frame))
        slot = self._append_slot(0, 0, len(frame))
        if isinstance(result, DeferredResponse):
            slot.deferred = result
            result.deliver_to(slot.deliver)
        else:
            self._fill(slot, result)

    async def _await_response(self, slot: Slot, result: Coroutine[Any, Any, Response | Encoded | None]) -> None:
        slot.unstarted = None
        work: Awaitable[Response | Encoded | None] = result
        if slot.buckets is not None and slot.buckets.request_time is not None:
            work = Timed(result, self._clock.now_ms, partial(self._pauses.charge_time, slot.buckets))
        try:
            response = await work
        except Exception as error:
            self._on_failure(error)
            return
        if slot.is_sliced:
            self._is_stepping = False
        if response is None:
            slot.deferred = None
            self._responses.fill(slot, [])
            self.go_on()
        else:
            slot.deliver(response)

    def _append_slot(
        self,
        correlation_id: int,
        version: int,
        size: int,
        buckets: ClientBuckets | None = None,
        merged: MergedRequest | None = None,
    ) -> Slot:
        slot = Slot(self._on_response, correlation_id, version, size, buckets, merged)
        self._responses.append(slot)
        return slot

    def _fill(self, slot: Slot, response: Response | Encoded) -> None:
        assert slot.buffers is None, "a request gets only one response"
        if slot.buckets is not None and not isinstance(response, Encoded):
            self._pauses.charge_response(response, slot.buckets)
        if isinstance(response, Encoded):
            self._responses.fill(slot, [response.frame(slot.correlation_id)])
        elif slot.merged is not None:
            self._responses.fill(slot, [slot.merged.responses(response, slot.version)])
        else:
            encoding = begin_response(response, slot.version, slot.correlation_id, steps.WORK_PER_STEP)
            if isinstance(encoding, list):
                self._responses.fill(slot, encoding)
            else:
                self._step_soon(encoding, partial(self._responses.fill, slot), slot.buckets)

    def _on_failure(self, error: Exception) -> None:
        """Close the connection because a request has raised `error`."""
        if isinstance(error, (FrameError, DecodeError, CloseConnection)):
            self._close_with_error(str(error))
        else:
            report_failure(f"a request of {self!r}", error)
            self._close_with_error("a request failed")

    def _close_with_error(self, reason: str) -> None:
        """Close the connection because of a bad request. Responses that are ready are still sent."""
        if not self._closing:
            self._closing = True
            self._owner.warn(f"{self!r}: connection closed: {reason}")
            self._send_ready()
            if self._transport is not None:
                self._transport.close()

    # Responding.

    def _on_response(self, slot: Slot, response: Response | Encoded) -> None:
        """Queue a response. All that arrive in one iteration of the event loop are sent together.

        Encoding is deferred as well, because the caller is in the middle of other work.
        """
        if self._transport is None:
            return
        self._delivered.append((slot, response))
        if len(self._delivered) == 1:
            assert self._loop is not None
            self._owner.outbox.add(self, self._loop)

    def encode_delivered(self) -> None:
        delivered, self._delivered = self._delivered, []
        try:
            for slot, response in delivered:
                self._fill(slot, response)
        except EncodeError as error:
            self._on_failure(error)

    def go_on(self) -> None:
        """Send the ready responses, and dispatch the requests that had to wait."""
        self._send_ready()
        if self._reading_paused and not self._is_blocked():
            self._serve()

    def _send_ready(self) -> None:
        if self._transport is None:
            return
        try:
            self._responses.write_ready(self._transport)
        except OSError as error:
            self._owner.warn(f"{self!r}: connection closed in the middle of a response: {error}")
            self.abort()
        if self._closing:
            self._close_when_empty()

    def _set_unsent(self, size: int) -> None:
        self._owner.add_unsent_bytes(size - self._unsent_bytes)
        self._unsent_bytes = size

    def _close_when_empty(self) -> None:
        transport = self._transport
        if self._closing and self._responses.is_empty and transport is not None and not transport.is_closing():
            transport.close()


def _unsupported_version(api_key: int, version: int, client_id: str | None, route: Route | None) -> str:
    supported = "no version" if route is None else f"versions {route.versions[0]} to {route.versions[-1]}"
    return (
        f"{api_name(api_key)} version {version} is not supported: this broker serves {supported}. "
        f"The client id is {(client_id or '')[:_LOGGED_ID_CHARS_MAX]!r}"
    )


def _decoding(header: KnownHeader, frame: Buffer) -> Iterator[tuple[Request[Any], int] | None]:
    version = header.context.api_version
    return read_message_in_steps(header.route.request, version, frame, header.size, steps.WORK_PER_STEP)


def _checked(route: Route, decoded: tuple[Request[Any], int], size: int) -> Request[Any]:
    """Return the request that was decoded from a frame of `size` bytes. Raises DecodeError if it is truncated."""
    request, end = decoded
    # Ignore trailing bytes, as Kafka does: librdkafka sends three after its Metadata request for all topics.
    if end > size:
        raise DecodeError(route.api.name, "", size, "truncated")
    return request


def _peer(address: object) -> tuple[str, str]:
    """Return the host of a peer's socket address, and its host:port."""
    match address:
        case (str() as host, int() as port, *_):
            host = client_host(host)
            return host, f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        case _:
            return "", "with unknown address"
