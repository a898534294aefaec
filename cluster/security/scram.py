"""SCRAM credentials and their derivation from a password. Source: RFC 5802, RFC 7677; KIP-84, KIP-554."""

import hashlib
import hmac
from dataclasses import field
from enum import IntEnum
from typing import Final

from cluster.structures.value_class import value_class

#: The allowed range of iteration counts, as in Kafka.
ITERATIONS_MIN: Final = 4096
ITERATIONS_MAX: Final = 16384


class ScramMechanism(IntEnum):
    """A SCRAM mechanism. The values are those of the wire protocol."""

    SCRAM_SHA_256 = 1
    SCRAM_SHA_512 = 2

    @property
    def sasl_name(self) -> str:
        return self.name.replace("_", "-")

    @property
    def hash_name(self) -> str:
        return "sha256" if self is ScramMechanism.SCRAM_SHA_256 else "sha512"


@value_class(frozen=True, slots=True, kw_only=True)
class ScramCredential:
    """The data that a server stores to verify a password. It omits the password, and is not enough to log in."""

    salt: bytes = field(repr=False)
    stored_key: bytes = field(repr=False)
    server_key: bytes = field(repr=False)
    iterations: int


def salted_password(mechanism: ScramMechanism, password: str, salt: bytes, iterations: int) -> bytes:
    """Derive SaltedPassword with PBKDF2. This deliberately takes a few milliseconds."""
    return hashlib.pbkdf2_hmac(mechanism.hash_name, password.encode(), salt, iterations)


def credential(mechanism: ScramMechanism, salted: bytes, salt: bytes, iterations: int) -> ScramCredential:
    """Derive the stored credential from a salted password."""
    client_key = hmac_digest(mechanism, salted, b"Client Key")
    return ScramCredential(
        salt=salt,
        stored_key=hashlib.new(mechanism.hash_name, client_key).digest(),
        server_key=hmac_digest(mechanism, salted, b"Server Key"),
        iterations=iterations,
    )


def hmac_digest(mechanism: ScramMechanism, key: bytes, text: bytes) -> bytes:
    """Return the HMAC of `text`, using the mechanism's hash function."""
    return hmac.digest(key, text, mechanism.hash_name)
