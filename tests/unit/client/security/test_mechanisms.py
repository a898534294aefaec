"""Tests for the messages of each SASL mechanism."""

import base64

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.security.mechanisms import BearerExchange, ExchangeFailed, PlainExchange, SaltedPasswords, ScramExchange
from cluster.security.scram import ScramMechanism
from tests.unit.client.fake_logins import ScramServer

SHA_256 = ScramMechanism.SCRAM_SHA_256
PASSWORDS = SaltedPasswords(SHA_256, "pencil")
#: The example of RFC 7677.
NONCE = "rOprNGfwEbeRWgbNEkqO"
FIRST = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
PROOF = b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
SIGNATURE = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="


def example() -> ScramExchange:
    return ScramExchange(SHA_256, "user", PASSWORDS, NONCE)


def test_scram_matches_the_rfc_example() -> None:
    exchange = example()
    assert exchange.first == b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO"
    assert exchange.reply(FIRST) == PROOF
    assert exchange.reply(SIGNATURE) is None


@pytest.mark.parametrize(
    ("challenge", "expected"),
    [
        (b"", "not valid SCRAM"),
        (b"ok", "not valid SCRAM"),
        (SIGNATURE, "not valid SCRAM"),
        (b"m=extension," + FIRST, "not valid SCRAM"),
        (FIRST.replace(b"r=r", b"r=R"), "nonce does not match"),
        (b"r=" + NONCE.encode() + b",s=QQ==,i=4096", "nonce does not match"),
        (FIRST.replace(b"W22", b"W2"), "salt is not valid base64"),
        (FIRST.replace(b"W22ZaJ0SNY7soEsUEjb6gQ==", b""), "the broker's salt or iteration count is invalid"),
        (FIRST.replace(b"4096", b"4095"), "requested 4095 iterations"),
        (FIRST.replace(b"4096", b"1000001"), "requested 1000001 iterations"),
        (FIRST.replace(b"4096", b"9" * 5000), "the broker's salt or iteration count is invalid"),
        (FIRST.replace(b"4096", "4096٣".encode()), "the broker's salt or iteration count is invalid"),
    ],
)
def test_an_invalid_server_challenge_gets_no_proof(challenge: bytes, expected: str) -> None:
    with pytest.raises(ExchangeFailed, match=expected):
        example().reply(challenge)


@pytest.mark.parametrize(
    ("challenge", "expected"),
    [
        (b"v=" + base64.b64encode(b"guessed" * 4 + b"byte"), "could not prove that it knows the password"),
        (b"", "not valid SCRAM"),
        (b"e=other-error", "reported other-error"),
        (b"v=6rri", "could not prove"),
    ],
)
def test_a_server_without_a_valid_signature_is_rejected(challenge: bytes, expected: str) -> None:
    exchange = example()
    exchange.reply(FIRST)
    with pytest.raises(ExchangeFailed, match=expected):
        exchange.reply(challenge)


@given(name=st.text(min_size=1), password=st.text(min_size=1), mechanism=st.sampled_from(ScramMechanism))
def test_scram_succeeds_with_the_right_password(name: str, password: str, mechanism: ScramMechanism) -> None:
    server = ScramServer(mechanism, {name: password})
    exchange = ScramExchange(mechanism, name, SaltedPasswords(mechanism, password), "nonce")
    first = server.answer(exchange.first)
    assert first is not None
    proof = exchange.reply(first)
    assert proof is not None
    signature = server.answer(proof)
    assert signature is not None
    assert exchange.reply(signature) is None


def test_scram_fails_with_a_wrong_password() -> None:
    server = ScramServer(SHA_256, {"user": "pen"})
    exchange = example()
    first = server.answer(exchange.first)
    assert first is not None
    assert server.answer(exchange.reply(first) or b"") is None


@given(st.lists(st.binary() | st.sampled_from([FIRST, SIGNATURE]) | st.text().map(str.encode), max_size=3))
def test_any_server_message_is_answered_or_rejected(challenges: list[bytes]) -> None:
    exchange = example()
    for challenge in challenges:
        try:
            if exchange.reply(challenge) is None:
                assert challenge == SIGNATURE
                return
        except ExchangeFailed:
            return


def test_a_delegation_token_sets_the_tokenauth_extension() -> None:
    """KIP-48."""
    exchange = ScramExchange(SHA_256, "id", PASSWORDS, "nonce", is_token=True)
    assert exchange.first == b"n,,n=id,r=nonce,tokenauth=true"


def test_a_plain_password_is_sent_as_it_is() -> None:
    exchange = PlainExchange("ann, a", "pä=ss ")
    assert exchange.first == "\0ann, a\0pä=ss ".encode()
    assert exchange.reply(b"") is None


def test_a_bearer_token_is_sent_with_its_extensions() -> None:
    exchange = BearerExchange("a.b-c_d", {"logicalCluster": "lkc-1"})
    assert exchange.first == b"n,,\1auth=Bearer a.b-c_d\1logicalCluster=lkc-1\1\1"
    assert exchange.reply(b"") is None
    assert exchange.reply(b'{"status":"invalid_token"}') == b"\1"


@pytest.mark.parametrize(
    ("token", "extensions"),
    [
        ("", {}),
        ("two words", {}),
        ("a\1auth=Bearer b", {}),
        ("a\n", {}),
        ("a", {"auth": "b"}),
        ("a", {"": "b"}),
        ("a", {"b": ""}),
        ("a", {"b": "c\1auth=d"}),
        ("a", {"b1": "c"}),
    ],
)
def test_tokens_and_extensions_that_would_corrupt_the_message_are_rejected(
    token: str, extensions: dict[str, str]
) -> None:
    with pytest.raises(ValueError):
        BearerExchange(token, extensions)


def test_repr_does_not_show_the_password() -> None:
    assert "pencil" not in repr(example()) + repr(PASSWORDS)
