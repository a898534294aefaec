"""SaslHandshake (17) and SaslAuthenticate (36): client authentication.

Versions 0-1 and 0-2. After SaslHandshake version 0 the client sends raw tokens instead of SaslAuthenticate.
SaslAuthenticate version 1 adds the session lifetime (KIP-368). Both are rejected on listeners without SASL. They come
from unauthenticated clients, so no ACL applies.
"""

from typing import Final

from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.wire.messages.sasl import (
    SASL_AUTHENTICATE,
    SASL_HANDSHAKE,
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
    SaslHandshakeRequest,
    SaslHandshakeResponse,
)

_NO_LOGIN: Final = "this listener does not use SASL: set security.protocol to PLAINTEXT or SSL"


class SaslApi:
    @serves(SASL_HANDSHAKE, "0-1")
    def handshake(self, request: SaslHandshakeRequest, context: RequestContext) -> HandlerResult[SaslHandshakeResponse]:
        if context.login is None:
            return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)
        return context.login.on_handshake(request.mechanism, context.api_version)

    @serves(SASL_AUTHENTICATE, "0-2")
    def authenticate(
        self, request: SaslAuthenticateRequest, context: RequestContext
    ) -> HandlerResult[SaslAuthenticateResponse]:
        if context.login is None:
            return SaslAuthenticateResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE, error_message=_NO_LOGIN)
        return context.login.on_authenticate(bytes(request.auth_bytes))
