"""The principal of one connection, and the APIs and limits that apply before and after its login. No I/O.

`sasl_session` runs the login itself.
"""

from collections.abc import Container, Mapping
from typing import Any, Final, Protocol

from broker.network.limits import ConnectionLimits
from broker.requests.registry import ApiTable, Route
from broker.requests.responses import DeferredResponse, RawToken, SaslHandler
from cluster.security.principals import ANONYMOUS
from cluster.security.scram import ScramMechanism
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.messages.sasl import SASL_AUTHENTICATE, SASL_HANDSHAKE

#: The APIs that a client may use before it has authenticated.
LOGIN_APIS: Final = (SASL_HANDSHAKE.key, API_VERSIONS.key, SASL_AUTHENTICATE.key)


class ConnectionLogin(SaslHandler, Protocol):
    """The SASL session of a connection. It calls the connection's `admit`, `require_login` and `finish`."""

    #: Whether incoming frames are raw SASL tokens without a request header (SaslHandshake version 0).
    takes_raw_tokens: bool

    def on_raw_token(self, token: bytes) -> RawToken | DeferredResponse[Any]: ...

    def on_credentials(self, credentials: Container[tuple[str, ScramMechanism]]) -> None:
        """Called when the cluster's users have changed."""
        ...

    def on_close(self) -> None:
        """Called when the connection has closed."""
        ...


class LoginState:
    """A new connection is anonymous and may use all APIs, until `require` is called."""

    def __init__(self, table: ApiTable, limits: ConnectionLimits) -> None:
        #: The APIs and limits that apply now.
        self.table: Mapping[int, Route] = table
        self.limits = limits
        #: Those that apply once the client has authenticated.
        self._full_table = table
        self._full_limits = limits
        self.principal = ANONYMOUS
        #: Why only the login APIs are allowed; empty if all APIs are.
        self.reason = ""
        #: None on a listener without SASL, and after `close`.
        self.session: ConnectionLogin | None = None

    def require(self, reason: str, session: ConnectionLogin, limits: ConnectionLimits | None) -> None:
        """Allow only the login APIs until `admit` is called, within `limits` if they are given."""
        self.session = session
        self.reason = reason
        self.table = {key: self._full_table[key] for key in LOGIN_APIS if key in self._full_table}
        self.limits = limits or self.limits

    def admit(self, principal: str) -> None:
        self.principal = principal
        self.reason = ""
        self.table, self.limits = self._full_table, self._full_limits

    def close(self) -> None:
        """End the SASL session, and drop the reference to it."""
        if self.session is not None:
            self.session.on_close()
            self.session = None
