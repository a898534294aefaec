"""The SASL login state machine: steps in order, one mechanism per login, and one user per connection."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.security.login import Authenticated, Challenge, Exchange, LoggedIn, Login, LoginFailure, Mechanism
from broker.security.plain import PlainExchange
from cluster.errors import ErrorCode

NOW_MS = 1_700_000_000_000
USERS = {"alice": "alice-secret", "bob": "bob-secret", "zoë": "ключ"}


class TwoStepMechanism:
    """A test mechanism that expects a name and then `yes`. The credentials expire at `until_ms`."""

    def __init__(self, until_ms: int | None = None) -> None:
        self._name = ""
        self._until_ms = until_ms

    def on_token(self, token: bytes, wall_ms: int) -> Challenge | Authenticated | LoginFailure:
        if not self._name:
            self._name = token.decode()
            return Challenge(b"really?")
        return (
            Authenticated(self._name, b"welcome", self._until_ms)
            if token == b"yes"
            else LoginFailure("no", "it said no")
        )


def login(session_ms: int = 0, until_ms: int | None = None) -> Login:
    def plain() -> Exchange:
        return PlainExchange(USERS)

    return Login(
        {
            "PLAIN": Mechanism(begin=plain, session_ms_max=session_ms),
            "ASKING": Mechanism(begin=lambda: TwoStepMechanism(until_ms), session_ms_max=session_ms),
        }
    )


def refusal(step: object) -> LoginFailure:
    assert isinstance(step, LoginFailure)
    return step


def test_a_handshake_and_token_exchange_yield_the_principal() -> None:
    way = login()
    assert way.on_handshake("ASKING") is None
    assert way.on_token(b"alice", NOW_MS) == Challenge(b"really?")
    assert way.on_token(b"yes", NOW_MS) == LoggedIn("User:alice", b"welcome", 0)
    assert way.principal == "User:alice"


def test_a_token_without_a_mechanism_is_refused() -> None:
    assert refusal(login().on_token(b"\0alice\0alice-secret", NOW_MS)).code is ErrorCode.ILLEGAL_SASL_STATE


def test_a_disabled_mechanism_is_rejected_with_the_enabled_mechanisms() -> None:
    found = refusal(login().on_handshake("GSS\nAPI" * 100))
    assert found.code is ErrorCode.UNSUPPORTED_SASL_MECHANISM
    assert "enabled mechanisms are PLAIN, ASKING" in found.reason
    assert len(found.reason) < 200
    assert "\n" not in found.reason


def test_the_mechanism_cannot_change_in_the_middle_of_a_login() -> None:
    way = login()
    way.on_handshake("ASKING")
    way.on_token(b"alice", NOW_MS)
    assert refusal(way.on_handshake("PLAIN")).code is ErrorCode.ILLEGAL_SASL_STATE
    assert refusal(way.on_token(b"yes", NOW_MS)).code is ErrorCode.ILLEGAL_SASL_STATE
    assert way.principal is None


def test_a_rejection_ends_the_login() -> None:
    way = login()
    way.on_handshake("PLAIN")
    refusal(way.on_token(b"\0alice\0wrong", NOW_MS))
    assert refusal(way.on_token(b"\0alice\0alice-secret", NOW_MS)).code is ErrorCode.ILLEGAL_SASL_STATE


def logged_in(way: Login, mechanism: str = "PLAIN") -> Login:
    assert way.on_handshake(mechanism) is None
    assert isinstance(way.on_token(b"\0alice\0alice-secret", NOW_MS), LoggedIn)
    return way


def test_a_login_may_be_repeated_by_the_same_user() -> None:
    logged_in(logged_in(login()))


def test_reauthentication_cannot_change_the_principal() -> None:
    """KIP-368."""
    way = logged_in(login())
    way.on_handshake("PLAIN")
    found = refusal(way.on_token(b"\0bob\0bob-secret", NOW_MS))
    assert "Cannot change principals" in found.client_message
    assert "from User:alice to User:bob" in found.reason
    assert way.principal == "User:alice"


def test_reauthentication_cannot_change_the_mechanism() -> None:
    """The error is returned for the first token, because a rejected handshake would mean that the mechanism is
    disabled.
    """
    way = logged_in(login())
    assert way.on_handshake("ASKING") is None
    assert "not supported for re-authentication" in refusal(way.on_token(b"alice", NOW_MS)).client_message


@pytest.mark.parametrize(
    ("session_ms", "until_ms", "expected"),
    [
        (0, None, 0),
        (5000, None, 5000),
        (0, NOW_MS + 300, 300),
        (5000, NOW_MS + 300, 300),
        (200, NOW_MS + 300, 200),
        (0, NOW_MS - 10, 1),
    ],
)
def test_a_session_ends_no_later_than_its_credentials_expire(
    session_ms: int, until_ms: int | None, expected: int
) -> None:
    way = login(session_ms, until_ms)
    way.on_handshake("ASKING")
    way.on_token(b"alice", NOW_MS)
    step = way.on_token(b"yes", NOW_MS)
    assert isinstance(step, LoggedIn)
    assert step.session_ms == expected


# PLAIN.


def plain(token: bytes) -> Authenticated | LoginFailure:
    return PlainExchange(USERS).on_token(token, NOW_MS)


@pytest.mark.parametrize("token", ["\0alice\0alice-secret", "alice\0alice\0alice-secret", "\0zoë\0ключ"])
def test_plain_accepts_a_name_and_its_password(token: str) -> None:
    assert plain(token.encode()) == Authenticated(token.split("\0")[1])


@pytest.mark.parametrize(
    "token",
    [
        b"", b"\0", b"\0\0", b"\0alice", b"\0alice\0", b"\0\0alice-secret", b"alice\0alice-secret", b"\xff\0\xff\0\xff",
        b"\0alice\0alice-secret\0", b"\0alice\0alice-secre", b"\0alice\0bob-secret", b"\0Alice\0alice-secret",
        b"bob\0alice\0alice-secret", b"\0\xed\xa0\x80\0x",
    ],
)  # fmt: skip
def test_plain_refuses_everything_else(token: bytes) -> None:
    found = refusal(plain(token))
    assert "secret" not in found.client_message + found.reason


def test_an_unknown_user_gets_the_same_error_as_a_wrong_password() -> None:
    """The log also omits the name, because users sometimes type their password as the name."""
    nobody, wrong = refusal(plain(b"\0hunter2\0x")), refusal(plain(b"\0alice\0x"))
    assert (nobody.client_message, nobody.code) == (wrong.client_message, wrong.code)
    assert "hunter2" not in nobody.reason


@given(st.binary())
def test_plain_rejects_arbitrary_bytes(token: bytes) -> None:
    assert isinstance(plain(token), LoginFailure)
