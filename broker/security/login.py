"""How the client of one connection proves who it is: SASL, one mechanism at a time. Pure.

    wants a handshake ── mechanism ──► wants tokens ── the last one ──► logged in ── mechanism ──► wants tokens again

Who is logged in may, and after a while must, log in again: by the same mechanism, as the same user. Whatever is refused
ends the connection. What each mechanism wants to hear is in a file of its own.

Source: KIP-43, KIP-152, KIP-368; SaslServerAuthenticator of Apache Kafka.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol, TypeAlias

from cluster.errors import ErrorCode
from cluster.security.principals import user
from cluster.value_class import value_class

#: What a client is told that did not prove itself, with the name of its mechanism; in Kafka's words.
WRONG: Final = "Authentication failed during authentication due to invalid credentials with SASL mechanism "


@value_class(frozen=True, slots=True)
class Challenge:
    """The client must send another token."""

    data: bytes


@value_class(frozen=True, slots=True)
class Proven:
    """The client is who it says."""

    name: str
    #: The last word to the client.
    data: bytes = b""
    #: Wall-clock time when the proof is over; None is never.
    expires_ms: int | None = None


@value_class(frozen=True, slots=True)
class Refused:
    """It is not, or the token cannot be read."""

    #: For the client, who must not learn from it whether a user exists.
    told: str
    #: For the log: without secrets, and without names that are none, as people type passwords in their place.
    reason: str
    code: ErrorCode = ErrorCode.SASL_AUTHENTICATION_FAILED


@value_class(frozen=True, slots=True)
class Undecided:
    """The token cannot be judged yet, and is to be shown to the exchange again."""

    #: For the log.
    reason: str


class Exchange(Protocol):
    """One login by one mechanism."""

    def on_token(self, token: bytes, wall_ms: int) -> Challenge | Proven | Refused | Undecided:
        """Never called again after Proven or Refused."""
        ...


@value_class(frozen=True, slots=True)
class LoggedIn:
    """The connection may be used."""

    principal: str
    data: bytes
    #: How long, 0 is for ever.
    session_ms: int


Step: TypeAlias = Challenge | LoggedIn | Refused


@value_class(frozen=True, slots=True, kw_only=True)
class Mechanism:
    """One that is enabled on a listener."""

    begin: Callable[[], Exchange]
    #: connections.max.reauth.ms: the longest session, 0 is for ever.
    session_ms_max: int = 0


@dataclass(slots=True)
class Login:
    """The state of one connection."""

    #: By name, in the order in which clients are told of them.
    mechanisms: Mapping[str, Mechanism]
    #: Who the client has proven to be, and how.
    principal: str | None = None
    _proven_by: str = ""
    #: The mechanism that was agreed on last.
    _name: str = ""
    _exchange: Exchange | None = field(default=None, repr=False)

    @property
    def is_idle(self) -> bool:
        """Whether the client is logged in, and no other login has begun."""
        return self.principal is not None and self._exchange is None

    def on_handshake(self, name: str) -> Refused | None:
        """The client names its mechanism."""
        if self._exchange is not None:
            self._exchange = None
            return _out_of_turn("a mechanism was named in the middle of a login")
        mechanism = self.mechanisms.get(name)
        if mechanism is None:
            reason = f"it asks for the mechanism {name[:40]!r}, and there are {', '.join(self.mechanisms)}"
            return Refused(reason, reason, ErrorCode.UNSUPPORTED_SASL_MECHANISM)
        self._name = name
        self._exchange = mechanism.begin()
        return None

    def on_token(self, token: bytes, wall_ms: int) -> Step | Undecided:
        """The client's next token, or the same one again after Undecided."""
        exchange = self._exchange
        if exchange is None:
            return _out_of_turn("a token came, but no mechanism was agreed on")
        if self.principal is not None and self._name != self._proven_by:
            self._exchange = None
            # Told only now, as by Kafka: clients take a refused handshake for a broker without the mechanism.
            reason = (
                f"SASL mechanism '{self._name}' requested by client is not supported for re-authentication of "
                f"mechanism '{self._proven_by}'"
            )
            return Refused(reason, reason)
        outcome = exchange.on_token(token, wall_ms)
        if isinstance(outcome, Challenge | Undecided):
            return outcome
        self._exchange = None
        return outcome if isinstance(outcome, Refused) else self._on_proof(outcome, wall_ms)

    def _on_proof(self, proof: Proven, wall_ms: int) -> LoggedIn | Refused:
        principal = user(proof.name)
        if self.principal not in (None, principal):
            reason = "Cannot change principals during re-authentication"
            return Refused(reason, f"{reason}, from {self.principal} to {principal}")
        self.principal = principal
        self._proven_by = self._name
        limits = [limit for limit in (self.mechanisms[self._name].session_ms_max,) if limit > 0]
        if proof.expires_ms is not None:
            limits.append(max(1, proof.expires_ms - wall_ms))
        return LoggedIn(principal, proof.data, min(limits, default=0))


def _out_of_turn(reason: str) -> Refused:
    return Refused(reason, reason, ErrorCode.ILLEGAL_SASL_STATE)
