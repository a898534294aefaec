"""Validates JSON Web Tokens and extracts their user.

PyJWT checks the signatures. Only asymmetric keys are accepted, because anyone who can verify a token with a shared
secret can also forge one. Source: KIP-768; ValidatorAccessTokenValidator and
OAuthBearerUnsecuredValidatorCallbackHandler of Apache Kafka.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple, Protocol

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa
from jwt.utils import base64url_decode, base64url_encode

from broker.security.login import Authenticated
from broker.security.oauthbearer import InvalidToken, UnknownKey
from cluster.config.sasl import TokenSettings

#: The signature algorithms that are allowed for each kind of key.
_RSA: Final = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512")
_CURVES: Final = {"secp256r1": ("ES256",), "secp384r1": ("ES384",), "secp521r1": ("ES512",), "secp256k1": ("ES256K",)}
#: The size of a coordinate, by the curve's name in a key set.
_COORDINATE_BYTES: Final = {"P-256": 32, "P-384": 48, "P-521": 66, "secp256k1": 32}
#: The most keys to try for a token that has no key id.
_KEYS_TRIED_MAX: Final = 8


class VerificationKey(NamedTuple):
    """A public key that verifies tokens."""

    #: The `kid` by which token headers refer to this key.
    key_id: str | None
    algorithms: tuple[str, ...]
    key: Any


class Keys(Protocol):
    def find(self, key_id: str | None) -> Iterable[VerificationKey]:
        """Return the keys with this id, or all keys for None. An unknown id triggers a refresh; retry later."""
        ...


def read_key_set(content: bytes) -> tuple[VerificationKey, ...]:
    """Return the usable keys of a JSON Web Key Set. Raises ValueError if `content` is not one."""
    try:
        entries = json.loads(content)["keys"]
        return tuple(key for entry in entries if (key := _verification_key(entry)) is not None)
    except (KeyError, TypeError, AttributeError, RecursionError, ValueError):
        raise ValueError('the content is not a JSON Web Key Set: {"keys": [...]}') from None


def _verification_key(entry: Mapping[str, Any]) -> VerificationKey | None:
    if entry.get("use", "sig") != "sig" or entry.get("kty") == "oct":
        return None
    try:
        key = jwt.PyJWK(_with_full_coordinates(entry)).key
    except (jwt.PyJWTError, ValueError, TypeError, KeyError, AttributeError):
        return None
    if hasattr(key, "public_key"):
        key = key.public_key()
    algorithms = _algorithms(key)
    if entry.get("alg"):
        algorithms = tuple(each for each in algorithms if each == entry["alg"])
    key_id = entry.get("kid")
    return VerificationKey(key_id if isinstance(key_id, str) else None, algorithms, key) if algorithms else None


def _with_full_coordinates(entry: Mapping[str, Any]) -> dict[str, Any]:
    """Give the numbers of an elliptic curve key the size that RFC 7518 and PyJWT require.

    Some issuers drop leading zeros or add a sign byte. Kafka's jose4j reads the coordinates as numbers of any size.
    """
    full = dict(entry)
    if entry.get("kty") == "EC":
        size_bytes = _COORDINATE_BYTES[entry["crv"]]
        for name in entry.keys() & {"x", "y", "d"}:
            full[name] = base64url_encode(base64url_decode(entry[name]).lstrip(b"\0").rjust(size_bytes, b"\0")).decode()
    return full


def _algorithms(key: object) -> tuple[str, ...]:
    match key:
        case rsa.RSAPublicKey():
            return _RSA
        case ec.EllipticCurvePublicKey():
            return _CURVES.get(key.curve.name, ())
        case ed25519.Ed25519PublicKey() | ed448.Ed448PublicKey():
            return ("EdDSA",)
        case _:
            return ()


class SignedTokens:
    """A `TokenValidator` for signed tokens."""

    def __init__(self, settings: TokenSettings, keys: Keys) -> None:
        self._settings = settings
        self._keys = keys

    def validate(self, token: str, wall_ms: int) -> Authenticated:
        settings = self._settings
        claims = _claims(self._verified_payload(token))
        _check_times(claims, wall_ms, settings.clock_skew_ms, needs_issued_at=True)
        if settings.issuer is not None and claims.get("iss") != settings.issuer:
            raise InvalidToken("the issuer (iss) does not match sasl.oauthbearer.expected.issuer")
        audiences = claims.get("aud", [])
        audiences = audiences if isinstance(audiences, list) else [audiences]
        expected = settings.audiences
        if expected is not None and (audiences or expected) and not any(each in expected for each in audiences):
            raise InvalidToken("the audience (aud) does not match sasl.oauthbearer.expected.audience")
        _scope(claims, settings.scope_claim)
        return Authenticated(_name(claims, settings.user_claim), expires_ms=_expiry_ms(claims))

    def _verified_payload(self, token: str) -> bytes:
        """Verify the token's signature and return its payload."""
        try:
            header = jwt.get_unverified_header(token)
        except jwt.PyJWTError:
            raise InvalidToken("the token is not a signed JWT") from None
        algorithm, key_id = str(header.get("alg")), header.get("kid")
        keys_with_id = list(self._keys.find(key_id))
        candidates = [key for key in keys_with_id if algorithm in key.algorithms]
        if not candidates:
            error_class = InvalidToken if keys_with_id else UnknownKey
            raise error_class(f"the signing key is unknown (kid {str(key_id)[:40]!r}, alg {algorithm[:10]!r})")
        for key in candidates[:_KEYS_TRIED_MAX]:
            try:
                return bytes(jwt.PyJWS().decode(token, key.key, algorithms=[algorithm]))
            except jwt.PyJWTError:
                pass
        raise InvalidToken("the signature is invalid")


class UnsignedTokens:
    """A `TokenValidator` that accepts unsigned tokens. For development only."""

    def __init__(self, settings: TokenSettings) -> None:
        self._settings = settings

    def validate(self, token: str, wall_ms: int) -> Authenticated:
        settings = self._settings
        try:
            found = jwt.PyJWS().decode_complete(token, options={"verify_signature": False})
        except jwt.PyJWTError:
            raise InvalidToken("the token is not a JWT") from None
        if found["header"].get("alg") != "none" or found["signature"]:
            raise InvalidToken("the token is signed, but no JWKS endpoint is configured")
        claims = _claims(found["payload"])
        _check_times(claims, wall_ms, settings.clock_skew_ms, needs_issued_at=False)
        if (_time_claim_ms(claims, "iat") or 0) > wall_ms + settings.clock_skew_ms:
            raise InvalidToken("the token was issued in the future")
        missing = settings.required_scope - _scope(claims, settings.scope_claim)
        if missing:
            raise InvalidToken("the token lacks a required scope", scope=" ".join(sorted(settings.required_scope)))
        return Authenticated(_name(claims, settings.user_claim), expires_ms=_expiry_ms(claims))


def _claims(payload: bytes) -> Mapping[str, Any]:
    try:
        claims = json.loads(payload)
    except (ValueError, RecursionError):
        claims = None
    if not isinstance(claims, dict):
        raise InvalidToken("the claims are not a JSON object")
    return claims


def _check_times(claims: Mapping[str, Any], wall_ms: int, skew_ms: int, *, needs_issued_at: bool) -> None:
    expiry_ms, issued_ms, not_before_ms = (
        _expiry_ms(claims),
        _time_claim_ms(claims, "iat"),
        _time_claim_ms(claims, "nbf"),
    )
    if issued_ms is None and needs_issued_at:
        raise InvalidToken("the issue time (iat) is missing")
    if expiry_ms <= wall_ms - skew_ms:
        raise InvalidToken("the token has expired")
    if not_before_ms is not None and not_before_ms > wall_ms + skew_ms:
        raise InvalidToken("the token is not valid yet (nbf)")
    if issued_ms is not None and issued_ms > expiry_ms:
        raise InvalidToken("the token expired before it was issued")


def _expiry_ms(claims: Mapping[str, Any]) -> int:
    found = _time_claim_ms(claims, "exp")
    if found is None:
        raise InvalidToken("the expiration time (exp) is missing")
    return found


def _time_claim_ms(claims: Mapping[str, Any], name: str) -> int | None:
    """Return a time claim in milliseconds. Tokens give it in seconds, possibly with a fraction."""
    value = claims.get(name)
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value < _SECONDS_MAX:
        raise InvalidToken(f"the claim {name} is not a valid time")
    return int(value * 1000)


#: The exclusive upper limit of a time claim, in seconds.
_SECONDS_MAX: Final = 10**12


def _name(claims: Mapping[str, Any], claim: str) -> str:
    name = claims.get(claim)
    if not isinstance(name, str) or not name.strip():
        raise InvalidToken(f"the user name ({claim}) is missing")
    return name.strip()


def _scope(claims: Mapping[str, Any], claim: str) -> frozenset[str]:
    """Return the scopes in a claim, which is a space-separated string or a list."""
    value = claims.get(claim)
    words = value.split() if isinstance(value, str) else [] if value is None else value
    if not isinstance(words, list) or not all(isinstance(word, str) and word.strip() for word in words):
        raise InvalidToken(f"the scope ({claim}) is neither a string nor a list of strings")
    return frozenset(words)
