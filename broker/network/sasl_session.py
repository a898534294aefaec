"""Runs the SASL `Login` state machine of each connection, and adds the timing.

Failures are reported after a delay, addresses with many failures back off, a login has a timeout, and sessions expire.
"""

from collections.abc import Callable, Container, Mapping
from typing import Any, Final, Protocol

from broker.network.limits import ConnectionLimits
from broker.requests.responses import DeferredResponse, HandlerResult, RawToken
from broker.security.login import Challenge, LoggedIn, Login, LoginFailure, Mechanism, Step, Undecided
from broker.security.login_backoff import LoginBackoff
from cluster.diagnostics.denials import publish_denial
from cluster.errors import ErrorCode
from cluster.seams import Clock, Timer
from cluster.security.connection_denials import ConnectionDenial
from cluster.security.scram import ScramMechanism
from cluster.wire.messages.api_versions import ApiVersionsResponse
from cluster.wire.messages.sasl import SaslAuthenticateResponse, SaslHandshakeResponse

#: How long a new connection may take to authenticate.
LOGIN_MS_MAX: Final = 60_000
#: How often an undecided token is validated again, and for how long. After that the connection is closed without a
#: response, which makes clients retry.
UNDECIDED_RETRY_MS: Final = 100
UNDECIDED_MS_MAX: Final = 10_000
#: Returned instead of a response: try again after UNDECIDED_RETRY_MS.
_RETRY_LATER: Final = object()


class Connection(Protocol):
    """The methods of a client connection that a login uses."""

    @property
    def host(self) -> str: ...

    def require_login(self, reason: str, login: "SaslSession", limits: ConnectionLimits | None = None) -> None: ...

    def admit(self, principal: str) -> None: ...

    def finish(self) -> None: ...

    def abort(self) -> None: ...

    def warn(self, reason: str) -> None: ...


class SaslAuthenticator:
    """The SASL settings of one listener. `protocol` is the `security.protocol` that its clients need."""

    def __init__(
        self,
        *,
        protocol: str,
        mechanisms: Mapping[str, Mechanism],
        limits: ConnectionLimits,
        backoff: LoginBackoff,
        failure_delay_ms: int,
        clock: Clock,
    ) -> None:
        self.protocol = protocol
        self.mechanisms = mechanisms
        self.limits = limits
        self.backoff = backoff
        #: connection.failed.authentication.delay.ms.
        self.failure_delay_ms = failure_delay_ms
        self.clock = clock

    def receive(self, connection: Connection) -> None:
        """Require a login on a new connection."""
        SaslSession(self, connection)


class SaslSession:
    """The SASL session of one connection: its first login and each re-authentication."""

    def __init__(self, authenticator: SaslAuthenticator, connection: Connection) -> None:
        self._authenticator = authenticator
        self._connection = connection
        self._login = Login(authenticator.mechanisms)
        self.takes_raw_tokens = False
        reason = f"the client has not authenticated: this listener requires security.protocol={authenticator.protocol}"
        connection.require_login(reason, self, authenticator.limits)
        #: The login timeout at first, and then the expiry of the session.
        self._timer: Timer | None = authenticator.clock.call_later_ms(LOGIN_MS_MAX, self._on_login_timeout)

    def on_credentials(self, credentials: Container[tuple[str, ScramMechanism]]) -> None:
        """Differs from Kafka, where a deleted user keeps its connections. A new password closes none."""
        if (used := self._login.scram_credential) is not None and used not in credentials:
            self._connection.warn(f"connection closed: user {used[0]!r} was deleted")
            self._connection.abort()

    def on_close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    # Requests.

    def on_api_versions(self) -> DeferredResponse[ApiVersionsResponse] | None:
        failure = self._login.on_api_versions()
        return None if failure is None else self._fail(failure, lambda: ApiVersionsResponse(error_code=failure.code))

    def on_handshake(self, mechanism: str, version: int) -> HandlerResult[SaslHandshakeResponse]:
        failure = self._login.on_handshake(mechanism)
        if failure is None and version == 0 and self._login.principal is not None:
            failure = LoginFailure("", "SaslHandshake v0 cannot re-authenticate", ErrorCode.ILLEGAL_SASL_STATE)
        response = SaslHandshakeResponse(mechanisms=list(self._authenticator.mechanisms))
        if failure is None:
            self.takes_raw_tokens = version == 0
            return response
        response.error_code = failure.code
        return self._fail(failure, lambda: response)

    def on_authenticate(self, token: bytes) -> HandlerResult[SaslAuthenticateResponse]:
        if self._login.is_idle:
            return SaslAuthenticateResponse(
                error_code=ErrorCode.ILLEGAL_SASL_STATE,
                error_message="already authenticated: re-authentication must start with SaslHandshake",
            )
        result: HandlerResult[SaslAuthenticateResponse] = self._respond_to_token(token, _response)
        return result

    def on_raw_token(self, token: bytes) -> RawToken | DeferredResponse[Any]:
        result: RawToken | DeferredResponse[Any] = self._respond_to_token(token, _raw_token_response)
        return result

    def _respond_to_token(self, token: bytes, response_to: Callable[[Step], Any]) -> Any:
        """Return the response to a token. It is delayed if the token is undecided or the address has to back off."""
        authenticator, host = self._authenticator, self._connection.host
        wait_ms = authenticator.backoff.wait_ms(host, authenticator.clock.now_ms())
        if not wait_ms:
            step = self._step(token)
            if isinstance(step, LoginFailure):
                return self._fail(step, lambda: self._failure_response(response_to(step)))
            if not isinstance(step, Undecided):
                return response_to(step)
            wait_ms = UNDECIDED_RETRY_MS
        deadline_ms = authenticator.clock.now_ms() + wait_ms + UNDECIDED_MS_MAX
        return _Delayed(
            authenticator.clock, wait_ms, lambda: self._delayed_response(response_to, self._step(token), deadline_ms)
        )

    def _step(self, token: bytes) -> Step | Undecided:
        authenticator, host = self._authenticator, self._connection.host
        step = self._login.on_token(token, authenticator.clock.wall_ms())
        if isinstance(step, LoginFailure):
            authenticator.backoff.on_failure(host, authenticator.clock.now_ms())
        if isinstance(step, LoggedIn):
            self.takes_raw_tokens = False
            self._connection.admit(step.principal)
            self._set_timer(step.session_ms, self._on_session_expired)
        return step

    # Failures.

    def _fail(self, failure: LoginFailure, response: Callable[[], Any]) -> DeferredResponse[Any]:
        """Send the failure after the configured delay, and then close the connection."""
        self._report(failure)
        return _Delayed(
            self._authenticator.clock, self._authenticator.failure_delay_ms, response, self._connection.finish
        )

    def _report(self, failure: LoginFailure) -> None:
        publish_denial(ConnectionDenial(failure.cause, failure.reason, failure.user))
        self._connection.warn(f"login failed: {failure.reason}")

    def _delayed_response(self, response_to: Callable[[Step], Any], step: Step | Undecided, deadline_ms: int) -> Any:
        """Return the response to a token that was delayed already. A failure is not delayed a second time."""
        if isinstance(step, Undecided):
            if self._authenticator.clock.now_ms() < deadline_ms:
                return _RETRY_LATER
            self._connection.warn(f"connection closed during authentication: {step.reason}")
            self._connection.abort()
            return None
        if isinstance(step, LoginFailure):
            self._report(step)
            self._connection.finish()
            return self._failure_response(response_to(step))
        return response_to(step)

    def _failure_response(self, response: Any) -> Any:
        if response is None:
            # Raw tokens cannot carry an error, so close the connection.
            self._connection.abort()
        return response

    # Timers.

    def _set_timer(self, delay_ms: int, callback: Callable[[], None]) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._authenticator.clock.call_later_ms(delay_ms, callback) if delay_ms else None

    def _on_login_timeout(self) -> None:
        self._timer = None
        self._connection.warn(f"connection closed: the client did not authenticate within {LOGIN_MS_MAX // 1000} s")
        self._connection.finish()

    def _on_session_expired(self) -> None:
        """Expire the session. As in Kafka, the connection stays open until a request other than a login arrives."""
        self._timer = None
        self._connection.require_login("the session has expired and the client has not re-authenticated", self)


class _Delayed(DeferredResponse[Any]):
    """A response that `make` builds after a delay. `on_start` is called when the connection starts waiting for it."""

    def __init__(
        self, clock: Clock, delay_ms: int, make: Callable[[], Any], on_start: Callable[[], None] | None = None
    ) -> None:
        super().__init__()
        self._clock = clock
        self._delay_ms = delay_ms
        self._make = make
        self._on_start = on_start
        self._timer: Timer | None = None

    def deliver_to(self, deliver: Callable[[Any], None]) -> None:
        super().deliver_to(deliver)
        if self._on_start is not None:
            self._on_start()
        self._timer = self._clock.call_later_ms(self._delay_ms, self._on_time)

    def abandon(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _on_time(self) -> None:
        response = self._make()
        if response is _RETRY_LATER:
            self._timer = self._clock.call_later_ms(UNDECIDED_RETRY_MS, self._on_time)
        elif response is not None:
            self.complete(response)


def _response(step: Step) -> SaslAuthenticateResponse:
    match step:
        case Challenge():
            return SaslAuthenticateResponse(error_message="", auth_bytes=step.data)
        case LoggedIn():
            return SaslAuthenticateResponse(error_message="", auth_bytes=step.data, session_lifetime_ms=step.session_ms)
        case LoginFailure():
            return SaslAuthenticateResponse(error_code=step.code, error_message=step.client_message)


def _raw_token_response(step: Step) -> RawToken | None:
    return None if isinstance(step, LoginFailure) else RawToken(step.data)
