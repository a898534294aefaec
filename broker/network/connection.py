"""One client connection: bytes in, requests to their handlers, responses out in the order of the requests.

Owns the receive buffer, the line of responses that are due, and the limits of one connection. Requests are dispatched
while their bytes still lie in the receive buffer: a handler that keeps anything of a records field longer than its call
must copy it. Reading stops while too much is in flight or the client does not take its responses, so one connection
never holds more than its limits and one response on top. Never decides what a response says.

Every request is answered once, in order, or not at all because the connection closes; `acks=0` has no answer.
Source: the protocol guide; KIP-511 (unsupported versions).
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import dataclass
from typing import Any, Final, Protocol, cast

from broker.api.produce.bursts import Burst, find_burst
from broker.quotas.client_quotas import Allowance
from broker.quotas.request_throttle import Toll
from broker.requests.registry import ApiTable, Route
from broker.requests.responses import (
    Answer,
    BareToken,
    BurstRefused,
    CloseConnection,
    Encoded,
    Later,
    LoginWay,
    RequestContext,
)
from cluster.net.payload_writer import PayloadWriter
from cluster.net.receive_buffer import RECEIVE_SIZE, ReceiveBuffer
from cluster.seams import Buffer, Clock, Payload, Spawner, Task
from cluster.security.hosts import client_host
from cluster.security.principals import ANONYMOUS
from cluster.wire.codec import read_message
from cluster.wire.frames import SIZE_SIZE, FrameError, NeedMore, find_frame
from cluster.wire.headers import encode_response
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.messages.produce import ProduceRequest, ProduceResponse
from cluster.wire.messages.sasl import SASL_AUTHENTICATE, SASL_HANDSHAKE
from cluster.wire.primitives import DecodeError, EncodeError
from cluster.wire.registry import api_name
from cluster.wire.requests import decode_request_header
from cluster.wire.schema import Request, Response

log = logging.getLogger(__name__)

#: Bytes of the buffer that a connection begins with, and goes back to when nothing comes for a while: of thousands most
#: are idle.
IDLE_SIZE: Final = 4 * 1024
_IDLE_MS: Final = 10_000
#: Unanswered requests of one connection, however small.
REQUESTS_IN_FLIGHT_MAX: Final = 4096
#: The transport asks for a pause of writing above the first, and for its end below the second.
WRITE_BUFFER_HIGH: Final = 1024 * 1024
WRITE_BUFFER_LOW: Final = 256 * 1024
#: Bytes handed to the transport at a time, before looking whether it still wants more.
_WRITE_STEP: Final = 1024 * 1024
#: Responses that are together no larger are joined: one buffer more costs the transport as much.
_JOINED_SIZE_MAX: Final = 16 * 1024
#: What a client may ask for that has not logged in.
LOGIN_APIS: Final = (SASL_HANDSHAKE.key, API_VERSIONS.key, SASL_AUTHENTICATE.key)

#: Called with a connection that has come: who does not stay nobody is admitted, confined or sent away.
Receive = Callable[["ClientConnection", asyncio.Transport], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionLimits:
    """Of one connection, in bytes."""

    #: socket.request.max.bytes: the largest frame.
    request_bytes: int
    #: queued.max.request.bytes: requests that are not answered, and answers that are not sent.
    queued_bytes: int
    #: Unanswered requests, however small.
    requests: int = REQUESTS_IN_FLIGHT_MAX


class ConnectionOwner(Protocol):
    """Who counts the connections and hears why they end."""

    def on_open(self, connection: "ClientConnection") -> bool:
        """Whether there is room for one more."""
        ...

    def on_close(self, connection: "ClientConnection") -> None: ...

    def on_unsent(self, change: int) -> None:
        """So many bytes more (or fewer) are kept for clients that do not take them."""
        ...

    def complain(self, text: str) -> None:
        """Log one line about a client's behaviour, or keep quiet when there are too many."""
        ...


class ConnectionLogin(LoginWay, Protocol):
    """How the client proves who it is, where it has to. It calls `admit`, `confine` and `finish`."""

    #: Frames are tokens and nothing else.
    takes_bare_tokens: bool

    def on_bare_token(self, token: bytes) -> BareToken | Later[Any]: ...

    def on_close(self) -> None:
        """The connection is gone."""
        ...


class _Slot:
    """The place of one response in the line, or of those to one burst."""

    __slots__ = (
        "_connection",
        "allowance",
        "buffers",
        "burst",
        "correlation_id",
        "later",
        "requests",
        "size",
        "version",
    )

    def __init__(
        self,
        connection: "ClientConnection",
        correlation_id: int,
        version: int,
        size: int,
        allowance: Allowance | None,
        burst: Burst | None,
    ) -> None:
        self._connection = connection
        self.correlation_id = correlation_id
        self.version = version
        #: Bytes of the request, and of the response once it is encoded.
        self.size = size
        #: What quotas leave to the client; None where none is to be heeded.
        self.allowance = allowance
        self.burst = burst
        self.requests = 1 if burst is None else len(burst.correlation_ids)
        #: None until there is a response; a deque if some of it is unread.
        self.buffers: list[Buffer] | deque[Payload] | None = None
        #: What must be told when the connection goes first.
        self.later: Later[Any] | Task | None = None

    def deliver(self, response: Response | Encoded) -> None:
        """The response has come."""
        self.later = None
        self._connection.on_response(self, response)


class ClientConnection(asyncio.BufferedProtocol):
    """See the module. Lives on one event loop; nothing in it is called from elsewhere."""

    def __init__(
        self,
        *,
        listener: str,
        table: ApiTable,
        limits: ConnectionLimits,
        owner: ConnectionOwner,
        clock: Clock,
        spawner: Spawner,
        toll: Toll,
        receive: Receive | None = None,
    ) -> None:
        self._toll = toll
        self._quotas = toll.allowances
        #: A quota is used up: no request is taken up for a while.
        self._silent = False
        self._listener = listener
        #: What may be asked now, and within which limits; and all that may ever be.
        self._table: Mapping[int, Route] = table
        self._limits = limits
        self._full_table = table
        self._full_limits = limits
        #: Why not everything may be asked.
        self._confined = ""
        self._receive = receive
        self._login: ConnectionLogin | None = None
        self._principal = ANONYMOUS
        self._owner = owner
        self._clock = clock
        self._spawner = spawner
        self._transport: asyncio.Transport | None = None
        #: From the first response on that has unread bytes.
        self._files: PayloadWriter | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._client_address = ""
        self._host = ""
        #: Of the last request: most that follow it say the same of themselves.
        self._context: RequestContext | None = None
        self._received = ReceiveBuffer(IDLE_SIZE)
        #: A frame has needed more than RECEIVE_SIZE since the last `shrink`.
        self._long_frames = False
        self._slots: deque[_Slot] = deque()
        #: Sums over `_slots`.
        self._queued_bytes = 0
        self._queued_requests = 0
        #: Requests of a refused burst that are still to be served one by one.
        self._refused_requests = 0
        self._reading_paused = False
        self._writing_paused = False
        #: Bytes that the transport held when it asked for a pause; 0 while it does not.
        self._unsent_bytes = 0
        #: Responses that have come and are to be encoded; when there are any, `_on_send_due` is scheduled.
        self._delivered: list[tuple[_Slot, Response | Encoded]] = []
        #: No more requests are taken: the connection is closed, or closes after what is in the line.
        self._closing = False
        #: Monotonic time of the last byte received, or sent after a pause.
        self.last_active_ms = 0

    # What the transport calls.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports have the methods of asyncio's, but are none of them.
        transport = cast(asyncio.Transport, transport)
        self._transport = transport
        self._loop = asyncio.get_running_loop()
        self._host, self._client_address = _peer(transport.get_extra_info("peername"))
        self.last_active_ms = self._clock.now_ms()
        transport.set_write_buffer_limits(high=WRITE_BUFFER_HIGH, low=WRITE_BUFFER_LOW)
        if not self._owner.on_open(self):
            self.abort()
        elif self._receive is not None:
            self._receive(self, transport)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._received.room()

    def buffer_updated(self, nbytes: int) -> None:
        self.last_active_ms = self._clock.now_ms()
        self._received.end += nbytes
        self._serve()

    def eof_received(self) -> bool:
        """Nobody closes one direction only: the transport closes the other."""
        return False

    def pause_writing(self) -> None:
        self._writing_paused = True
        if self._transport is not None:
            self._set_unsent(self._transport.get_write_buffer_size())

    def resume_writing(self) -> None:
        self._writing_paused = False
        self._set_unsent(0)
        self.last_active_ms = self._clock.now_ms()
        self._send_ready()
        self._serve()

    def connection_lost(self, exc: Exception | None) -> None:
        self._closing = True
        slots, self._slots = self._slots, deque()
        self._delivered.clear()
        self._queued_bytes = self._queued_requests = 0
        self._set_unsent(0)
        if self._login is not None:
            self._login.on_close()
            # Each knows the other.
            self._login = self._context = None
        for slot in slots:
            match slot.later:
                case None:
                    pass
                case Later() as later:
                    later.abandon()
                case task:
                    task.cancel()
        if self._files is not None:
            self._files.close()
            self._files = None
        self._transport = None
        self._received = ReceiveBuffer(0)
        self._owner.on_close(self)

    # What its owner calls.

    def __repr__(self) -> str:
        return f"client {self._client_address} on {self._listener}"

    @property
    def listener(self) -> str:
        """The name of the one that it came in on."""
        return self._listener

    @property
    def host(self) -> str:
        """The client's IP address."""
        return self._host

    def complain(self, reason: str) -> None:
        """Log a line about this client, if there are not too many."""
        self._owner.complain(f"{self!r}: {reason}")

    @property
    def idle(self) -> bool:
        """Whether it waits for the client alone: for a request, or for the client to take its responses."""
        return self._writing_paused or not self._slots

    def shrink(self) -> None:
        """Give back what long frames needed, if there were none since the last call; of an idle buffer more."""
        is_idle = self._clock.now_ms() - self.last_active_ms >= _IDLE_MS
        size = IDLE_SIZE if is_idle else RECEIVE_SIZE
        received = self._received
        if not self._long_frames and received.end == 0 and len(received.view) > size:
            received.resize(size)
        self._long_frames = False

    def confine(self, reason: str, login: ConnectionLogin, limits: ConnectionLimits | None = None) -> None:
        """Until `admit` the client may log in and do nothing else, because of `reason`."""
        self._login = login
        self._confined = reason
        self._table = {key: self._full_table[key] for key in LOGIN_APIS if key in self._full_table}
        self._limits = limits or self._limits
        self._context = None

    def admit(self, principal: str) -> None:
        """The client has proven who it is, and may ask for everything."""
        self._principal = principal
        self._confined = ""
        self._table, self._limits = self._full_table, self._full_limits
        self._context = None

    def finish(self) -> None:
        """Take no more requests, and close when those in flight are answered."""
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

    @property
    def _blocked(self) -> bool:
        """Whether no request may be taken up now."""
        return (
            self._closing
            or self._writing_paused
            or self._silent
            or self._queued_bytes > self._limits.queued_bytes
            or self._queued_requests >= self._limits.requests
        )

    def _serve(self) -> None:
        """Take up what was received and send what is ready, until neither goes on."""
        more = True
        while more:
            more = self._take_requests()
            self._send_ready()
            if self._blocked:
                self._pause_reading()
                return
        self._resume_reading()

    def _take_requests(self) -> bool:
        """Dispatch whole frames; returns whether it stopped at a limit and not for want of bytes."""
        received = self._received
        position, end, view = 0, received.end, received.view
        limits = self._limits
        size_max = limits.request_bytes
        takes_tokens = self._login is not None and self._login.takes_bare_tokens
        size_min = 0 if takes_tokens else 1
        need = 0
        try:
            # Who logs in may send longer frames from then on, and other ones.
            while position < end and not self._blocked and self._limits is limits:
                frame = find_frame(view, position, end, size_max, size_min)
                if isinstance(frame, NeedMore):
                    need = frame.size_bytes
                    break
                if self._quotas.limits and self._has_to_wait(view[frame.start : frame.end]):
                    break
                if takes_tokens:
                    self._take_token(view[frame.start : frame.end])
                    position = frame.end
                else:
                    position += self._dispatch(view[frame.start : frame.end], position)
        except (FrameError, DecodeError, CloseConnection) as error:
            self._refuse(str(error))
        except Exception:
            log.exception("%r: a request failed in a way that nobody foresaw", self)
            self._refuse("a request failed")
        if self._closing:
            received.end = 0
            return False
        received.keep(position, need)
        self._long_frames |= need > RECEIVE_SIZE
        return position < end and need == 0

    def _pause_reading(self) -> None:
        if not self._reading_paused and self._transport is not None:
            self._reading_paused = True
            self._transport.pause_reading()

    def _resume_reading(self) -> None:
        if self._reading_paused and self._transport is not None:
            self._reading_paused = False
            self._transport.resume_reading()

    # Dispatching.

    def _dispatch(self, frame: memoryview, position: int) -> int:
        """Serve the request that was received at `position`, or the burst that it begins; returns the bytes taken."""
        size = SIZE_SIZE + len(frame)
        api_key, version, correlation_id, client_id, body_offset = decode_request_header(frame)
        route = self._table.get(api_key)
        if route is None or version not in route.versions:
            if route is None and self._confined:
                raise CloseConnection(f"{api_name(api_key)} is not answered, as {self._confined}")
            if route is None or route.unsupported is None:
                raise CloseConnection(f"{api_name(api_key)} version {version} is not served")
            self._fill(self._append_slot(correlation_id, version, len(frame)), route.unsupported)
            return size
        request, end = read_message(route.request, version, frame, body_offset)
        # Bytes behind a request are let pass, as Kafka does: librdkafka's question about all topics has three of them.
        if end > len(frame):
            raise DecodeError(route.api.name, "", len(frame), "truncated")
        context = self._context
        if context is None or context.api_version != version or context.client_id != client_id:
            context = self._context = RequestContext(
                version, client_id, self._listener, self._client_address, self._principal, self._host, self._login
            )
        allowance = self._toll.of(context, self._clock.now_ms()) if self._quotas.limits else None
        if position + size < self._received.end and (
            taken := self._try_burst(route, request, context, position, body_offset, allowance)
        ):
            return taken
        if allowance is None:
            answer = route.handle(request, context)
        else:
            answer = self._handle_within_quotas(route, request, context, len(frame), allowance)
        if answer is not None:
            self._expect(self._append_slot(correlation_id, version, len(frame), allowance), route, answer)
        return size

    def _try_burst(
        self,
        route: Route,
        first: Request[Any],
        context: RequestContext,
        position: int,
        body_offset: int,
        allowance: Allowance | None,
    ) -> int:
        """Serve the burst that begins with `first`; returns its bytes, or 0 if `first` is to be served alone."""
        if self._refused_requests:
            self._refused_requests -= 1
            return 0
        if not isinstance(first, ProduceRequest):
            return 0
        limits, version = self._limits, context.api_version
        size_max = limits.queued_bytes - self._queued_bytes
        began_ms = self._clock.now_ms()
        if allowance is not None and allowance.produce is not None:
            # The request that exceeds a quota is served alone, and throttles those behind it.
            size_max = int(min(size_max, allowance.produce.left(began_ms)))
        received = self._received.view[position : min(self._received.end, position + size_max)]
        room = limits.requests - self._queued_requests
        found = find_burst(received, first, version, body_offset, limits.request_bytes, room)
        if found is None:
            return 0
        burst, request = found
        count = len(burst.correlation_ids)
        try:
            answer = route.handle(request, context)
        except BurstRefused:
            self._refused_requests = count - 1
            return 0
        finally:
            if allowance is not None:
                self._count_work(allowance, began_ms)
        if allowance is not None:
            self._toll.on_write(burst.size - count * SIZE_SIZE, allowance, began_ms)
        if answer is not None:
            self._expect(self._append_slot(0, version, burst.size, allowance, burst), route, answer)
        return burst.size

    def _expect(self, slot: _Slot, route: Route, answer: Answer[Any]) -> None:
        """Fill `slot` with `answer`, now or when it has come."""
        assert answer is not None, "a request without an answer has no slot"
        if isinstance(answer, Later):
            slot.later = answer
            answer.deliver_to(slot.deliver)
        elif isinstance(answer, Coroutine):
            slot.later = self._spawner.spawn(self._await_answer(slot, answer), f"{route.api.name} of {self!r}")
        else:
            self._fill(slot, answer)

    def _handle_within_quotas(
        self, route: Route, request: Request[Any], context: RequestContext, size: int, allowance: Allowance
    ) -> Answer[Any]:
        began_ms = self._clock.now_ms()
        answer = self._toll.on_request(request, size, allowance, began_ms) or route.handle(request, context)
        self._count_work(allowance, began_ms)
        return answer

    def _count_work(self, allowance: Allowance, began_ms: int) -> None:
        """Charge the time since `began_ms` to the client, and throttle it if it has exceeded a quota."""
        now_ms = self._clock.now_ms()
        self._toll.on_work(now_ms - began_ms, allowance, now_ms)
        self._fall_silent()

    def _has_to_wait(self, frame: memoryview) -> bool:
        """Whether the quotas do not allow a request yet."""
        waits = self._toll.has_to_wait(int.from_bytes(frame[:2], "big"), self._clock.now_ms())
        if waits:
            self._fall_silent()
        return waits

    def _fall_silent(self) -> None:
        """Take up no request for as long as the quotas say."""
        silent_ms = self._toll.silent_ms(self._clock.now_ms())
        if silent_ms > 0 and not self._silent:
            self._silent = True
            self._clock.call_later_ms(silent_ms, self._end_silence)

    def _end_silence(self) -> None:
        self._silent = False
        self._fall_silent()
        if not self._silent and self._transport is not None:
            self._serve()

    def _take_token(self, frame: memoryview) -> None:
        assert self._login is not None, "there are no tokens where nobody logs in"
        answer = self._login.on_bare_token(bytes(frame))
        slot = self._append_slot(0, 0, len(frame))
        if isinstance(answer, Later):
            slot.later = answer
            answer.deliver_to(slot.deliver)
        else:
            self._fill(slot, answer)

    async def _await_answer(self, slot: _Slot, answer: Coroutine[Any, Any, Response | Encoded]) -> None:
        try:
            response = await answer
        except Exception:
            log.exception("%r: a request failed in a way that nobody foresaw", self)
            self._refuse("a request failed")
            return
        slot.deliver(response)

    def _append_slot(
        self,
        correlation_id: int,
        version: int,
        size: int,
        allowance: Allowance | None = None,
        burst: Burst | None = None,
    ) -> _Slot:
        slot = _Slot(self, correlation_id, version, size, allowance, burst)
        self._slots.append(slot)
        self._queued_bytes += size
        self._queued_requests += slot.requests
        return slot

    def _pop_slot(self) -> None:
        slot = self._slots.popleft()
        self._queued_bytes -= slot.size
        self._queued_requests -= slot.requests

    def _fill(self, slot: _Slot, response: Response | Encoded) -> None:
        assert slot.buffers is None, "a request is answered once"
        if slot.allowance is not None and not isinstance(response, Encoded):
            self._toll.on_response(response, slot.allowance, self._clock.now_ms())
            self._fall_silent()
        if isinstance(response, Encoded):
            slot.buffers = [response.frame(slot.correlation_id)]
        elif slot.burst is not None:
            slot.buffers = [slot.burst.responses(cast(ProduceResponse, response), slot.version)]
        else:
            slot.buffers = encode_response(response, slot.version, slot.correlation_id)
            if len(slot.buffers) > 1 and not all(isinstance(buffer, Buffer) for buffer in slot.buffers):
                slot.buffers = deque(slot.buffers)
        buffers = slot.buffers
        size = len(buffers[0]) if len(buffers) == 1 else sum(map(len, buffers))
        slot.size += size
        self._queued_bytes += size

    def _refuse(self, reason: str) -> None:
        """Close because of what the client sent. Responses that are ready still leave."""
        if not self._closing:
            self._closing = True
            self._owner.complain(f"{self!r}: connection closed: {reason}")
            self._send_ready()
            if self._transport is not None:
                self._transport.close()

    # Answering.

    def on_response(self, slot: _Slot, response: Response | Encoded) -> None:
        """A slot's response has come. Those that come during one turn of the event loop leave together.

        Whoever brings it is in the middle of something else, so encoding waits as well.
        """
        if self._transport is None:
            return
        self._delivered.append((slot, response))
        if len(self._delivered) == 1:
            assert self._loop is not None
            self._loop.call_soon(self._on_send_due)

    def _on_send_due(self) -> None:
        delivered, self._delivered = self._delivered, []
        try:
            for slot, response in delivered:
                self._fill(slot, response)
        except EncodeError:
            log.exception("%r: a response cannot be encoded", self)
            self._refuse("a request failed")
            return
        self._send_ready()
        if self._reading_paused and not self._blocked:
            self._serve()

    def _send_ready(self) -> None:
        """Hand the responses at the head of the line to the transport, as far as it wants them."""
        slots, transport = self._slots, self._transport
        while slots and slots[0].buffers is not None and not self._writing_paused and transport is not None:
            if isinstance(slots[0].buffers, deque):
                self._send_with_files(slots[0].buffers, transport)
                if slots[0].buffers or transport.is_closing():
                    return
                self._pop_slot()
                continue
            batch: list[Buffer] = []
            size = 0
            while slots and size < _WRITE_STEP:
                slot = slots[0]
                buffers = slot.buffers
                if not isinstance(buffers, list):
                    break
                self._pop_slot()
                size += sum(map(len, buffers))
                batch += buffers
            if len(batch) == 1:
                transport.write(batch[0])
            elif size <= _JOINED_SIZE_MAX:
                transport.write(b"".join(batch))
            else:
                transport.writelines(batch)
        if self._closing:
            self._close_when_empty()

    def _send_with_files(self, payloads: deque[Payload], transport: asyncio.Transport) -> None:
        """Send as much of a response as leaves at once."""
        if self._files is None:
            self._files = PayloadWriter(transport)
        try:
            self._files.write(payloads)
        except OSError as error:
            self._owner.complain(f"{self!r}: connection closed in the middle of a response: {error}")
            self.abort()

    def _set_unsent(self, size: int) -> None:
        self._owner.on_unsent(size - self._unsent_bytes)
        self._unsent_bytes = size

    def _close_when_empty(self) -> None:
        if self._closing and not self._slots and self._transport is not None and not self._transport.is_closing():
            self._transport.close()


def _peer(address: object) -> tuple[str, str]:
    """The host of a peer's socket address, and host:port."""
    match address:
        case (str() as host, int() as port, *_):
            host = client_host(host)
            return host, f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        case _:
            return "", "of unknown address"
