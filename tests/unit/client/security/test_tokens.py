"""Tests for OAuth tokens: sources, caching and error messages."""

import asyncio
import base64
import json
import math
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.config import client_config
from client.errors import AuthenticationError, ClientError
from client.security.login import credentials_of
from client.security.tokens import ConfiguredToken, TokenEndpoint, TokenFile, parse_token_response
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode
from tests.fakes.clocks import ManualClock

Answer = tuple[int, dict[str, str], bytes]


class Issuer:
    """A fake authorization server. `answers` are (status, headers, body); the last one repeats."""

    def __init__(self, *responses: Answer) -> None:
        self.answers = list(responses)
        #: (head, body) of each request.
        self.token_requests: list[tuple[str, str]] = []
        self.port = 0

    async def __aenter__(self) -> "Issuer":
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.port = self._server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        size = next(int(line.split(":")[1]) for line in head.splitlines() if line.lower().startswith("content-length"))
        self.token_requests.append((head, (await reader.readexactly(size)).decode()))
        status, headers, body = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        lines = [f"HTTP/1.1 {status} X", f"Content-Length: {len(body)}", "Connection: close"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        writer.write("\r\n".join([*lines, "", ""]).encode() + body)
        await writer.drain()
        writer.close()


def issued(token: str, **more: Any) -> Answer:
    return 200, {}, json.dumps({"access_token": token, **more}).encode()


def source(issuer: Issuer, clock: ManualClock, **more: Any) -> TokenEndpoint:
    return TokenEndpoint(f"http://127.0.0.1:{issuer.port}/token", "me", "s3cret:/", "", 5000, clock, **more)


@pytest.mark.long
def test_a_token_is_requested_with_client_id_secret_and_scope() -> None:
    async def main() -> None:
        async with Issuer(issued("a")) as issuer:
            url = f"http://127.0.0.1:{issuer.port}/token"
            for quotes, sent in ((False, "me:s3cret:/"), (True, "me:s3cret%3A%2F")):
                endpoint = TokenEndpoint(
                    url, "me", "s3cret:/", "read all", 5000, ManualClock(time_ms=0, wall_offset_ms=0), quotes=quotes
                )
                assert await endpoint.token() == "a"
                head, body = issuer.token_requests[-1]
                assert head.startswith("POST /token HTTP/1.1\r\n")
                assert f"Authorization: Basic {base64.b64encode(sent.encode()).decode()}\r\n" in head
                assert body == "grant_type=client_credentials&scope=read+all"

    asyncio.run(main())


def jwt(claims: dict[str, Any]) -> str:
    return f"e30.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.c2ln"


@pytest.mark.long
@pytest.mark.parametrize(
    "answer",
    [
        issued("a", expires_in=100),
        issued("a", expires_in="100"),
        issued(jwt({"exp": 100})),
        issued(jwt({"exp": 100}), expires_in=None),
    ],
    ids=range(4),
)
def test_a_token_is_cached_for_four_fifths_of_its_lifetime(answer: Answer) -> None:
    async def main() -> None:
        clock = ManualClock(time_ms=0, wall_offset_ms=0)
        async with Issuer(answer, issued("b", expires_in=100)) as issuer:
            tokens = source(issuer, clock)
            first = await tokens.token()
            # Connections that open concurrently share one token.
            assert set(await asyncio.gather(*(tokens.token() for _ in range(5)))) == {first}
            clock.time_ms = 79_999
            assert await tokens.token() == first
            clock.time_ms = 80_000
            assert await tokens.token() == "b"
            assert len(issuer.token_requests) == 2

    asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize(
    ("answer", "expected", "is_final"),
    [
        (
            (401, {}, b'{"error": "invalid_client", "error_description": "no such client"}'),
            r"responded with 401 X: invalid_client, no such client -> check the client id",
            True,
        ),
        ((400, {}, b"<html>"), r"responded with 400 X -> check the client id", True),
        ((503, {}, b""), "responded with 503", False),
        ((429, {}, b"[]"), "responded with 429", False),
        # Following the redirect would send the secret to another server.
        ((307, {"Location": "http://127.0.0.1:1/"}, b""), "responded with 307", True),
        ((302, {"Location": "http://127.0.0.1:1/"}, b""), "responded with 302", True),
        ((200, {}, b"{}"), "without an access_token", True),
        ((200, {}, b'{"access_token": 5}'), "without an access_token", True),
        ((200, {}, b"[" * 100_000), "without an access_token", True),
        ((200, {}, b"x" * 2_000_000), "more than 1048576 bytes", False),
    ],
    ids=range(10),
)
def test_a_failed_token_request_reports_the_reason(answer: Answer, expected: str, is_final: bool) -> None:
    async def main() -> None:
        async with Issuer(answer) as issuer:
            await source(issuer, ManualClock(time_ms=0, wall_offset_ms=0)).token()

    with pytest.raises(ClientError, match=expected) as refused:
        asyncio.run(main())
    assert isinstance(refused.value, AuthenticationError) is is_final
    assert "s3cret" not in str(refused.value)


VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
)


@given(
    st.binary()
    | st.fixed_dictionaries(
        {},
        optional={"access_token": st.text() | st.builds(jwt, st.just({"exp": 1e400})) | VALUES, "expires_in": VALUES},
    ).map(lambda answer: json.dumps(answer).encode())
)
def test_any_response_yields_a_token_with_a_lifetime_or_an_error(answer: bytes) -> None:
    try:
        token, life_s = parse_token_response(answer, "https://example.com", 1000)
    except AuthenticationError:
        return
    assert token
    assert 0 <= life_s < math.inf


def test_an_unreachable_issuer_is_a_retriable_error() -> None:
    async def main() -> None:
        async with Issuer(issued("a")) as issuer:
            pass
        await source(issuer, ManualClock(time_ms=0, wall_offset_ms=0)).token()

    with pytest.raises(ClientError, match="Connection refused") as refused:
        asyncio.run(main())
    assert refused.value.code is ErrorCode.NETWORK_EXCEPTION


def test_a_token_file_is_reread_each_time(tmp_path: Path) -> None:
    file = tmp_path / "a token"
    config = client_config(
        {
            "bootstrap.servers": "a:1",
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.token.endpoint.url": file.as_uri(),
        }
    )
    credentials = credentials_of(config, 1000, ManualClock(time_ms=0, wall_offset_ms=0))
    with pytest.raises(AuthenticationError, match="a token cannot be read: No such file"):
        asyncio.run(credentials.begin())  # type: ignore[arg-type]
    for token in ("one", "two"):
        file.write_text(f"{token}\n")
        assert token.encode() in asyncio.run(credentials.begin()).first  # type: ignore[arg-type]
    file.write_text("three\r\n", "utf-8-sig")
    assert asyncio.run(TokenFile(file).token()) == "three"
    file.write_bytes(b"\xff")
    with pytest.raises(AuthenticationError, match="it is not UTF-8 -> save"):
        asyncio.run(TokenFile(file).token())


async def later() -> str:
    await asyncio.sleep(0)
    return "t0ken"


class Provider:
    async def __call__(self) -> str:
        return "t0ken"


@pytest.mark.parametrize("given", ["t0ken", " t0ken\n", lambda: "t0ken", later, lambda: later(), Provider()])
def test_a_token_can_be_a_string_or_a_sync_or_async_callable(given: Any) -> None:
    assert asyncio.run(ConfiguredToken(given).token()) == "t0ken"


def test_a_blocking_token_provider_does_not_block_the_event_loop() -> None:
    async def main() -> None:
        may_end = threading.Event()

        def slow() -> str:
            assert may_end.wait(10)
            return "t0ken"

        asking = asyncio.create_task(ConfiguredToken(slow).token())
        await asyncio.sleep(0)
        may_end.set()
        assert await asking == "t0ken"

    asyncio.run(main())


def failing(error: Exception) -> Callable[[], str]:
    def provider() -> str:
        raise error

    return provider


@pytest.mark.parametrize(
    ("provider", "expected", "is_final"),
    [
        (failing(ConnectionRefusedError("no issuer")), "sasl.oauthbearer.token failed: ConnectionRefusedError", False),
        (failing(KeyError("x")), "sasl.oauthbearer.token failed: KeyError", True),
        (lambda: 5, "returned int instead of a string", True),
    ],
)
def test_a_failing_token_provider_is_reported(provider: Any, expected: str, is_final: bool) -> None:
    with pytest.raises(ClientError, match=expected) as refused:
        asyncio.run(ConfiguredToken(provider).token())
    assert isinstance(refused.value, AuthenticationError) is is_final


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"sasl.oauthbearer.token.endpoint.url": "example.com/token"}, "is not a URL that begins with https://"),
        ({"sasl.oauthbearer.token.endpoint.url": "ftp://example.com/token"}, "is not a URL that begins with https://"),
        ({"sasl.oauthbearer.token.endpoint.url": "https://example.com"}, "needs sasl.oauthbearer.client.credentials"),
        ({"sasl.oauthbearer.token": "a", "sasl.oauthbearer.extensions": "b"}, "'b' is not name=value"),
    ],
)
def test_an_invalid_token_source_is_rejected(settings: dict[str, str], expected: str) -> None:
    config = client_config({"bootstrap.servers": "a:1", "sasl.mechanism": "OAUTHBEARER", **settings})
    with pytest.raises(ConfigError, match=expected):
        credentials_of(config, 1000, ManualClock(time_ms=0, wall_offset_ms=0))


def test_a_java_style_oauth_config_works() -> None:
    async def main() -> None:
        async with Issuer(issued("a")) as issuer:
            config = client_config(
                {
                    "bootstrap.servers": "a:1",
                    "sasl.mechanism": "OAUTHBEARER",
                    "sasl.oauthbearer.token.endpoint.url": f"http://127.0.0.1:{issuer.port}/",
                    "sasl.login.callback.handler.class": "org.apache.kafka.common.security.oauthbearer."
                    "OAuthBearerLoginCallbackHandler",
                    "sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
                    'clientId="me" clientSecret="s3cret" scope="all" extension_logicalCluster="lkc-1";',
                }
            )
            exchange = await credentials_of(config, 1000, ManualClock(time_ms=0, wall_offset_ms=0)).begin()
            assert exchange.first == b"n,,\1auth=Bearer a\1logicalCluster=lkc-1\1\1"
            assert "scope=all" in issuer.token_requests[0][1]

    asyncio.run(main())
