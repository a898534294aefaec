"""The PLAIN mechanism: the client sends its name and password, protected only by TLS. Source: RFC 4616."""

import hashlib
import hmac
from collections.abc import Mapping

from broker.security.login import Authenticated, LoginFailure, unknown_user, wrong_password

_INVALID_CREDENTIALS = "Authentication failed: Invalid username or password"


class PlainExchange:
    """Takes one token: [authorization id] NUL name NUL password."""

    def __init__(self, users: Mapping[str, str]) -> None:
        self._users = users

    def on_token(self, token: bytes, wall_ms: int) -> Authenticated | LoginFailure:
        try:
            parts = token.decode().split("\0")
        except UnicodeDecodeError:
            return _malformed("the token is not valid UTF-8")
        if len(parts) != 3:
            return _malformed(f"the token has {len(parts)} parts, not 3")
        authorization_id, name, password = parts
        if not name or not password:
            return _malformed("the name is empty" if not name else "the password is empty")
        expected = self._users.get(name)
        # Compare digests of equal length, even for an unknown user, so that the timing reveals nothing.
        is_correct = hmac.compare_digest(_digest(password), _digest(expected or ""))
        if expected is None:
            return unknown_user(_INVALID_CREDENTIALS)
        if not is_correct:
            return wrong_password(_INVALID_CREDENTIALS, name)
        if authorization_id not in ("", name):
            reason = "Authentication failed: Client requested an authorization id that is different from username"
            return LoginFailure(reason, f"user {name!r} requested another user's authorization id")
        return Authenticated(name)


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).digest()


def _malformed(reason: str) -> LoginFailure:
    return LoginFailure(f"Invalid SASL/PLAIN response: {reason}", reason)
