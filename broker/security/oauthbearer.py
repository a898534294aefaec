"""The OAUTHBEARER mechanism: the client presents a token from an identity provider.

An invalid token gets a JSON error as a challenge. The login fails once the client has acknowledged that. Source: RFC
7628; KIP-255, KIP-342.
"""

import json
import re
from collections.abc import Callable
from typing import Final, Protocol

from broker.security.login import INVALID_CREDENTIALS, Authenticated, Challenge, LoginFailure, Undecided

#: The first message: an optional authorization id, then key-value pairs, one of which is auth=Bearer TOKEN.
_FIRST_MESSAGE: Final = re.compile(
    r"n,(?:a=(?P<acts_as>[^,\x01]+))?,\x01(?P<pairs>(?:[A-Za-z]+=[!-~ \t\r\n]+\x01)+)\x01"
)
_BEARER: Final = re.compile(r"bearer +([-_~+/.A-Za-z0-9]+=*)", re.IGNORECASE)
#: The client's acknowledgement of the error challenge.
_ACKNOWLEDGED: Final = b"\x01"


class InvalidToken(ValueError):
    """A token is invalid. The message gives the reason and does not contain the token."""

    def __init__(self, reason: str, *, scope: str | None = None) -> None:
        super().__init__(reason)
        #: The required scope, if the token's scope is insufficient.
        self.scope = scope


class UnknownKey(InvalidToken):
    """The token names a key that is not in the current key set."""


class TokenValidator(Protocol):
    def validate(self, token: str, wall_ms: int) -> Authenticated:
        """Validate a token, and return its user and expiry. Raises InvalidToken."""
        ...


class OAuthBearerExchange:
    """One OAUTHBEARER login.

    `are_keys_fresh` reports whether the keys were fetched since this login began. Until then, a token with an unknown
    key is neither accepted nor rejected.
    """

    def __init__(self, validate: TokenValidator, are_keys_fresh: Callable[[], bool] = lambda: True) -> None:
        self._validator = validate
        self._are_keys_fresh = are_keys_fresh
        #: The failure to return once the client has acknowledged the error challenge.
        self._failure: LoginFailure | None = None

    def on_token(self, token: bytes, wall_ms: int) -> Challenge | Authenticated | LoginFailure | Undecided:
        if self._failure is not None:
            return (
                self._failure
                if token == _ACKNOWLEDGED
                else _malformed("the client did not acknowledge the token error")
            )
        match = _FIRST_MESSAGE.fullmatch(token.decode("latin-1"))
        pairs = dict(pair.split("=", 1) for pair in match["pairs"].split("\x01")[:-1]) if match is not None else {}
        bearer = _BEARER.fullmatch(pairs.get("auth", ""))
        if match is None or bearer is None:
            return _malformed("the first message is malformed")
        try:
            identity = self._validator.validate(bearer[1], wall_ms)
        except InvalidToken as error:
            if isinstance(error, UnknownKey) and not self._are_keys_fresh():
                # Differs from Kafka, which rejects the first tokens of a new key and so makes Java clients fail.
                return Undecided(f"{error}, and the keys could not be refreshed")
            status = {"status": "invalid_token"}
            if error.scope is not None:
                status = {"status": "insufficient_scope", "scope": error.scope}
            text = json.dumps(status, separators=(",", ":"))
            self._failure = LoginFailure(text, f"invalid token: {error}")
            return Challenge(text.encode())
        if match["acts_as"] not in (None, identity.name):
            reason = "Authentication failed: Client requested an authorization id that is different from its token's"
            return LoginFailure(reason, f"{identity.name!r} requested another user's authorization id")
        return identity


def _malformed(reason: str) -> LoginFailure:
    return LoginFailure(f"{INVALID_CREDENTIALS}OAUTHBEARER", reason)
