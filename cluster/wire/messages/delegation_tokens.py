"""The schemas of delegation tokens: CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and
DescribeDelegationToken.

Source: KIP-48, KIP-373 (tokens for others).
"""

from __future__ import annotations

from cluster.wire.schema import Api, Array, Request, Response, Struct, field, int16, int32, int64

#: v2 flexible, v3 owners. DescribeDelegationToken has the same versions.
CREATE_DELEGATION_TOKEN = Api(38, "CreateDelegationToken", versions="0-3", flexible="2+")


class CreateDelegationTokenRequest(Request["CreateDelegationTokenResponse"], api=CREATE_DELEGATION_TOKEN):
    owner_principal_type: str | None = field("3+", nullable="3+")
    owner_principal_name: str | None = field("3+", nullable="3+")
    renewers: Array[TokenPrincipal] = field("0+")
    max_lifetime_ms: int64 = field("0+")


class TokenPrincipal(Struct):
    principal_type: str = field("0+")
    principal_name: str = field("0+")


class CreateDelegationTokenResponse(Response, api=CREATE_DELEGATION_TOKEN):
    error_code: int16 = field("0+")
    principal_type: str = field("0+")
    principal_name: str = field("0+")
    token_requester_principal_type: str = field("3+")
    token_requester_principal_name: str = field("3+")
    issue_timestamp_ms: int64 = field("0+")
    expiry_timestamp_ms: int64 = field("0+")
    max_timestamp_ms: int64 = field("0+")
    token_id: str = field("0+")
    hmac: bytes = field("0+")
    throttle_time_ms: int32 = field("0+")


RENEW_DELEGATION_TOKEN = Api(39, "RenewDelegationToken", versions="0-2", flexible="2+")


class RenewDelegationTokenRequest(Request["RenewDelegationTokenResponse"], api=RENEW_DELEGATION_TOKEN):
    hmac: bytes = field("0+")
    renew_period_ms: int64 = field("0+")


class RenewDelegationTokenResponse(Response, api=RENEW_DELEGATION_TOKEN):
    error_code: int16 = field("0+")
    expiry_timestamp_ms: int64 = field("0+")
    throttle_time_ms: int32 = field("0+")


EXPIRE_DELEGATION_TOKEN = Api(40, "ExpireDelegationToken", versions="0-2", flexible="2+")


class ExpireDelegationTokenRequest(Request["ExpireDelegationTokenResponse"], api=EXPIRE_DELEGATION_TOKEN):
    hmac: bytes = field("0+")
    expiry_time_period_ms: int64 = field("0+")


class ExpireDelegationTokenResponse(Response, api=EXPIRE_DELEGATION_TOKEN):
    error_code: int16 = field("0+")
    expiry_timestamp_ms: int64 = field("0+")
    throttle_time_ms: int32 = field("0+")


DESCRIBE_DELEGATION_TOKEN = Api(41, "DescribeDelegationToken", versions="0-3", flexible="2+")


class DescribeDelegationTokenRequest(Request["DescribeDelegationTokenResponse"], api=DESCRIBE_DELEGATION_TOKEN):
    owners: Array[TokenPrincipal] | None = field("0+", nullable="0+")


class DescribeDelegationTokenResponse(Response, api=DESCRIBE_DELEGATION_TOKEN):
    error_code: int16 = field("0+")
    tokens: Array[DescribedDelegationToken] = field("0+")
    throttle_time_ms: int32 = field("0+")


class DescribedDelegationToken(Struct):
    principal_type: str = field("0+")
    principal_name: str = field("0+")
    token_requester_principal_type: str = field("3+")
    token_requester_principal_name: str = field("3+")
    issue_timestamp: int64 = field("0+")
    expiry_timestamp: int64 = field("0+")
    max_timestamp: int64 = field("0+")
    token_id: str = field("0+")
    hmac: bytes = field("0+")
    renewers: Array[TokenPrincipal] = field("0+")
