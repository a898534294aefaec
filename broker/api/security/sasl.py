"""SaslHandshake (17) and SaslAuthenticate (36): a client proves who it is.

Versions 0-1 and 0-2: after version 0 of the first one, tokens come without the second; version 1 of the second tells
how long the login holds (KIP-368). On listeners where nobody logs in both are out of place. Asked by clients that are
nobody yet, so no access control list is looked at.
"""

from typing import Final

from broker.requests.registry import serves
from broker.requests.responses import Answer, RequestContext
from cluster.errors import ErrorCode
from cluster.wire.messages.sasl import (
    SASL_AUTHENTICATE,
    SASL_HANDSHAKE,
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
    SaslHandshakeRequest,
    SaslHandshakeResponse,
)

_NO_LOGIN: Final = "nobody logs in on this listener: it takes security.protocol PLAINTEXT or SSL"


class SaslApi:
    @serves(SASL_HANDSHAKE, "0-1")
    def handshake(self, request: SaslHandshakeRequest, context: RequestContext) -> Answer[SaslHandshakeResponse]:
        if context.login is None:
            return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)
        return context.login.on_handshake(request.mechanism, context.api_version)

    @serves(SASL_AUTHENTICATE, "0-2")
    def authenticate(
        self, request: SaslAuthenticateRequest, context: RequestContext
    ) -> Answer[SaslAuthenticateResponse]:
        if context.login is None:
            return SaslAuthenticateResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE, error_message=_NO_LOGIN)
        return context.login.on_authenticate(bytes(request.auth_bytes))
