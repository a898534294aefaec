"""The broker side of SASL for tests, with configurable users, mechanisms and session lifetime."""

import base64
import hashlib
import hmac
from dataclasses import dataclass, field
from typing import Any

from cluster.errors import ErrorCode
from cluster.security.scram import ScramCredential, ScramMechanism, credential, hmac_digest, salted_password
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.messages.sasl import (
    SASL_AUTHENTICATE,
    SASL_HANDSHAKE,
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
    SaslHandshakeRequest,
    SaslHandshakeResponse,
)
from cluster.wire.schema import Api, Response

SALT = b"a salt for everybody"


class ScramServer:
    """The server side of RFC 5802. If `forged_signature` is set, it is sent in place of the real server signature."""

    def __init__(
        self, mechanism: ScramMechanism, passwords: dict[str, str], forged_signature: bytes | None = None
    ) -> None:
        self._mechanism = mechanism
        self._passwords = passwords
        self._forged_signature = forged_signature
        self._auth_message = b""
        self._kept: ScramCredential | None = None

    def answer(self, message: bytes) -> bytes | None:
        """Return the next server message, or None if authentication fails."""
        if self._kept is None:
            assert message.startswith(b"n,,")
            bare = message.removeprefix(b"n,,")
            fields = dict(part.split("=", 1) for part in bare.decode().split(","))
            user = fields["n"].replace("=2C", ",").replace("=3D", "=")
            if user not in self._passwords:
                return None
            salted = salted_password(self._mechanism, self._passwords[user], SALT, 4096)
            self._kept = credential(self._mechanism, salted, SALT, 4096)
            first = f"r={fields['r']}server,s={base64.b64encode(SALT).decode()},i=4096".encode()
            self._auth_message = bare + b"," + first
            return first
        final, _, proof = message.rpartition(b",p=")
        self._auth_message += b"," + final
        signature = hmac_digest(self._mechanism, self._kept.stored_key, self._auth_message)
        client_key = bytes(one ^ other for one, other in zip(base64.b64decode(proof), signature, strict=True))
        if hashlib.new(self._mechanism.hash_name, client_key).digest() != self._kept.stored_key:
            return None
        shown = hmac.digest(self._kept.server_key, self._auth_message, self._mechanism.hash_name)
        return b"v=" + base64.b64encode(self._forged_signature or shown)


@dataclass
class FakeLogins:
    """The SASL config of a cluster. The valid bearer token is the password of the user `token`."""

    passwords: dict[str, str]
    mechanisms: tuple[str, ...] = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")
    #: The session lifetime. 0 means unlimited.
    lifetime_ms: int = 0
    forged_signature: bytes | None = None
    #: The mechanism of each successful authentication.
    succeeded: list[str] = field(default_factory=list)


class FakeLogin:
    """The SASL state of one connection."""

    def __init__(self, logins: FakeLogins) -> None:
        self._logins = logins
        self._mechanism = ""
        self._scram: ScramServer | None = None
        self.is_authenticated = False
        #: Whether the session has expired.
        self.is_expired = False

    def admits(self, api: Api) -> bool:
        """Return whether a request of `api` is allowed. Otherwise the broker closes the connection."""
        if self._mechanism:
            return api is SASL_AUTHENTICATE
        if self.is_authenticated and not self.is_expired:
            return api is not SASL_AUTHENTICATE
        return api in (API_VERSIONS, SASL_HANDSHAKE)

    def answer(self, request: Any) -> Response:
        if isinstance(request, SaslHandshakeRequest):
            if request.mechanism not in self._logins.mechanisms:
                return SaslHandshakeResponse(
                    error_code=ErrorCode.UNSUPPORTED_SASL_MECHANISM, mechanisms=self._logins.mechanisms
                )
            self._mechanism, self._scram = request.mechanism, None
            if "SCRAM" in request.mechanism:
                mechanism = ScramMechanism[request.mechanism.replace("-", "_")]
                self._scram = ScramServer(mechanism, self._logins.passwords, self._logins.forged_signature)
            return SaslHandshakeResponse(mechanisms=self._logins.mechanisms)
        assert isinstance(request, SaslAuthenticateRequest)
        message = bytes(request.auth_bytes)
        answer: bytes | None
        if self._scram is not None:
            answer = self._scram.answer(message)
            is_done = answer is not None and answer.startswith(b"v=")
        elif self._mechanism == "PLAIN":
            _, user, password = message.decode().split("\0")
            is_done = self._logins.passwords.get(user) == password
            answer = b"" if is_done else None
        else:
            is_done = message == f"n,,\1auth=Bearer {self._logins.passwords['token']}\1\1".encode()
            # The error is sent as a challenge, which the client must acknowledge.
            answer = b"" if is_done else None if message == b"\1" else b'{"status":"invalid_token"}'
        if answer is None:
            return SaslAuthenticateResponse(error_code=ErrorCode.SASL_AUTHENTICATION_FAILED)
        if is_done:
            self._logins.succeeded.append(self._mechanism)
            self._mechanism, self.is_authenticated, self.is_expired = "", True, False
        return SaslAuthenticateResponse(auth_bytes=answer, session_lifetime_ms=self._logins.lifetime_ms * is_done)
