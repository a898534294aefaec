"""The server side of SCRAM: the correct password is accepted, and the exchange does not reveal which users exist."""

import base64
import hashlib
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.security.login import Authenticated, Challenge, LoginFailure
from broker.security.scram import CredentialParams, ScramExchange
from cluster.security.scram import ScramCredential, ScramMechanism, credential, hmac_digest, salted_password

SHA_256, SHA_512 = ScramMechanism
SALT = b"0123456789abcdef"


class Users:
    """A credential store in which each user's password is the reversed name."""

    def __init__(self, *names: str, key: bytes = b"of this cluster") -> None:
        self._names = names
        self._key = key

    def scram_credential(self, user: str, mechanism: ScramMechanism) -> ScramCredential | None:
        if user not in self._names:
            return None
        return credential(mechanism, salted_password(mechanism, user[::-1], SALT, 4096), SALT, 4096)

    def decoy_key(self) -> bytes:
        return self._key

    def most_common_params(self, mechanism: ScramMechanism) -> CredentialParams:
        return CredentialParams()


def exchange(users: Users, mechanism: ScramMechanism = SHA_256) -> ScramExchange:
    return ScramExchange(mechanism, users, lambda: "server")


def last(first: str, challenge: bytes, password: str, mechanism: ScramMechanism = SHA_256, header: str = "n,,") -> str:
    """Return the final message of a client that knows `password`."""
    fields = dict(field.split("=", 1) for field in challenge.decode().split(","))
    salted = salted_password(mechanism, password, base64.b64decode(fields["s"]), int(fields["i"]))
    unproven = f"c={base64.b64encode(header.encode()).decode()},r={fields['r']}"
    key = hmac_digest(mechanism, salted, b"Client Key")
    reported = f"{first.removeprefix(header)},{challenge.decode()},{unproven}".encode()
    signature = hmac_digest(mechanism, hashlib.new(mechanism.hash_name, key).digest(), reported)
    proof = bytes(a ^ b for a, b in zip(key, signature, strict=True))
    return f"{unproven},p={base64.b64encode(proof).decode()}"


def begun(way: ScramExchange, first: str) -> bytes:
    step = way.on_token(first.encode(), 0)
    assert isinstance(step, Challenge), step
    return step.data


def outcome(
    users: Users, first: str, password: str, spoil: Callable[[str], str] = str, header: str = "n,,"
) -> Authenticated | LoginFailure:
    way = exchange(users)
    step = way.on_token(spoil(last(first, begun(way, first), password, header=header)).encode(), 0)
    assert not isinstance(step, Challenge)
    return step


def test_the_rfc_example_succeeds() -> None:
    """RFC 7677, section 3."""
    salt = base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ==")

    class Standard(Users):
        def scram_credential(self, user: str, mechanism: ScramMechanism) -> ScramCredential | None:
            return credential(mechanism, salted_password(mechanism, "pencil", salt, 4096), salt, 4096)

    way = ScramExchange(SHA_256, Standard(), lambda: "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0")
    assert begun(way, "n,,n=user,r=rOprNGfwEbeRWgbNEkqO") == (
        b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    )
    final = (
        b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
    )
    assert way.on_token(final, 0) == Authenticated("user", b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")


@pytest.mark.parametrize("mechanism", ScramMechanism)
def test_the_correct_password_is_accepted(mechanism: ScramMechanism) -> None:
    way = exchange(Users("alice"), mechanism)
    first = "n,,n=alice,r=client,some=extension"
    step = way.on_token(last(first, begun(way, first), "ecila", mechanism).encode(), 0)
    assert isinstance(step, Authenticated)
    assert step.name == "alice"


@pytest.mark.parametrize(("written", "name"), [("a=2Cb=3D", "a,b="), ("zoë", "zoë"), ("a b\n", "a b\n")])
def test_names_may_contain_special_characters(written: str, name: str) -> None:
    assert isinstance(outcome(Users(name), f"n,,n={written},r=client", name[::-1]), Authenticated)


def test_the_authorization_id_must_match_the_user() -> None:
    users = Users("alice", "bob")
    assert isinstance(outcome(users, "y,a=alice,n=alice,r=client", "ecila", header="y,a=alice,"), Authenticated)
    assert isinstance(outcome(users, "n,a=bob,n=alice,r=client", "ecila", header="n,a=bob,"), LoginFailure)


@pytest.mark.parametrize(
    ("spoil", "reason"),
    [
        (lambda text: text.replace("clientserver", "client"), "belongs to another authentication"),
        (lambda text: text.replace("clientserver", "xclientserver"), "belongs to another authentication"),
        (lambda text: text.replace("clientserver", "clientclientserver"), "librdkafka before 2.6.1"),
        (lambda text: text.replace("biws", "eSws"), "belongs to another authentication"),
        (lambda text: text.replace("biws", "p"), "is malformed"),
        (lambda text: text.partition(",p=")[0], "is malformed"),
        (lambda text: text.partition(",p=")[0] + ",p=", "is malformed"),
        (lambda text: text.partition(",p=")[0] + ",p=AAAA", "wrong length"),
        (lambda text: text.partition(",p=")[0] + ",p=" + "A" * 43 + "=", "wrong password for user 'alice'"),
        (lambda text: text.replace(",p=", ",new=extension,p="), "wrong password"),
        (lambda text: "", "is malformed"),
    ],
)
def test_an_invalid_final_message_is_rejected(spoil: Callable[[str], str], reason: str) -> None:
    found = outcome(Users("alice"), "n,,n=alice,r=client", "ecila", spoil)
    assert isinstance(found, LoginFailure)
    assert reason in found.reason


@pytest.mark.parametrize(
    "first",
    [
        "", "n,,", "n,,n=,r=x", "n,,n=alice", "n,,n=alice,r=", "n,,n=al=ice,r=x", "n,,n=al=2cice,r=x",
        "p=tls-unique,,n=alice,r=x", "n,,m=must,n=alice,r=x", "n=alice,r=x", "n,,r=x,n=alice", "\xff",
    ],
)  # fmt: skip
def test_an_invalid_first_message_is_rejected(first: str) -> None:
    assert isinstance(exchange(Users("alice")).on_token(first.encode("latin-1"), 0), LoginFailure)


def test_an_unknown_user_is_indistinguishable_from_a_wrong_password() -> None:
    """The decoy salt is the same on every attempt and every broker, but differs between users and between clusters."""
    users = Users("alice")
    nobody = "n,,n=nobody,r=client"
    salts = [begun(exchange(each), nobody) for each in (users, Users("bob"))]
    assert salts[0] == salts[1] != begun(exchange(users), nobody.replace("body", "man"))
    assert salts[0] != begun(exchange(Users(key=b"of another")), nobody)
    assert len(salts[0]) == len(begun(exchange(users), "n,,n=alice,r=client"))
    found, wrong = outcome(users, nobody, "ydobon"), outcome(users, "n,,n=alice,r=client", "wrong")
    assert isinstance(found, LoginFailure)
    assert isinstance(wrong, LoginFailure)
    assert (found.client_message, found.code) == (wrong.client_message, wrong.code)
    assert "nobody" not in found.reason


@pytest.mark.parametrize("name", ["alice", "nobody"])
def test_a_client_that_repeats_its_nonce_is_told_so_whoever_the_user_is(name: str) -> None:
    failure = outcome(Users("alice"), f"n,,n={name},r=own", "ecila", lambda text: text.replace("r=own", "r=ownown"))
    assert isinstance(failure, LoginFailure)
    assert failure.client_message.endswith("as librdkafka before 2.6.1 does: upgrade the client")


def test_a_delegation_token_is_rejected_as_an_unknown_user() -> None:
    found = outcome(Users("alice"), "n,,n=alice,r=client,tokenauth=true", "ecila")
    assert isinstance(found, LoginFailure)
    assert found.reason == "there is no such user"


@given(st.text(alphabet="nyarpc=,:AZ09+/\n\xff"), st.text(alphabet="nyarpc=,:AZ09+/\n\xff"))
def test_arbitrary_messages_are_rejected(first: str, second: str) -> None:
    way = exchange(Users("a"))
    if isinstance(way.on_token(first.encode("latin-1"), 0), Challenge):
        assert isinstance(way.on_token(second.encode("latin-1"), 0), LoginFailure)
