"""CreateDelegationToken (38), RenewDelegationToken (39), ExpireDelegationToken (40), DescribeDelegationToken (41).

Versions 1-3, and 1-2 for Renew and Expire. Delegation tokens (KIP-48) are not supported. The errors are those of an
Apache Kafka broker without a token secret: DELEGATION_TOKEN_AUTH_DISABLED, or DELEGATION_TOKEN_REQUEST_NOT_ALLOWED for
an unauthenticated client.
"""

from typing import Final

from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode
from cluster.security.principals import ANONYMOUS, USER, name_of
from cluster.wire.messages.delegation_tokens import (
    CREATE_DELEGATION_TOKEN,
    DESCRIBE_DELEGATION_TOKEN,
    EXPIRE_DELEGATION_TOKEN,
    RENEW_DELEGATION_TOKEN,
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
    DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse,
    ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest,
    RenewDelegationTokenResponse,
)

_NEVER: Final = -1


class DelegationTokensApi:
    @serves(CREATE_DELEGATION_TOKEN, "1-3")
    def create(self, request: CreateDelegationTokenRequest, context: RequestContext) -> CreateDelegationTokenResponse:
        requester = name_of(context.principal)
        return CreateDelegationTokenResponse(
            error_code=_error_for(context),
            principal_type=request.owner_principal_type or USER,
            principal_name=request.owner_principal_name or requester,
            token_requester_principal_type=USER,
            token_requester_principal_name=requester,
            issue_timestamp_ms=_NEVER,
            expiry_timestamp_ms=_NEVER,
            max_timestamp_ms=_NEVER,
        )

    @serves(RENEW_DELEGATION_TOKEN, "1-2")
    def renew(self, request: RenewDelegationTokenRequest, context: RequestContext) -> RenewDelegationTokenResponse:
        return RenewDelegationTokenResponse(error_code=_error_for(context), expiry_timestamp_ms=_NEVER)

    @serves(EXPIRE_DELEGATION_TOKEN, "1-2")
    def expire(self, request: ExpireDelegationTokenRequest, context: RequestContext) -> ExpireDelegationTokenResponse:
        return ExpireDelegationTokenResponse(error_code=_error_for(context), expiry_timestamp_ms=_NEVER)

    @serves(DESCRIBE_DELEGATION_TOKEN, "1-3")
    def describe(
        self, request: DescribeDelegationTokenRequest, context: RequestContext
    ) -> DescribeDelegationTokenResponse:
        return DescribeDelegationTokenResponse(error_code=_error_for(context))


def _error_for(context: RequestContext) -> ErrorCode:
    if context.principal == ANONYMOUS:
        return ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    return ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED
