"""A client of a SASL listener."""

import asyncio
from typing import TypeVar

from broker.network.connection import ClientConnection
from broker.network.limits import ConnectionLimits
from broker.network.sasl_session import SaslAuthenticator
from broker.security.login import Mechanism
from broker.security.login_backoff import LoginBackoff
from broker.security.plain import PlainExchange
from cluster.wire.headers import decode_response
from cluster.wire.messages.sasl import (
    SaslAuthenticateRequest,
    SaslHandshakeRequest,
)
from cluster.wire.schema import Response
from tests.unit.broker.api.rig import turn
from tests.unit.broker.network.wire_rig import Client, frames, sent

FAILURE_MS = 100
RIGHT, INVALID_CREDENTIALS = b"\0alice\0alice-secret", b"\0alice\0wrong"
ResponseT = TypeVar("ResponseT", bound=Response)


class SaslClient(Client):
    """A client of a SASL listener. By default the listener accepts alice with PLAIN."""

    def __init__(self, backoff: LoginBackoff | None = None, session_ms: int = 0, mechanisms=None) -> None:
        self._backoff = LoginBackoff(FAILURE_MS) if backoff is None else backoff
        plain = Mechanism(begin=lambda: PlainExchange({"alice": "alice-secret"}), session_ms_max=session_ms)
        self._mechanisms = mechanisms or {"PLAIN": plain}
        super().__init__(receive=self._receive)

    def _receive(self, connection: ClientConnection, _transport: asyncio.Transport) -> None:
        SaslAuthenticator(
            protocol="SASL_PLAINTEXT",
            mechanisms=self._mechanisms,
            limits=ConnectionLimits(request_bytes=1000, queued_bytes=1000, requests=1),
            backoff=self._backoff,
            failure_delay_ms=FAILURE_MS,
            clock=self.clock,
        ).receive(connection)

    def last(self, kind: type[ResponseT], version: int) -> ResponseT:
        return decode_response(kind, version, frames(self.received)[-1])

    async def after(self, delay_ms: int) -> None:
        self.clock.advance(delay_ms)
        await turn()


def shake(version: int = 1, mechanism: str = "PLAIN") -> bytes:
    return sent(SaslHandshakeRequest(mechanism=mechanism), version, 1)


def prove(token: bytes = RIGHT, version: int = 1) -> bytes:
    return sent(SaslAuthenticateRequest(auth_bytes=token), version, 2)
