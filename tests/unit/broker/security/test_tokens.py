"""OAUTHBEARER token validation: signature, issuer, audience and validity period."""

import base64
import json
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from hypothesis import given
from hypothesis import strategies as st

from broker.security.login import Authenticated, Challenge, LoginFailure
from broker.security.oauthbearer import InvalidToken, OAuthBearerExchange
from broker.security.tokens import SignedTokens, UnsignedTokens, VerificationKey, read_key_set
from cluster.config.sasl import TokenSettings
from tests.unit.broker.security.token_settings import SETTINGS

NOW_S = 1_700_000_000
NOW_MS = 1000 * NOW_S
CLAIMS = {"sub": "alice", "iss": "https://issuer.example", "aud": "events", "iat": NOW_S - 10, "exp": NOW_S + 600}
RSA_KEY = rsa.generate_private_key(65537, 2048)
EC_KEY = ec.generate_private_key(ec.SECP256R1())
ED_KEY = ed25519.Ed25519PrivateKey.generate()


def published(**more: Any) -> list[dict[str, Any]]:
    return [
        {**jwt.algorithms.RSAAlgorithm.to_jwk(RSA_KEY.public_key(), as_dict=True), "kid": "rsa", "use": "sig", **more},
        {**jwt.algorithms.ECAlgorithm.to_jwk(EC_KEY.public_key(), as_dict=True), "kid": "ec"},
        {**jwt.algorithms.OKPAlgorithm.to_jwk(ED_KEY.public_key(), as_dict=True), "kid": "ed"},
    ]


class Published:
    def __init__(self, entries: list[dict[str, Any]]) -> None:
        self.keys = read_key_set(json.dumps({"keys": entries}).encode())

    def find(self, key_id: str | None) -> Iterable[VerificationKey]:
        return [key for key in self.keys if key_id in (None, key.key_id)]


KEYS = Published(published())


def judged(token: str, settings: TokenSettings = SETTINGS, keys: Published = KEYS) -> Authenticated:
    return SignedTokens(settings, keys).validate(token, NOW_MS)


def signed(key: Any = RSA_KEY, algorithm: str = "RS256", key_id: str | None = "rsa", **claims: Any) -> str:
    content = {name: value for name, value in {**CLAIMS, **claims}.items() if value is not None}
    return jwt.encode(content, key, algorithm, headers=None if key_id is None else {"kid": key_id})


@pytest.mark.parametrize(
    ("key", "algorithm", "key_id"),
    [
        (RSA_KEY, "RS256", "rsa"), (RSA_KEY, "RS512", "rsa"), (RSA_KEY, "PS256", "rsa"), (EC_KEY, "ES256", "ec"),
        (ED_KEY, "EdDSA", "ed"), (EC_KEY, "ES256", None),
    ],
)  # fmt: skip
def test_a_signed_token_names_its_owner_until_it_expires(key: Any, algorithm: str, key_id: str | None) -> None:
    assert judged(signed(key, algorithm, key_id)) == Authenticated("alice", expires_ms=NOW_MS + 600_000)


@pytest.mark.long
@pytest.mark.parametrize("zeros", [0, 2], ids=["short", "long"])
@pytest.mark.parametrize(
    ("curve", "name", "algorithm"),
    [
        (ec.SECP256R1(), "P-256", "ES256"), (ec.SECP384R1(), "P-384", "ES384"), (ec.SECP521R1(), "P-521", "ES512"),
        (ec.SECP256K1(), "secp256k1", "ES256K"),
    ],
)  # fmt: skip
def test_leading_zeros_of_a_coordinate_do_not_matter(curve: Any, name: str, algorithm: str, zeros: int) -> None:
    def spelled(number: int) -> str:
        return jwt.utils.base64url_encode(number.to_bytes((number.bit_length() + 7) // 8 + zeros)).decode()

    keys = (ec.derive_private_key(secret, curve) for secret in range(1, 5000))
    key = next(key for key in keys if key.public_key().public_numbers().x < 256 ** ((curve.key_size - 1) // 8))
    point = key.public_key().public_numbers()
    entry = {"kty": "EC", "crv": name, "x": spelled(point.x), "y": spelled(point.y)}
    assert judged(signed(key, algorithm, None), keys=Published([entry])).name == "alice"
    assert not Published([entry | {"x": spelled(point.x + 2**600)}, entry | {"x": spelled(point.x + 1)}]).keys


@pytest.mark.parametrize(
    ("claims", "reason"),
    [
        ({"exp": NOW_S - 30}, "expired"),
        ({"exp": None}, "expiration time"),
        ({"exp": "soon"}, "exp is not a valid time"),
        ({"exp": True}, "exp is not a valid time"),
        ({"exp": 1e300}, "exp is not a valid time"),
        ({"iat": None}, "issue time"),
        ({"iat": NOW_S + 700}, "expired before"),
        ({"nbf": NOW_S + 31}, "not valid yet"),
        ({"iss": "https://other.example"}, "issuer"),
        ({"iss": None}, "issuer"),
        ({"aud": "others"}, "aud"),
        ({"aud": None}, "aud"),
        ({"aud": ["a", ["events"]]}, "aud"),
        ({"sub": None}, "user name"),
        ({"sub": " "}, "user name"),
        ({"scope": {"a": 1}}, "scope"),
    ],
)
def test_a_token_with_invalid_claims_is_rejected(claims: dict[str, Any], reason: str) -> None:
    # PyJWT refuses to encode some of these claims.
    text = json.dumps({name: value for name, value in {**CLAIMS, **claims}.items() if value is not None}).encode()
    with pytest.raises(InvalidToken, match=reason):
        judged(jwt.PyJWS().encode(text, RSA_KEY, "RS256", headers={"kid": "rsa"}))


def test_small_clock_skew_is_tolerated_and_one_matching_audience_is_enough() -> None:
    assert judged(signed(exp=NOW_S - 29, nbf=NOW_S + 29, iat=NOW_S - 60, aud=["x", "logs"])).name == "alice"


def test_a_token_with_an_audience_is_rejected_if_none_is_configured() -> None:
    anybody = replace(SETTINGS, audiences=(), issuer=None)
    assert judged(signed(aud=None, iss=None), anybody).name == "alice"
    with pytest.raises(InvalidToken, match="aud"):
        judged(signed(), anybody)
    assert judged(signed(), replace(anybody, audiences=None)).name == "alice"


def test_the_name_may_be_in_another_claim() -> None:
    assert judged(signed(email=" a@b "), replace(SETTINGS, user_claim="email")).name == "a@b"


def unsigned(signature: str = "", algorithm: str = "none", **claims: Any) -> str:
    parts = ({"alg": algorithm}, {**CLAIMS, **claims})
    return ".".join([*(base64.urlsafe_b64encode(json.dumps(each).encode()).decode().rstrip("=") for each in parts),
                     signature])  # fmt: skip


@pytest.mark.parametrize(
    "token",
    [
        unsigned(),
        unsigned(algorithm="RS256"),
        signed(rsa.generate_private_key(65537, 2048)),
        signed(EC_KEY, "ES256", "rsa"),
        signed(key_id="unknown"),
        signed()[:-4] + "AAAA",
        signed().replace(".", ".e30", 1),
        "..", "a.b.c", "", "x" * 100_000,
    ],
)  # fmt: skip
def test_a_token_not_signed_by_a_known_key_is_rejected(token: str) -> None:
    with pytest.raises(InvalidToken):
        judged(token)


def test_a_public_key_cannot_be_used_as_an_hmac_secret() -> None:
    """Knowing the public key must not allow a client to sign tokens with another algorithm."""
    modulus = published()[0]["n"]
    secret = base64.urlsafe_b64decode(modulus + "==")
    entries = [*published(), {"kty": "oct", "k": modulus, "kid": "shared"}]
    for key_id in ("rsa", "shared"):
        with pytest.raises(InvalidToken, match="signing key is unknown"):
            judged(signed(secret, "HS256", key_id), keys=Published(entries))


def test_a_key_is_valid_only_for_its_declared_algorithm_and_use() -> None:
    with pytest.raises(InvalidToken):
        judged(signed(algorithm="RS512"), keys=Published(published(alg="RS256")))
    assert [key.key_id for key in read_key_set(json.dumps({"keys": published(use="enc")}).encode())] == ["ec", "ed"]


@pytest.mark.parametrize("content", [b"", b"<html>", b"[]", b'{"keys": 1}', b'{"keys": [1]}', b"\xff"])
def test_a_malformed_key_set_is_rejected(content: bytes) -> None:
    with pytest.raises(ValueError, match="not a JSON Web Key Set"):
        read_key_set(content)


# Without signatures, for development.

UNSECURED = replace(SETTINGS, keys=None, audiences=(), issuer=None, clock_skew_ms=0)


def test_an_unsigned_token_is_accepted_only_if_configured() -> None:
    validate = UnsignedTokens(UNSECURED)
    assert validate.validate(unsigned(), NOW_MS) == Authenticated("alice", expires_ms=NOW_MS + 600_000)
    for token in (
        signed(),
        unsigned(signature="AAAA"),
        unsigned(exp=NOW_S),
        unsigned(iat=NOW_S + 1),
        unsigned(sub=7),
        "x",
    ):
        with pytest.raises(InvalidToken):
            validate.validate(token, NOW_MS)


def test_a_scope_may_be_required() -> None:
    validate = UnsignedTokens(replace(UNSECURED, required_scope=frozenset({"read", "write"})))
    assert validate.validate(unsigned(scope="write read more"), NOW_MS).name == "alice"
    assert validate.validate(unsigned(scope=["write", "read"]), NOW_MS).name == "alice"
    with pytest.raises(InvalidToken) as caught:
        validate.validate(unsigned(scope="write"), NOW_MS)
    assert caught.value.scope == "read write"


# The SASL exchange.


def exchange() -> OAuthBearerExchange:
    return OAuthBearerExchange(UnsignedTokens(replace(UNSECURED, required_scope=frozenset({"in"}))))


def shown(token: str, acts_as: str = "", more: str = "") -> bytes:
    return f"n,{acts_as},\x01auth=Bearer {token}\x01{more}\x01".encode()


def test_a_valid_token_authenticates_the_client() -> None:
    token = unsigned(scope="in")
    for message in (shown(token), shown(token, "a=alice"), shown(token, more="traceId=1 2\x01")):
        assert isinstance(exchange().on_token(message, NOW_MS), Authenticated)
    assert isinstance(exchange().on_token(shown(token, "a=bob"), NOW_MS), LoginFailure)


def test_an_invalid_token_gets_an_error_challenge_before_the_login_fails() -> None:
    """RFC 7628, section 3.2.3."""
    way = exchange()
    assert way.on_token(shown(unsigned()), NOW_MS) == Challenge(b'{"status":"insufficient_scope","scope":"in"}')
    found = way.on_token(b"\x01", NOW_MS)
    assert isinstance(found, LoginFailure)
    assert "lacks a required scope" in found.reason
    way = exchange()
    assert way.on_token(shown("x"), NOW_MS) == Challenge(b'{"status":"invalid_token"}')
    assert isinstance(way.on_token(shown(unsigned(scope="in")), NOW_MS), LoginFailure)


@given(st.text(alphabet="n,a=\x01uthBearer x.\n"))
def test_arbitrary_first_messages_never_authenticate(text: str) -> None:
    assert not isinstance(exchange().on_token(text.encode(), NOW_MS), Authenticated)
