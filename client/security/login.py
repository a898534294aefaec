"""How a client logs in: who it says it is, and the exchange with a broker in which it proves that.

The same exchange renews a login before its time is over (KIP-368). Source: KIP-43, KIP-152.
"""

import secrets
from collections.abc import Awaitable, Mapping
from pathlib import Path
from typing import Final, Protocol, TypeVar
from urllib.parse import unquote, urlsplit

from client.errors import AuthenticationError, failure
from client.security.mechanisms import (
    BearerExchange,
    Exchange,
    ExchangeFailed,
    PlainExchange,
    SaltedPasswords,
    ScramExchange,
)
from client.security.settings import MECHANISMS, SecurityConfig
from client.security.tokens import GivenToken, TokenEndpoint, TokenFile, TokenSource
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode
from cluster.seams import Clock
from cluster.security import jaas
from cluster.security.scram import ScramMechanism
from cluster.wire.messages.sasl import SaslAuthenticateRequest, SaslHandshakeRequest
from cluster.wire.schema import Request, Response

ResponseT = TypeVar("ResponseT", bound=Response)

_NONCE_BYTES: Final = 24
_EXTENSION: Final = "extension_"


class Credentials(Protocol):
    """Who a client is."""

    mechanism: str

    async def begin(self) -> Exchange:
        """What to say in one login. Raises ClientError when there is no token to be had."""
        ...


class Ask(Protocol):
    """Sends a request on the connection that logs in, before all others."""

    def __call__(self, request: Request[ResponseT], /) -> Awaitable[ResponseT]: ...


async def log_in(ask: Ask, mechanism: str, exchange: Exchange, subject: str) -> int:
    """How long the login is good for, in milliseconds; 0 for as long as the connection lives.

    Raises AuthenticationError, and whatever `ask` raises.
    """
    handshake = await ask(SaslHandshakeRequest(mechanism=mechanism))
    if handshake.error_code != ErrorCode.NONE:
        raise _not_spoken(handshake.error_code, mechanism, list(handshake.mechanisms), subject)
    message = exchange.first
    while True:
        answer = await ask(SaslAuthenticateRequest(auth_bytes=message))
        if answer.error_code != ErrorCode.NONE:
            raise _refused(answer.error_code, answer.error_message, mechanism, subject)
        try:
            reply = exchange.reply(answer.auth_bytes)
        except ExchangeFailed as error:
            told = f"the login with {mechanism} failed: {error}"
            code = ErrorCode.SASL_AUTHENTICATION_FAILED
            raise AuthenticationError(code, told, subject=subject, advice="see that this is your broker") from None
        if reply is None:
            return answer.session_lifetime_ms
        message = reply


def _refused(code: int, detail: str | None, mechanism: str, subject: str) -> AuthenticationError:
    told = failure(code, subject, detail)
    reason, advice = told.message, told.advice
    if mechanism == "OAUTHBEARER" and told.code is ErrorCode.SASL_AUTHENTICATION_FAILED:
        reason = f"the broker did not accept the token{f': {detail}' if detail else ''}"
        advice = "see that it has not expired, and who issued it for whom; the log of the broker may say more"
    return AuthenticationError(told.code, reason, subject=subject, advice=advice)


def _not_spoken(code: int, mechanism: str, offered: list[str], subject: str) -> AuthenticationError:
    told = failure(code)
    reason, advice = told.message, told.advice
    if told.code is ErrorCode.UNSUPPORTED_SASL_MECHANISM:
        ours = [name for name in offered if name in MECHANISMS]
        reason = f"it does not take {mechanism}, only {', '.join(offered) or 'nothing'}"
        advice = f"set sasl.mechanism={ours[0]}" if ours else "ask its administrator for a mechanism that both know"
    elif told.code is ErrorCode.ILLEGAL_SASL_STATE:
        return nobody_logs_in(subject)
    return AuthenticationError(told.code, reason, subject=subject, advice=advice)


def nobody_logs_in(subject: str) -> AuthenticationError:
    """The port is for clients that do not say who they are, or say it by certificate."""
    return AuthenticationError(
        ErrorCode.ILLEGAL_SASL_STATE,
        "nobody logs in at this port",
        subject=subject,
        advice="set security.protocol=PLAINTEXT or SSL, or ask the port that takes logins",
    )


class PasswordCredentials:
    """A user with a password, or with a delegation token in its place (KIP-48)."""

    def __init__(self, mechanism: str, username: str, password: str, *, is_token: bool = False) -> None:
        self.mechanism = mechanism
        self._username = username
        self._password = password
        self._is_token = is_token
        self._scram = None if mechanism == "PLAIN" else ScramMechanism[mechanism.replace("-", "_")]
        self._salted = None if self._scram is None else SaltedPasswords(self._scram, password)

    async def begin(self) -> Exchange:
        if self._scram is None or self._salted is None:
            return PlainExchange(self._username, self._password)
        nonce = secrets.token_urlsafe(_NONCE_BYTES)
        return ScramExchange(self._scram, self._username, self._salted, nonce, self._is_token)


class TokenCredentials:
    """Whoever the token says."""

    mechanism = "OAUTHBEARER"

    def __init__(self, source: TokenSource, extensions: Mapping[str, str]) -> None:
        self._source = source
        self._extensions = extensions

    async def begin(self) -> Exchange:
        token = await self._source.token()
        try:
            return BearerExchange(token, self._extensions)
        except ValueError as error:
            told = f"the token cannot be sent: {error}"
            raise AuthenticationError(ErrorCode.SASL_AUTHENTICATION_FAILED, told) from None


def credentials_of(config: SecurityConfig, timeout_ms: int, clock: Clock) -> Credentials:
    """Who the configuration says that the client is; `timeout_ms` is for a server of tokens. Raises ConfigError."""
    options = _jaas_options(config.sasl_jaas_config)
    mechanism = config.sasl_mechanism
    if not mechanism:
        raise ConfigError(f"sasl.mechanism is missing: it takes one of {', '.join(MECHANISMS)}")
    if mechanism == "OAUTHBEARER":
        return TokenCredentials(_token_source(config, options, timeout_ms, clock), _extensions(config, options))
    # What is given by itself counts more than what was pasted with other things.
    username = config.sasl_username or options.get("username", "")
    password = config.sasl_password or options.get("password", "")
    if not username or not password:
        lacks = "sasl.username" if not username else "sasl.password"
        raise ConfigError(f"sasl.mechanism={mechanism} needs {lacks}, or sasl.jaas.config with the same")
    if "\0" in username + password:
        raise ConfigError("sasl.username and sasl.password cannot hold a null character")
    is_token = options.get("tokenauth", "").lower() == "true" and not config.sasl_username
    return PasswordCredentials(mechanism, username, password, is_token=is_token)


def _jaas_options(text: str) -> Mapping[str, str]:
    if not text.strip():
        return {}
    try:
        return jaas.parse(text).options
    except jaas.JaasError as error:
        raise ConfigError(f"sasl.jaas.config {error}") from None


def _token_source(config: SecurityConfig, options: Mapping[str, str], timeout_ms: int, clock: Clock) -> TokenSource:
    url = config.sasl_oauthbearer_token_endpoint_url
    if config.sasl_oauthbearer_token:
        return GivenToken(config.sasl_oauthbearer_token)
    if not url:
        raise ConfigError(
            "sasl.mechanism=OAUTHBEARER needs sasl.oauthbearer.token, which is a token or a function that returns one, "
            "or sasl.oauthbearer.token.endpoint.url with a client id and secret"
        )
    parts = urlsplit(url)
    if parts.scheme == "file":
        return TokenFile(Path(unquote(parts.path)))
    if parts.scheme not in ("http", "https") or not parts.netloc:
        raise ConfigError(
            f"sasl.oauthbearer.token.endpoint.url={url!r} is no URL that begins with https:// or file:///"
        )
    client_id = config.sasl_oauthbearer_client_credentials_client_id or options.get("clientId", "")
    secret = config.sasl_oauthbearer_client_credentials_client_secret or options.get("clientSecret", "")
    if not client_id or not secret:
        raise ConfigError(
            "sasl.oauthbearer.token.endpoint.url needs sasl.oauthbearer.client.credentials.client.id and "
            "sasl.oauthbearer.client.credentials.client.secret"
        )
    scope = config.sasl_oauthbearer_scope or options.get("scope", "")
    quotes = config.sasl_oauthbearer_header_urlencode
    return TokenEndpoint(url, client_id, secret, scope, timeout_ms, clock, quotes=quotes)


def _extensions(config: SecurityConfig, options: Mapping[str, str]) -> dict[str, str]:
    found = {name.removeprefix(_EXTENSION): value for name, value in options.items() if name.startswith(_EXTENSION)}
    for text in config.sasl_oauthbearer_extensions:
        name, equals, value = text.partition("=")
        if not equals:
            raise ConfigError(f"sasl.oauthbearer.extensions: {text!r} is no name=value")
        found[name] = value
    return found
