"""The SASL state machine of one connection. No I/O.

    awaiting handshake ── mechanism ──► awaiting tokens ── last token ──► authenticated ── mechanism ──► awaiting tokens

An authenticated client may re-authenticate, and must when its session expires, with the same mechanism and as the same
user. Any failure closes the connection. Each mechanism is in its own module.

Source: KIP-43, KIP-152, KIP-368; SaslServerAuthenticator of Apache Kafka.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol, TypeAlias

from cluster.errors import ErrorCode
from cluster.security.connection_denials import AuthenticationCause
from cluster.security.principals import user
from cluster.security.scram import ScramMechanism
from cluster.structures.value_class import value_class

#: Kafka's error message for invalid credentials. The name of the mechanism is appended.
INVALID_CREDENTIALS: Final = (
    "Authentication failed during authentication due to invalid credentials with SASL mechanism "
)


@value_class(frozen=True, slots=True)
class Challenge:
    """The client must send another token."""

    data: bytes


@value_class(frozen=True, slots=True)
class Authenticated:
    """The client has authenticated as `name`."""

    name: str
    #: The final token to send to the client.
    data: bytes = b""
    #: The wall-clock time at which the credential expires; None for never.
    expires_ms: int | None = None


@value_class(frozen=True, slots=True)
class LoginFailure:
    """The authentication failed, or the token is malformed."""

    #: The message for the client. It must not reveal whether a user exists.
    client_message: str
    #: The message for the log. It has no secrets and no unknown user names, which may be mistyped passwords.
    reason: str
    code: ErrorCode = ErrorCode.SASL_AUTHENTICATION_FAILED
    cause: AuthenticationCause = AuthenticationCause.OTHER_AUTHENTICATION
    #: Only a user that exists.
    user: str | None = None


def unknown_user(client_message: str) -> LoginFailure:
    return LoginFailure(client_message, "there is no such user", cause=AuthenticationCause.UNKNOWN_USER)


def wrong_password(client_message: str, name: str) -> LoginFailure:
    reason = f"wrong password for user {name!r}"
    return LoginFailure(client_message, reason, cause=AuthenticationCause.WRONG_PASSWORD, user=name)


@value_class(frozen=True, slots=True)
class Undecided:
    """The token cannot be validated yet. Pass it to the exchange again later."""

    #: The message for the log.
    reason: str


class Exchange(Protocol):
    """The server's side of one login with one mechanism."""

    def on_token(self, token: bytes, wall_ms: int) -> Challenge | Authenticated | LoginFailure | Undecided:
        """Process the client's next token. The exchange ends with Authenticated or LoginFailure."""
        ...


@value_class(frozen=True, slots=True)
class LoggedIn:
    """The login has succeeded, and the connection may use all APIs."""

    principal: str
    data: bytes
    #: The session's lifetime; 0 for unlimited.
    session_ms: int


Step: TypeAlias = Challenge | LoggedIn | LoginFailure


@value_class(frozen=True, slots=True, kw_only=True)
class Mechanism:
    """A SASL mechanism that is enabled on a listener."""

    begin: Callable[[], Exchange]
    #: connections.max.reauth.ms: the longest session; 0 for unlimited.
    session_ms_max: int = 0


@dataclass(slots=True)
class Login:
    """The SASL state of one connection."""

    #: The enabled mechanisms by name, in the order in which they are advertised.
    mechanisms: Mapping[str, Mechanism]
    #: The authenticated principal, and the mechanism that it used.
    principal: str | None = None
    _authenticated_with: str = ""
    #: The mechanism of the latest handshake.
    _mechanism_name: str = ""
    _exchange: Exchange | None = field(default=None, repr=False)

    @property
    def is_idle(self) -> bool:
        """Whether the client is authenticated and no re-authentication is in progress."""
        return self.principal is not None and self._exchange is None

    @property
    def scram_credential(self) -> tuple[str, ScramMechanism] | None:
        """The user and the mechanism of the stored credential with which the client has authenticated, if any."""
        mechanism = next((each for each in ScramMechanism if each.sasl_name == self._authenticated_with), None)
        return None if mechanism is None or not self.principal else (self.principal.removeprefix(user("")), mechanism)

    def on_api_versions(self) -> LoginFailure | None:
        """Return the failure if ApiVersions is not allowed now."""
        if self._exchange is None or self.principal is not None:
            return None
        self._exchange = None
        return _illegal_state("received ApiVersions after SaslHandshake")

    def on_handshake(self, name: str) -> LoginFailure | None:
        """Start a login with the mechanism `name`. Returns the failure, if any."""
        if self._exchange is not None:
            self._exchange = None
            return _illegal_state("received SaslHandshake during authentication")
        mechanism = self.mechanisms.get(name)
        if mechanism is None:
            reason = f"mechanism {name[:40]!r} is not enabled; the enabled mechanisms are {', '.join(self.mechanisms)}"
            return LoginFailure(reason, reason, ErrorCode.UNSUPPORTED_SASL_MECHANISM)
        self._mechanism_name = name
        self._exchange = mechanism.begin()
        return None

    def on_token(self, token: bytes, wall_ms: int) -> Step | Undecided:
        """Process the client's next token, or the same token again after Undecided."""
        exchange = self._exchange
        if exchange is None:
            return _illegal_state("received a SASL token before SaslHandshake")
        if self.principal is not None and self._mechanism_name != self._authenticated_with:
            self._exchange = None
            # As in Kafka, reject the changed mechanism here and not in the handshake, because clients take a failed
            # handshake to mean an unsupported mechanism.
            reason = (
                f"SASL mechanism '{self._mechanism_name}' requested by client is not supported for "
                f"re-authentication of mechanism '{self._authenticated_with}'"
            )
            return LoginFailure(reason, reason)
        outcome = exchange.on_token(token, wall_ms)
        if isinstance(outcome, Challenge | Undecided):
            return outcome
        self._exchange = None
        return outcome if isinstance(outcome, LoginFailure) else self._on_authenticated(outcome, wall_ms)

    def _on_authenticated(self, identity: Authenticated, wall_ms: int) -> LoggedIn | LoginFailure:
        principal = user(identity.name)
        if self.principal not in (None, principal):
            reason = "Cannot change principals during re-authentication"
            return LoginFailure(reason, f"{reason}, from {self.principal} to {principal}")
        self.principal = principal
        self._authenticated_with = self._mechanism_name
        limits = [limit for limit in (self.mechanisms[self._mechanism_name].session_ms_max,) if limit > 0]
        if identity.expires_ms is not None:
            limits.append(max(1, identity.expires_ms - wall_ms))
        return LoggedIn(principal, identity.data, min(limits, default=0))


def _illegal_state(reason: str) -> LoginFailure:
    return LoginFailure(reason, reason, ErrorCode.ILLEGAL_SASL_STATE)
