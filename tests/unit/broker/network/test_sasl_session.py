"""A SASL connection: requests before and after authentication, failures and timeouts."""

import struct

import pytest

from broker.network.sasl_session import LOGIN_MS_MAX
from broker.security.login_backoff import DELAY_INTERVALS_MAX, FREE_FAILURES, LoginBackoff
from cluster.errors import ErrorCode
from cluster.wire.headers import decode_response
from cluster.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from cluster.wire.messages.sasl import (
    SaslAuthenticateResponse,
    SaslHandshakeResponse,
)
from tests.unit.broker.network.sasl_client import FAILURE_MS, INVALID_CREDENTIALS, RIGHT, SaslClient, prove, shake
from tests.unit.broker.network.wire_rig import Client, frames, heartbeat, on_loop, sent


def alone(token: bytes) -> bytes:
    return struct.pack(">i", len(token)) + token


@on_loop
async def test_an_authenticated_client_is_served_under_its_principal() -> None:
    client = SaslClient()
    client.send(sent(ApiVersionsRequest(), 0, 0) + shake() + prove() + heartbeat(3))
    assert client.answered == [0, 1, 2, 3]
    assert client.handlers.contexts[0].principal == "User:alice"
    assert not client.transport.closed


@on_loop
async def test_other_requests_are_rejected_before_authentication() -> None:
    for before in (b"", shake()):
        client = SaslClient()
        client.send(before + heartbeat(3) + shake() + prove())
        assert client.transport.closed
        assert client.handlers.seen == []
        (error_text,) = client.owner.complaints
        assert "Heartbeat is rejected because the client has not authenticated" in error_text
        assert "security.protocol=SASL_PLAINTEXT" in error_text


@on_loop
async def test_api_versions_after_the_handshake_ends_the_login():
    client = SaslClient()
    client.send(shake() + sent(ApiVersionsRequest(), 0, 2))
    await client.after(FAILURE_MS)
    assert client.last(ApiVersionsResponse, 0).error_code == ErrorCode.ILLEGAL_SASL_STATE
    assert client.transport.closed


@on_loop
async def test_request_size_is_limited_before_authentication() -> None:
    client = SaslClient()
    client.send(prove(b"x" * 1000))
    assert client.transport.closed
    assert "larger than the limit of 1000" in client.owner.complaints[0]


@on_loop
async def test_large_requests_are_accepted_after_authentication() -> None:
    client = SaslClient()
    client.send(shake() + prove() + heartbeat(3, "g" * 5000))
    assert client.answered == [1, 2, 3]


@on_loop
async def test_a_failure_response_is_delayed_and_closes_the_connection() -> None:
    client = SaslClient()
    client.send(shake() + prove(INVALID_CREDENTIALS) + prove())
    assert client.answered == [1]
    await client.after(FAILURE_MS - 1)
    assert client.answered == [1]
    await client.after(1)
    response = client.last(SaslAuthenticateResponse, 1)
    assert (response.error_code, response.error_message) == (
        ErrorCode.SASL_AUTHENTICATION_FAILED, "Authentication failed: Invalid username or password",
    )  # fmt: skip
    assert client.transport.closed
    assert client.answered == [1, 2]
    assert client.handlers.seen == []
    assert client.owner.complaints == [
        "client 10.0.0.9:50000 on PLAINTEXT: login failed: wrong password for user 'alice'"
    ]


@on_loop
async def test_a_disconnect_cancels_the_delayed_failure_response() -> None:
    client = SaslClient()
    client.send(shake() + prove(INVALID_CREDENTIALS))
    client.lose()
    assert client.clock.pending == 0


@on_loop
async def test_an_unknown_mechanism_is_rejected_with_the_enabled_mechanisms() -> None:
    client = SaslClient()
    client.send(shake(mechanism="GSSAPI"))
    await client.after(FAILURE_MS)
    response = client.last(SaslHandshakeResponse, 1)
    assert (response.error_code, response.mechanisms) == (ErrorCode.UNSUPPORTED_SASL_MECHANISM, ["PLAIN"])
    assert client.transport.closed


@on_loop
async def test_a_client_that_does_not_authenticate_in_time_is_disconnected() -> None:
    client = SaslClient()
    client.send(shake())
    await client.after(LOGIN_MS_MAX)
    assert client.transport.closed
    assert "the client did not authenticate within 60 s" in client.owner.complaints[0]


# SaslHandshake version 0: raw tokens without a request header.


@on_loop
async def test_raw_tokens_are_accepted_after_handshake_version_0() -> None:
    client = SaslClient()
    client.send(shake(0) + alone(RIGHT) + heartbeat(3))
    assert frames(client.received)[1] == b"", "a welcome of no words"
    assert client.handlers.contexts[0].principal == "User:alice"


@on_loop
@pytest.mark.parametrize("token", [INVALID_CREDENTIALS, b"", prove()[4:]])
async def test_a_wrong_raw_token_gets_no_response(token: bytes) -> None:
    client = SaslClient()
    client.send(shake(0) + alone(token) + heartbeat(3))
    assert not client.transport.closed
    await client.after(FAILURE_MS)
    assert client.transport.closed
    assert client.answered == [1]


# Re-authentication.


@on_loop
async def test_a_session_expires_unless_the_client_reauthenticates() -> None:
    """KIP-368."""
    client = SaslClient(session_ms=5000)
    client.send(shake() + prove())
    assert client.last(SaslAuthenticateResponse, 1).session_lifetime_ms == 5000
    await client.after(4000)
    client.send(heartbeat(3) + shake() + heartbeat(4) + prove())
    assert client.answered == [1, 2, 3, 1, 4, 2]
    await client.after(4999)
    client.send(heartbeat(5))
    assert client.answered[-1] == 5
    await client.after(1)
    assert not client.transport.closed
    client.send(shake() + prove() + heartbeat(6))
    assert client.answered[-1] == 6
    await client.after(5000)
    client.send(heartbeat(7))
    assert client.transport.closed
    assert client.answered[-1] == 6
    assert "the session has expired" in client.owner.complaints[0]


@on_loop
async def test_an_unsolicited_token_changes_nothing() -> None:
    client = SaslClient()
    client.send(shake() + prove() + prove() + heartbeat(3))
    assert client.answered == [1, 2, 2, 3]


@on_loop
async def test_a_failed_reauthentication_closes_the_connection() -> None:
    for again in (prove(INVALID_CREDENTIALS), shake(0)):
        client = SaslClient()
        client.send(shake() + prove())
        client.send(again if again == shake(0) else shake() + again)
        await client.after(FAILURE_MS)
        assert client.transport.closed


# Backoff after failed logins.


@on_loop
async def test_an_address_with_many_failed_logins_is_delayed_but_can_log_in() -> None:
    backoff = LoginBackoff(FAILURE_MS)
    for _ in range(1000):
        backoff.on_failure("10.0.0.9", 1000)
    client = SaslClient(backoff)
    client.send(shake() + prove() + heartbeat(3))
    assert client.answered == [1]
    await client.after(DELAY_INTERVALS_MAX * FAILURE_MS)
    assert client.answered == [1, 2, 3]
    wrong = SaslClient(backoff)
    wrong.send(shake() + prove(INVALID_CREDENTIALS))
    await wrong.after(DELAY_INTERVALS_MAX * FAILURE_MS)
    assert wrong.answered == [1, 2]
    assert wrong.transport.closed


@on_loop
async def test_failed_logins_are_counted_across_connections() -> None:
    backoff = LoginBackoff(FAILURE_MS)
    for _ in range(FREE_FAILURES + 1):
        SaslClient(backoff).send(shake() + prove(INVALID_CREDENTIALS))
    assert backoff.wait_ms("10.0.0.9", 1000) == FAILURE_MS


# Listeners without SASL.


@on_loop
async def test_sasl_requests_are_rejected_on_a_listener_without_sasl() -> None:
    client = Client()
    client.send(shake())
    assert decode_response(SaslHandshakeResponse, 1, frames(client.received)[0]).error_code == (
        ErrorCode.ILLEGAL_SASL_STATE
    )
    client.send(prove())
    response = decode_response(SaslAuthenticateResponse, 1, frames(client.received)[1])
    assert response.error_code == ErrorCode.ILLEGAL_SASL_STATE
    assert "PLAINTEXT or SSL" in str(response.error_message)
