"""OAUTHBEARER: the client has a token from somebody who knows it, and shows that. Pure.

A token that is not believed is answered with the reason as JSON; the client says that it has read it, and only then the
login fails. Source: RFC 7628; KIP-255, KIP-342.
"""

import json
import re
from collections.abc import Callable
from typing import Final, Protocol

from broker.security.login import WRONG, Challenge, Proven, Refused, Undecided

#: Who to act as, then pairs of a key and a value, of which one is auth=Bearer TOKEN.
_FIRST: Final = re.compile(r"n,(?:a=(?P<acts_as>[^,\x01]+))?,\x01(?P<pairs>(?:[A-Za-z]+=[!-~ \t\r\n]+\x01)+)\x01")
_BEARER: Final = re.compile(r"bearer +([-_~+/.A-Za-z0-9]+=*)", re.IGNORECASE)
#: The client has read why its token is not believed.
_READ: Final = b"\x01"


class TokenRefused(ValueError):
    """A token that is not believed; the text says why, without the token."""

    def __init__(self, reason: str, *, scope: str | None = None) -> None:
        super().__init__(reason)
        #: What is missing in its scope, if that is the reason.
        self.scope = scope


class UnknownKey(TokenRefused):
    """The token names a key that is not among those read last."""


class TokenJudge(Protocol):
    def judge(self, token: str, wall_ms: int) -> Proven:
        """Whom a token names, and until when. Raises TokenRefused."""
        ...


class OAuthBearerExchange:
    """`are_keys_fresh` tells whether the keys were read since this login began. Until then none counts as unknown."""

    def __init__(self, judge: TokenJudge, are_keys_fresh: Callable[[], bool] = lambda: True) -> None:
        self._judge = judge
        self._are_keys_fresh = are_keys_fresh
        #: Why the token was not believed, for the client and for the log.
        self._refused: Refused | None = None

    def on_token(self, token: bytes, wall_ms: int) -> Challenge | Proven | Refused | Undecided:
        if self._refused is not None:
            return self._refused if token == _READ else _unreadable("goes on after its token was not believed")
        match = _FIRST.fullmatch(token.decode("latin-1"))
        pairs = dict(pair.split("=", 1) for pair in match["pairs"].split("\x01")[:-1]) if match is not None else {}
        bearer = _BEARER.fullmatch(pairs.get("auth", ""))
        if match is None or bearer is None:
            return _unreadable("the first message cannot be read")
        try:
            proof = self._judge.judge(bearer[1], wall_ms)
        except TokenRefused as error:
            if isinstance(error, UnknownKey) and not self._are_keys_fresh():
                # Differs from Kafka, which refuses the first tokens of a new key and so ends Java clients.
                return Undecided(f"{error}, and the keys could not be read again")
            told = {"status": "invalid_token"}
            if error.scope is not None:
                told = {"status": "insufficient_scope", "scope": error.scope}
            text = json.dumps(told, separators=(",", ":"))
            self._refused = Refused(text, f"its token is not believed: {error}")
            return Challenge(text.encode())
        if match["acts_as"] not in (None, proof.name):
            reason = "Authentication failed: Client requested an authorization id that is different from its token's"
            return Refused(reason, f"{proof.name!r} wants to act as somebody else")
        return proof


def _unreadable(reason: str) -> Refused:
    return Refused(f"{WRONG}OAUTHBEARER", reason)
