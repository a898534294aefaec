"""Parse a cluster's initial SCRAM users, in the syntax of Kafka's `kafka-storage format --add-scram`.

    SCRAM-SHA-256=[name=alice,password=secret];SCRAM-SHA-512=[name="bob",password="other",iterations=8192]

`salt` and `saltedpassword`, both in Base64, may be given instead of a password. No I/O. Source: KIP-900; ScramParser of
Apache Kafka.
"""

import base64
import hashlib
import re
from collections.abc import Callable
from typing import Final, NamedTuple

from cluster.config.values import ConfigError
from cluster.security.scram import (
    ITERATIONS_MAX,
    ITERATIONS_MIN,
    ScramCredential,
    ScramMechanism,
    credential,
    salted_password,
)

#: The value for a file that has no users, but is to be compared with the stored ones.
NO_USERS: Final = "none"
_MECHANISMS: Final = {mechanism.sasl_name: mechanism for mechanism in ScramMechanism}
#: An entry ends at a bracket followed by a semicolon or the end of the text, so a password may contain either
#: character.
_ENTRY: Final = re.compile(r"\s*([A-Za-z0-9-]+)=\[(.*?)\]\s*(?:;|$)", re.DOTALL)
_NAMES: Final = "name|password|iterations|salt|saltedpassword"
#: Differs from Kafka: a value ends only where the next field begins, so a password may contain commas.
_FIELD: Final = re.compile(rf'({_NAMES})=("[^"]*"|.*?)(?:,(?=(?:{_NAMES})=)|\Z)', re.DOTALL)


class InitialUser(NamedTuple):
    name: str
    mechanism: ScramMechanism
    credential: ScramCredential


class UserEntry(NamedTuple):
    """An entry whose password is not hashed yet."""

    name: str
    mechanism: ScramMechanism
    iterations: int
    salt: bytes | None
    #: The password, or the salted password.
    secret: str | bytes

    def __repr__(self) -> str:
        return f"{self.mechanism.sasl_name}=[name={self.name}]"

    def hashed(self, salt: bytes, iterations: int) -> ScramCredential:
        """This deliberately takes a few milliseconds."""
        secret = self.secret
        salted = secret if isinstance(secret, bytes) else salted_password(self.mechanism, secret, salt, iterations)
        return credential(self.mechanism, salted, salt, iterations)


def parse_initial_users(text: str, new_salt: Callable[[], bytes]) -> tuple[InitialUser, ...]:
    """Like `parse_user_entries`, with the passwords hashed."""
    return tuple(
        InitialUser(each.name, each.mechanism, each.hashed(each.salt or new_salt(), each.iterations))
        for each in parse_user_entries(text)
    )


def parse_user_entries(text: str) -> list[UserEntry]:
    """Parse the value of `blumfeld.first.users`. Raises ConfigError, whose message never contains a password."""
    users: list[UserEntry] = []
    position = 0
    while text != NO_USERS and text[position:].strip():
        match = _ENTRY.match(text, position)
        if match is None:
            raise _entry_error(len(users), "is not MECHANISM=[name=NAME,password=PASSWORD]")
        position = match.end()
        users.append(_entry(len(users), match[1], match[2]))
    if len({(user.name, user.mechanism) for user in users}) < len(users):
        raise _entry_error(len(users) - 1, "repeats a user")
    return users


def _entry(index: int, mechanism_name: str, fields: str) -> UserEntry:
    mechanism = _MECHANISMS.get(mechanism_name.upper())
    if mechanism is None:
        raise _entry_error(index, f"has the unknown mechanism {mechanism_name}: use {' or '.join(_MECHANISMS)}")
    values = {name: _unquoted(value) for name, value in _FIELD.findall(fields)}
    if not values.get("name") or not (values.get("password") or values.get("saltedpassword")):
        raise _entry_error(index, "has no name or no password")
    text = values.get("iterations", str(ITERATIONS_MIN))
    iterations = int(text) if text.isdecimal() and len(text) < 10 else 0
    if not ITERATIONS_MIN <= iterations <= ITERATIONS_MAX:
        raise _entry_error(index, f"needs {ITERATIONS_MIN} to {ITERATIONS_MAX} iterations")
    salt = _decoded(index, "salt", values["salt"]) if "salt" in values else None
    if values.get("password"):
        return UserEntry(values["name"], mechanism, iterations, salt, values["password"])
    if salt is None:
        raise _entry_error(index, "has a saltedpassword without its salt")
    salted = _decoded(index, "saltedpassword", values["saltedpassword"])
    if len(salted) != hashlib.new(mechanism.hash_name).digest_size:
        raise _entry_error(index, f"has a saltedpassword whose length does not fit {mechanism.sasl_name}")
    return UserEntry(values["name"], mechanism, iterations, salt, salted)


def _unquoted(value: str) -> str:
    """Strip one pair of enclosing double quotes. Inner quotes are part of the value."""
    return value[1:-1] if len(value) > 1 and value[0] == value[-1] == '"' else value


def _decoded(index: int, name: str, text: str) -> bytes:
    try:
        # Padding is optional, as in Java.
        data = base64.b64decode(text + "=" * (-len(text) % 4), validate=True)
    except ValueError:
        data = b""
    if not data:
        raise _entry_error(index, f"has a {name} that is not Base64")
    return data


def _entry_error(index: int, problem: str) -> ConfigError:
    return ConfigError(f"blumfeld.first.users: entry {index + 1} {problem}")
