"""A fake OAuth server for OAUTHBEARER tests. It publishes its JWKS and issues a token to any caller."""

import base64
import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

#: The audience and the issuer that the brokers require in a token.
AUDIENCE, ISSUER = "events", "tests"


class TokenIssuer(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._base_url = f"http://127.0.0.1:{self.server_port}"
        self.public_key = {**jwt.algorithms.ECAlgorithm.to_jwk(self._key.public_key(), as_dict=True), "kid": "one"}

    @property
    def keys(self) -> str:
        """The JWKS URL for brokers."""
        return f"{self._base_url}/keys"

    def endpoint(self, audience: str = AUDIENCE) -> str:
        """Return the token URL for clients."""
        return f"{self._base_url}/tokens/{audience}"

    def token(self, name: str, **claims: Any) -> str:
        now_s = int(time.time())
        content = {"sub": name, "aud": AUDIENCE, "iss": ISSUER, "iat": now_s, "exp": now_s + 600, **claims}
        return jwt.encode(content, self._key, "ES256", headers={"kid": "one"})


class _Handler(BaseHTTPRequestHandler):
    server: TokenIssuer

    def do_GET(self) -> None:
        self._respond({"keys": [self.server.public_key]})

    def do_POST(self) -> None:
        """Handle a client credentials grant. The client id becomes the user name, and any secret is accepted."""
        self.rfile.read(int(self.headers["Content-Length"]))
        credentials = base64.b64decode(self.headers["Authorization"].removeprefix("Basic ")).decode()
        token = self.server.token(credentials.partition(":")[0], aud=self.path.rpartition("/")[2])
        self._respond({"access_token": token, "token_type": "Bearer", "expires_in": 600})

    def _respond(self, content: object) -> None:
        body = json.dumps(content).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def token_issuer() -> Iterator[TokenIssuer]:
    with TokenIssuer() as issuer:
        thread = threading.Thread(target=issuer.serve_forever)
        thread.start()
        try:
            yield issuer
        finally:
            issuer.shutdown()
            thread.join()
