"""SCRAM-SHA-256 and SCRAM-SHA-512: the client proves that it knows a password without sending it.

An unknown user gets a challenge with a stable decoy salt, and fails at the same step as a wrong password. So clients
cannot find out which users exist. Source: RFC 5802, RFC 7677; KIP-84.
"""

import base64
import binascii
import hashlib
import hmac
import re
from collections.abc import Callable
from typing import Final, NamedTuple, Protocol

from broker.security.login import (
    INVALID_CREDENTIALS,
    Authenticated,
    Challenge,
    LoginFailure,
    unknown_user,
    wrong_password,
)
from cluster.security.scram import ITERATIONS_MIN, ScramCredential, ScramMechanism, hmac_digest

_NONCE: Final = r"r=(?P<nonce>[!-+\--~]+)"
#: The first message: n or y (no channel binding), an authorization id, the name, the client's nonce, extensions.
_CLIENT_FIRST: Final = re.compile(
    rf"(?P<header>[ny],(?:a=(?P<acts_as>[^,]+))?,)(?P<bare>n=(?P<name>[^,]+),{_NONCE}(?P<more>,.*)?)", re.DOTALL
)
_BASE64: Final = "[A-Za-z0-9+/=]"
_CLIENT_FINAL: Final = re.compile(
    rf"(?P<unproven>c=(?P<binding>{_BASE64}*),{_NONCE}(?:,.*)?),p=(?P<proof>{_BASE64}+)", re.DOTALL
)
#: The escapes for a comma and an equals sign in a name.
_ESCAPES: Final = {"=2C": ",", "=3D": "="}
#: The extension that marks a login by delegation token. This server has no such tokens.
_TOKEN_EXTENSION: Final = ",tokenauth=true"


class Credentials(Protocol):
    """The source of the users' SCRAM credentials."""

    def scram_credential(self, user: str, mechanism: ScramMechanism) -> ScramCredential | None: ...

    def decoy_key(self) -> bytes:
        """Return the key from which decoy salts are derived. It is the same on all brokers and unknown to clients."""
        ...

    def most_common_params(self, mechanism: ScramMechanism) -> "CredentialParams":
        """Return the salt size and iteration count that most users have."""
        ...


class CredentialParams(NamedTuple):
    """The parameters of a credential that a client can see and that are not random."""

    salt_size: int = 16
    iterations: int = ITERATIONS_MIN


class ScramExchange:
    """One SCRAM login. `new_nonce` returns unpredictable printable text without commas."""

    def __init__(self, mechanism: ScramMechanism, credentials: Credentials, new_nonce: Callable[[], str]) -> None:
        self._mechanism = mechanism
        self._credentials = credentials
        self._new_nonce = new_nonce
        self._failure_message = f"{INVALID_CREDENTIALS}{mechanism.sasl_name}"
        self._user_name = ""
        self._authorization_id = ""
        self._exists = False
        #: None until the first message has named the user.
        self._credential: ScramCredential | None = None
        self._nonce = ""
        self._binding = b""
        #: The start of RFC 5802's AuthMessage: the messages so far, over which the proof is computed.
        self._transcript = ""

    def on_token(self, token: bytes, wall_ms: int) -> Challenge | Authenticated | LoginFailure:
        try:
            text = token.decode()
        except UnicodeDecodeError:
            return self._failure("a message is not valid UTF-8")
        return self._on_first(text) if self._credential is None else self._on_final(text, self._credential)

    def _on_first(self, text: str) -> Challenge | LoginFailure:
        match = _CLIENT_FIRST.fullmatch(text)
        name = None if match is None else _user_name(match["name"])
        if match is None or name is None:
            return self._failure("the first message is malformed")
        self._user_name, self._authorization_id = name, _user_name(match["acts_as"] or "") or ""
        found = None
        if _TOKEN_EXTENSION not in (match["more"] or "").lower():
            found = self._credentials.scram_credential(name, self._mechanism)
        self._exists = found is not None
        credential = self._credential = found or self._decoy(name)
        self._nonce = match["nonce"] + self._new_nonce()
        self._binding = match["header"].encode()
        challenge = f"r={self._nonce},s={base64.b64encode(credential.salt).decode()},i={credential.iterations}"
        self._transcript = f"{match['bare']},{challenge}"
        return Challenge(challenge.encode())

    def _on_final(self, text: str, credential: ScramCredential) -> Authenticated | LoginFailure:
        match = _CLIENT_FINAL.fullmatch(text)
        if match is None:
            return self._failure("the last message is malformed")
        try:
            binding, proof = (base64.b64decode(match[part], validate=True) for part in ("binding", "proof"))
        except binascii.Error:
            return self._failure("the last message is malformed")
        repeated = match["nonce"].removesuffix(self._nonce)
        if repeated and repeated != match["nonce"] and self._nonce.startswith(repeated):
            # Apache Kafka rejects this too, since 4.0. The reason says nothing of the user, so the client may know it.
            reason = "the client repeats its nonce, as librdkafka before 2.6.1 does: upgrade the client"
            return LoginFailure(f"{self._failure_message}: {reason}", reason)
        if match["nonce"] != self._nonce or binding != self._binding:
            return self._failure("the last message belongs to another authentication")
        auth_message = f"{self._transcript},{match['unproven']}".encode()
        signature = hmac_digest(self._mechanism, credential.stored_key, auth_message)
        if len(proof) != len(signature):
            return self._failure("the proof has the wrong length")
        client_key = bytes(a ^ b for a, b in zip(proof, signature, strict=True))
        stored_key = hashlib.new(self._mechanism.hash_name, client_key).digest()
        is_correct = hmac.compare_digest(stored_key, credential.stored_key)
        # The user may have been deleted since the first message.
        if not self._exists or self._credentials.scram_credential(self._user_name, self._mechanism) is None:
            return unknown_user(self._failure_message)
        if not is_correct:
            return wrong_password(self._failure_message, self._user_name)
        if self._authorization_id not in ("", self._user_name):
            return self._failure(f"user {self._user_name!r} requested another user's authorization id")
        verifier = hmac_digest(self._mechanism, credential.server_key, auth_message)
        return Authenticated(self._user_name, b"v=" + base64.b64encode(verifier))

    def _decoy(self, name: str) -> ScramCredential:
        """Return the fake credential for an unknown user."""

        def secret(purpose: str) -> bytes:
            return hmac_digest(self._mechanism, self._credentials.decoy_key(), f"{purpose} {name}".encode())

        params = self._credentials.most_common_params(self._mechanism)
        return ScramCredential(
            salt=secret("salt")[: params.salt_size],
            stored_key=secret("stored"),
            server_key=secret("server"),
            iterations=params.iterations,
        )

    def _failure(self, reason: str) -> LoginFailure:
        return LoginFailure(self._failure_message, reason)


def _user_name(escaped: str) -> str | None:
    """Return the unescaped name; None if it contains an unescaped equals sign."""
    found = re.sub("=2C|=3D", lambda match: _ESCAPES[match[0]], escaped)
    return None if "=" in re.sub("=2C|=3D", "", escaped) else found
