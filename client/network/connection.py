"""One connection to one broker: requests out, responses in, matched and in order.

Owns a TCP connection, with TLS and a login where they are asked for, the versions that its broker speaks, and every
request that waits for an answer on it. Requests are pipelined: any number may be under way up to a limit, and they
reach the broker in the order of `start`. A connection fails as a whole: when it is lost, when an answer is late, too
large or not an answer, everything under way fails and the connection is closed for good. Never retries and never knows
a topic.

A login that ends is renewed before: what is sent meanwhile waits until everything before it is answered and the broker
knows us again. Nothing happens while nothing is sent.

Source: the protocol guide; KIP-35 and KIP-511 (ApiVersions), KIP-368 (renewed logins).
"""

import asyncio
import os
import ssl
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeVar, cast

from client import VERSION
from client.errors import BROKER_GONE, AuthenticationError, ClientError, disconnected, timed_out
from cluster.errors import ErrorCode
from cluster.ids import Endpoint
from cluster.seams import Buffer, Clock, Timer
from cluster.wire.frames import FrameError, NeedMore, find_frame
from cluster.wire.headers import decode_correlation_id, decode_response, encode_request
from cluster.wire.messages.api_versions import API_VERSIONS, ApiVersionsRequest, ApiVersionsResponse
from cluster.wire.messages.sasl import SASL_HANDSHAKE
from cluster.wire.primitives import DecodeError
from cluster.wire.schema import Api, Request, Response

if TYPE_CHECKING:  # what most connections do without is imported by those that need it
    from client.security.login import Credentials
    from client.security.mechanisms import Exchange
    from client.security.tls import ClientTls

ResponseT = TypeVar("ResponseT", bound=Response)

#: Requests that may wait for an answer on one connection.
IN_FLIGHT_MAX: Final = 1000
#: Answers up to this size share a buffer and are copied out of it; a larger one is received in its own place.
_SHARED_BUFFER_SIZE: Final = 64 * 1024
#: Bytes that may wait for the network before `is_writable` turns false.
_WRITE_BUFFER_SIZE: Final = 1024 * 1024
_ERROR_CODE_AT: Final = 4
_CORRELATION_ID_MASK: Final = 0x7FFFFFFF
#: How a server of TLS answers what is none.
_TLS_ALERT: Final = b"\x15\x03"
#: The parts of a login's time after which it is renewed, as in Kafka: from here, and up to so much later by chance.
_RENEWED_AFTER: Final = 0.85
_RENEWED_JITTER: Final = 0.1
#: So long before its end nothing more is sent: what arrives too late ends the connection.
_TRAVELS_MS: Final = 250
#: Kafka refuses a login that is renewed again within a second.
_LOGIN_INTERVAL_MS: Final = 1_050


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionSettings:
    """How to open a connection. `frame_size_max` is inclusive."""

    client_id: str
    connect_timeout_ms: int
    request_timeout_ms: int
    frame_size_max: int
    #: None for a connection in the clear.
    tls: "ClientTls | None" = None
    #: None where nobody logs in.
    credentials: "Credentials | None" = None


@dataclass(slots=True, kw_only=True)
class _InFlight:
    correlation_id: int
    #: For people: "Fetch v16".
    label: str
    decode: Callable[[memoryview], Response]
    future: "asyncio.Future[Any]"
    timer: Timer


class _Held(NamedTuple):
    """A request that waits for a login to be renewed."""

    buffers: list[Buffer]
    #: None where no answer comes.
    waiting: _InFlight | None


class _FrameReceiver(asyncio.BufferedProtocol):
    """Cuts what arrives into frames, each in memory of its own, so that records can be views of it."""

    def __init__(
        self,
        frame_size_max: int,
        on_connected: Callable[[asyncio.Transport], None],
        on_frame: Callable[[memoryview], None],
        on_stranger: Callable[[FrameError, bytes], None],
        on_closed: Callable[[Exception | None], None],
        on_writable: Callable[[bool], None],
    ) -> None:
        self._frame_size_max = frame_size_max
        self._on_writable = on_writable
        self._on_connected = on_connected
        self._on_frame = on_frame
        self._on_stranger = on_stranger
        self._on_closed = on_closed
        self._shared = bytearray(_SHARED_BUFFER_SIZE)
        #: Where the next bytes go: the shared buffer, or one made for a single large frame. Filled up to `_end`.
        self._buffer = self._shared
        self._end = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # Other event loops have transports of their own, which only behave like asyncio's.
        self._on_connected(cast(asyncio.Transport, transport))

    def get_buffer(self, sizehint: int) -> memoryview:
        return memoryview(self._buffer)[self._end :]

    def buffer_updated(self, nbytes: int) -> None:
        self._end += nbytes
        try:
            self._cut()
        except FrameError as error:
            self._on_stranger(error, bytes(self._buffer[: len(_TLS_ALERT)]))

    def pause_writing(self) -> None:
        self._on_writable(False)

    def resume_writing(self) -> None:
        self._on_writable(True)

    def connection_lost(self, exc: Exception | None) -> None:
        self._on_closed(exc)

    def _cut(self) -> None:
        buffer, start, end = self._buffer, 0, self._end
        while True:
            found = find_frame(buffer, start, end, self._frame_size_max)
            if isinstance(found, NeedMore):
                break
            if buffer is self._shared:
                self._on_frame(memoryview(bytes(memoryview(buffer)[found.start : found.end])))
            else:
                self._on_frame(memoryview(buffer)[found.start : found.end])
            start = found.end
        if start == 0 and found.size_bytes <= len(buffer):
            return
        # The rest moves to the front of the buffer that the next frame fits into.
        self._buffer = bytearray(found.size_bytes) if found.size_bytes > len(self._shared) else self._shared
        self._buffer[: end - start] = memoryview(buffer)[start:end]
        self._end = end - start


class Connection:
    """Made by `open`; used by one event loop. `endpoint` is the address that was dialled."""

    def __init__(self, endpoint: Endpoint, settings: ConnectionSettings, clock: Clock) -> None:
        self.endpoint = endpoint
        self._subject = f"broker {endpoint}"
        self._settings = settings
        self._clock = clock
        self._versions: dict[int, range] = {}
        #: What the cluster agreed on, by feature, as its broker knew it when it was asked; newer by a higher epoch.
        self.features: Mapping[str, int] = {}
        self.features_epoch = -1
        self._in_flight: deque[_InFlight] = deque()
        self._next_correlation_id = 0
        self._transport: asyncio.Transport | None = None
        self._failure: ClientError | None = None
        self._writable = asyncio.Event()
        self._writable.set()
        self._is_congested = False
        #: The request that follows when the two sides know each other.
        self._first_id = 0
        #: None while the login does not end. On the monotonic clock.
        self._renew_at_ms: int | None = None
        self._trusted_until_ms = 0
        self._logged_in_ms = 0
        self._renewal: asyncio.Task[None] | None = None
        #: What waits for the renewal; None while nothing has to.
        self._held: deque[_Held] | None = None
        self._answered: asyncio.Future[None] | None = None

    @classmethod
    async def open(cls, endpoint: Endpoint, settings: ConnectionSettings, clock: Clock) -> "Connection":
        """Connect, learn the versions that the broker speaks, and log in.

        Raises ClientError(NETWORK_EXCEPTION) when the broker cannot be reached, is none, or is silent: whatever was to
        be asked was not, so that it may be asked elsewhere. Raises AuthenticationError when the two sides do not accept
        each other.
        """
        connection = cls(endpoint, settings, clock)
        try:
            async with asyncio.timeout(settings.connect_timeout_ms / 1000):
                await connection._connect()
                await connection._negotiate()
                if settings.credentials is not None:
                    await connection._log_in(await settings.credentials.begin())
                connection._first_id = connection._next_correlation_id
        except TimeoutError:
            connection.abort("it took too long to connect")
            reason = f"it did not connect and introduce itself within {settings.connect_timeout_ms} ms"
            raise disconnected(connection._subject, reason) from None
        except BaseException:
            connection.abort("it never came to be")
            raise
        return connection

    @property
    def is_open(self) -> bool:
        return self._failure is None

    @property
    def is_writable(self) -> bool:
        """Whether what was sent has left, but for a megabyte at most."""
        return self._writable.is_set()

    async def drained(self) -> None:
        """Wait until `is_writable`, or until the connection is closed."""
        await self._writable.wait()

    @property
    def in_flight(self) -> int:
        """Requests that wait for an answer."""
        return len(self._in_flight) + (len(self._held) if self._held else 0)

    @property
    def oldest_in_flight(self) -> int | None:
        """The correlation id of the request whose response comes next; None if there is none."""
        return self._in_flight[0].correlation_id if self._in_flight else None

    def version_for(self, api: Api, version_max: int | None = None) -> int:
        """The highest version that both sides know, `version_max` at most.

        Raises ClientError(UNSUPPORTED_VERSION) when there is none.
        """
        offered = self._versions.get(api.key, range(0))
        high = min(api.versions.stop, offered.stop) - 1
        if version_max is not None:
            high = min(high, version_max)
        if high < max(api.versions.start, offered.start):
            theirs = f"{offered.start} to {offered.stop - 1}" if offered else "none"
            raise ClientError(
                ErrorCode.UNSUPPORTED_VERSION,
                f"no common version of {api.name}: the broker offers {theirs}",
                subject=self._subject,
                advice="use a broker that offers it",
            )
        return high

    def start(
        self, request: Request[ResponseT], *, timeout_ms: int | None = None, version_max: int | None = None
    ) -> "asyncio.Future[ResponseT]":
        """Send `request` now and return its answer to come; requests arrive in the order of the calls.

        The answer fails with ClientError: NETWORK_EXCEPTION, REQUEST_TIMED_OUT after `timeout_ms` (by default
        request.timeout.ms), or CORRUPT_MESSAGE. Raises ClientError at once when the connection is closed or the broker
        does not know the API. Cancelling the answer leaves the connection intact.
        """
        version = self.version_for(request.api, version_max)
        response_type: type[ResponseT] = request.api.response  # type: ignore[assignment]
        return self._start(request, version, timeout_ms, lambda frame: decode_response(response_type, version, frame))

    async def call(
        self, request: Request[ResponseT], *, timeout_ms: int | None = None, version_max: int | None = None
    ) -> ResponseT:
        """`start`, and wait for the answer. Raises ClientError."""
        return await self.start(request, timeout_ms=timeout_ms, version_max=version_max)

    def tell(self, request: Request[Any], *, version_max: int | None = None) -> None:
        """Send a request that brokers do not answer (acks=0). Raises ClientError when the connection is closed."""
        version = self.version_for(request.api, version_max)
        _, buffers = self._encode(request, version)
        self._send(buffers, None)

    def abort(self, reason: str = "this client closed the connection") -> None:
        """Close; what is under way fails with `reason`. Idempotent."""
        self._fail(reason)

    def _start(
        self,
        request: Request[Any],
        version: int,
        timeout_ms: int | None,
        decode: Callable[[memoryview], Response],
        *,
        is_login: bool = False,
    ) -> "asyncio.Future[Any]":
        if self.in_flight >= IN_FLIGHT_MAX:
            raise disconnected(self._subject, f"{IN_FLIGHT_MAX} requests wait for an answer already")
        correlation_id, buffers = self._encode(request, version)
        wait_ms = self._settings.request_timeout_ms if timeout_ms is None else timeout_ms
        label = f"{request.api.name} v{version}"
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        waiting = _InFlight(
            correlation_id=correlation_id,
            label=label,
            decode=decode,
            future=future,
            timer=self._clock.call_later_ms(wait_ms, lambda: self._on_timeout(future, label, wait_ms)),
        )
        if is_login:
            self._write(buffers, waiting)
        else:
            self._send(buffers, waiting)
        return future

    def _encode(self, request: Request[Any], version: int) -> tuple[int, list[Buffer]]:
        """(correlation id, the request as it goes on the wire). Raises ClientError when the connection is closed."""
        if self._failure is not None:
            raise self._failure
        correlation_id = self._next_correlation_id
        buffers = encode_request(request, version, correlation_id, self._settings.client_id)
        self._next_correlation_id = (correlation_id + 1) & _CORRELATION_ID_MASK
        return correlation_id, buffers

    def _send(self, buffers: list[Buffer], waiting: _InFlight | None) -> None:
        """Write it, or have it wait for the login to be renewed."""
        if self._renew_at_ms is not None:
            self._see_to_login(self._clock.now_ms())
            if self._held is not None:
                self._held.append(_Held(buffers, waiting))
                return
        self._write(buffers, waiting)

    def _write(self, buffers: list[Buffer], waiting: _InFlight | None) -> None:
        assert self._transport is not None
        if waiting is not None:
            self._in_flight.append(waiting)
        self._transport.writelines(buffers)

    async def _connect(self) -> None:
        loop = asyncio.get_running_loop()
        tls, host = self._settings.tls, self.endpoint.host
        options: dict[str, Any] = {} if tls is None else {"ssl": tls.context(), "server_hostname": host}
        try:
            await loop.create_connection(self._receiver, host, self.endpoint.port, **options)
        except OSError as error:
            if tls is not None:
                await self._explain_tls(tls, error)
            raise disconnected(self._subject, f"it cannot be reached: {_os_reason(error)}") from error
        except UnicodeError as error:
            raise disconnected(self._subject, "it cannot be reached: that is no valid host name") from error

    async def _explain_tls(self, tls: "ClientTls", error: OSError) -> None:
        """Raises ClientError when it was TLS that did not come about, and not the connection."""
        from client.security.tls import speaks_plainly

        refused = tls.refusal(error, self.endpoint)
        if refused is not None:
            raise refused from error
        if isinstance(error, ssl.SSLError):
            raise disconnected(self._subject, f"TLS failed: {error.reason or error}") from error
        if not isinstance(error, ConnectionResetError | ConnectionAbortedError):
            return
        # It went away at the first words: as a broker does that ends, or one that takes them for a huge request.
        plain = replace(self._settings, tls=None, credentials=None)
        try:
            (await Connection.open(self.endpoint, plain, self._clock)).abort()
        except ClientError:
            raise disconnected(self._subject, "it closed the connection in the middle of the TLS handshake") from error
        raise speaks_plainly(self.endpoint) from error

    def _receiver(self) -> _FrameReceiver:
        return _FrameReceiver(
            self._settings.frame_size_max,
            self._on_connected,
            self._on_frame,
            self._on_stranger,
            self._on_closed,
            self._on_writable,
        )

    def _on_connected(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        transport.set_write_buffer_limits(high=_WRITE_BUFFER_SIZE)
        if self._failure is not None:
            transport.abort()

    def _on_writable(self, is_writable: bool) -> None:
        self._is_congested = not is_writable
        self._tell_writable()

    def _tell_writable(self) -> None:
        if self._failure is not None or (self._held is None and not self._is_congested):
            self._writable.set()
        else:
            self._writable.clear()

    async def _negotiate(self) -> None:
        """Ask for the broker's versions. One that does not know our version of the question says so in version 0."""
        version = API_VERSIONS.versions.stop - 1
        while True:
            response = await self._ask_versions(version)
            if response.error_code == ErrorCode.NONE:
                break
            offered = [key.max_version for key in response.api_keys if key.api_key == API_VERSIONS.key]
            lower = min(offered[0] if offered else 0, version - 1)
            if response.error_code != ErrorCode.UNSUPPORTED_VERSION or lower < 0:
                raise disconnected(self._subject, f"it refused to tell its versions (error {response.error_code})")
            version = lower
        self._versions = {key.api_key: range(key.min_version, key.max_version + 1) for key in response.api_keys}
        self.features = {feature.name: feature.max_version_level for feature in response.finalized_features}
        self.features_epoch = response.finalized_features_epoch

    async def _ask_versions(self, version: int) -> ApiVersionsResponse:
        def decode(frame: memoryview) -> ApiVersionsResponse:
            error = int.from_bytes(frame[_ERROR_CODE_AT : _ERROR_CODE_AT + 2], "big", signed=True)
            return decode_response(ApiVersionsResponse, 0 if error == ErrorCode.UNSUPPORTED_VERSION else version, frame)

        request = ApiVersionsRequest(client_software_name="blumfeld-python", client_software_version=VERSION)
        answer: ApiVersionsResponse = await self._start(request, version, None, decode)
        return answer

    # Logins.

    async def _log_in(self, exchange: "Exchange") -> None:
        """Raises ClientError; AuthenticationError when the broker does not take us."""
        from client.security.login import log_in, nobody_logs_in

        credentials = self._settings.credentials
        assert credentials is not None
        if SASL_HANDSHAKE.key not in self._versions:
            raise nobody_logs_in(self._subject)
        began_ms = self._clock.now_ms()
        lifetime_ms = await log_in(self._ask_for_login, credentials.mechanism, exchange, self._subject)
        self._logged_in_ms = began_ms
        self._renew_at_ms = None
        if lifetime_ms > 0:
            import random

            part = _RENEWED_AFTER + _RENEWED_JITTER * random.random()
            self._trusted_until_ms = began_ms + lifetime_ms - _TRAVELS_MS
            # Whoever is held back waits for a renewal, which must have begun.
            self._renew_at_ms = min(began_ms + int(lifetime_ms * part), self._trusted_until_ms)

    async def _ask_for_login(self, request: Request[ResponseT]) -> ResponseT:
        """Past everything that waits for the login."""
        version = self.version_for(request.api)
        response_type: type[ResponseT] = request.api.response  # type: ignore[assignment]
        answer: ResponseT = await self._start(
            request, version, None, lambda frame: decode_response(response_type, version, frame), is_login=True
        )
        return answer

    def _see_to_login(self, now_ms: int) -> None:
        """Before something is sent: renew the login if it is time, and hold back what would come too late."""
        assert self._renew_at_ms is not None
        if now_ms >= self._renew_at_ms and self._renewal is None:
            self._renewal = asyncio.get_running_loop().create_task(self._renew(), name=f"login at {self.endpoint}")
        if now_ms >= self._trusted_until_ms:
            self._hold()

    def _hold(self) -> None:
        if self._held is None:
            self._held = deque()
            self._tell_writable()

    async def _renew(self) -> None:
        credentials = self._settings.credentials
        assert credentials is not None
        try:
            # Requests go on while a token is being had.
            async with asyncio.timeout(self._settings.connect_timeout_ms / 1000):
                exchange = await credentials.begin()
            await self._clock.sleep_ms(max(0, self._logged_in_ms + _LOGIN_INTERVAL_MS - self._clock.now_ms()))
            self._hold()
            if self._in_flight:
                self._answered = asyncio.get_running_loop().create_future()
                await self._answered
            await self._log_in(exchange)
        except (ClientError, TimeoutError) as error:
            self._on_not_renewed(error)
        except Exception as error:
            # A fault of ours, or of the program's. Nobody may wait for what never comes.
            self._fail(f"the login could not be renewed: {error!r}")
            raise
        else:
            self._release()
        finally:
            self._renewal = None

    def _on_not_renewed(self, error: ClientError | TimeoutError) -> None:
        now_ms = self._clock.now_ms()
        if self._held is None and not isinstance(error, AuthenticationError):
            # There was no token to be had. There is time left to ask again.
            self._renew_at_ms = now_ms + _LOGIN_INTERVAL_MS
            return
        reason = error.message if isinstance(error, ClientError) else "it took too long"
        told = f"the login could not be renewed: {reason}"
        self._fail(told, error.with_message(told) if isinstance(error, AuthenticationError) else None)

    def _release(self) -> None:
        """Send what waited, in its order."""
        held, self._held = self._held or (), None
        self._tell_writable()
        for each in held:
            self._write(*each)

    # Answers.

    def _on_stranger(self, error: FrameError, begin: bytes) -> None:
        refused: AuthenticationError | None = None
        if begin == _TLS_ALERT and self._settings.tls is None:
            from client.security.tls import wants_tls

            refused = wants_tls(self.endpoint)
        self._fail(f"what arrived is not an answer: {error}", refused)

    def _on_closed(self, error: Exception | None) -> None:
        tls = self._settings.tls
        # With TLS 1.3 a broker says only now what it thinks of a client's certificate.
        refused = None if tls is None else tls.refusal(error, self.endpoint)
        reason = f"the connection was lost: {error}" if error else "the broker closed the connection"
        self._fail(reason, refused, *self._suspicion())

    def _suspicion(self) -> tuple[str, str]:
        """Why a broker may have closed the connection that was only just opened, and what to do then."""
        if not self._versions and self._settings.tls is None:
            return "; perhaps it speaks TLS on this port", "set security.protocol=SSL, or SASL_SSL to log in as well"
        if not self._versions:
            return (
                "; perhaps it does not believe this client's certificate, or wants one",
                "name one that it believes: ssl.keystore.location",
            )
        is_first = bool(self._in_flight) and self._in_flight[0].correlation_id == self._first_id
        if is_first and self._settings.credentials is None:
            protocol = "SASL_PLAINTEXT" if self._settings.tls is None else "SASL_SSL"
            return (
                "; perhaps it wants a login on this port",
                f"set security.protocol={protocol}, sasl.mechanism, sasl.username",
            )
        return "", BROKER_GONE

    def _on_frame(self, frame: memoryview) -> None:
        if self._failure is not None:
            return
        if not self._in_flight:
            self._fail("it answered a question that nobody asked")
            return
        waiting = self._in_flight.popleft()
        waiting.timer.cancel()
        if self._answered is not None and not self._in_flight and not self._answered.done():
            self._answered.set_result(None)
        try:
            correlation_id = decode_correlation_id(frame)
            if correlation_id != waiting.correlation_id:
                raise DecodeError(
                    waiting.label, "correlation_id", 0, f"is {correlation_id}, due is {waiting.correlation_id}"
                )
            if waiting.future.done():
                return
            waiting.future.set_result(waiting.decode(frame))
        except DecodeError as error:
            _set_exception(
                waiting.future,
                ClientError(ErrorCode.CORRUPT_MESSAGE, f"its answer cannot be read: {error}", subject=self._subject),
            )
            self._fail(f"an answer could not be read: {error}")

    def _on_timeout(self, future: "asyncio.Future[Any]", label: str, timeout_ms: int) -> None:
        # Answers come in order, so that what was sent behind this request is late as well.
        _set_exception(future, timed_out(self._subject, f"no answer to {label} within {timeout_ms} ms"))
        self._fail(f"an earlier request on the same connection, {label}, got no answer within {timeout_ms} ms")

    def _fail(
        self, reason: str, refused: AuthenticationError | None = None, perhaps: str = "", advice: str = BROKER_GONE
    ) -> None:
        """`refused` when another connection would fare no better."""
        if self._failure is not None:
            return
        self._failure = refused or disconnected(self._subject, reason + perhaps, advice)
        self._writable.set()
        if self._transport is not None:
            self._transport.abort()
        if self._renewal is not None and self._renewal is not asyncio.current_task():
            self._renewal.cancel()
        lost = [*self._in_flight, *(each.waiting for each in self._held or () if each.waiting is not None)]
        self._in_flight.clear()
        self._held = None
        for waiting in lost:
            waiting.timer.cancel()
            error = disconnected(self._subject, f"{reason}; {waiting.label} has no answer{perhaps}", advice)
            _set_exception(waiting.future, error if refused is None else refused.with_message(refused.message))


def _set_exception(future: "asyncio.Future[Any]", error: ClientError) -> None:
    if not future.done():
        future.set_exception(error)
        # Whoever started a request may have been cancelled meanwhile; then nobody is left to hear of its failure.
        future.exception()


def _os_reason(error: OSError) -> str:
    """The operating system's words, without the address, which is said already."""
    return os.strerror(error.errno) if error.errno and error.errno > 0 else error.strerror or str(error)
