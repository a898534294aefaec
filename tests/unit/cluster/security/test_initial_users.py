"""Tests for parsing a cluster's initial SCRAM users, in the syntax of Kafka's storage tool."""

from base64 import b64encode

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config.values import ConfigError
from cluster.security.initial_users import parse_initial_users
from cluster.security.scram import ScramMechanism, credential, salted_password

SALT = b"0123456789abcdef"


def _users(text: str):
    return parse_initial_users(text, lambda: SALT)


def test_credentials_are_derived_from_the_passwords():
    found = _users(
        "SCRAM-SHA-256=[name=alice,password=a,b=c;]d];\n SCRAM-SHA-512=[iterations=8192,name=bob,password=x]"
    )
    expected = [
        ("alice", ScramMechanism.SCRAM_SHA_256, "a,b=c;]d", 4096),
        ("bob", ScramMechanism.SCRAM_SHA_512, "x", 8192),
    ]
    assert found == tuple(
        (name, mechanism, credential(mechanism, salted_password(mechanism, password, SALT, rounds), SALT, rounds))
        for name, mechanism, password, rounds in expected
    )
    assert _users("") == _users(" \n") == ()


@pytest.mark.parametrize(
    ("fields", "name", "password"),
    [
        ('name="alice",password="a b",iterations="4096"', "alice", "a b"),
        ('password="a,name=b",name=alice', "alice", "a,name=b"),
        ('name=alice,password=""a"b""', "alice", '"a"b"'),
        ("name='alice',password=\"a", "'alice'", '"a'),
    ],
)
def test_one_pair_of_double_quotes_is_stripped_from_a_value(fields, name, password):
    mechanism = ScramMechanism.SCRAM_SHA_256
    expected = credential(mechanism, salted_password(mechanism, password, SALT, 4096), SALT, 4096)
    assert _users(f"SCRAM-SHA-256=[{fields}]") == ((name, mechanism, expected),)


def test_a_salted_password_can_replace_the_password():
    salted = b64encode(salted_password(ScramMechanism.SCRAM_SHA_512, "secret", b"salt", 8192)).decode()
    (user,) = _users(f'SCRAM-SHA-512=[name=a,iterations=8192,salt="c2FsdA==",saltedpassword="{salted}"]')
    assert (user,) == _users("SCRAM-SHA-512=[name=a,password=secret,salt=c2FsdA,iterations=8192]")
    assert user.credential.salt == b"salt"


@pytest.mark.parametrize(
    "text",
    [
        "SCRAM-SHA-256=[name=alice,saltedpassword=topsecret]",
        "SCRAM-SHA-256=[name=alice,salt=c2FsdA==,saltedpassword=topsecret123]",
        "SCRAM-SHA-256=[name=alice,password=topsecret,salt=?]",
        'SCRAM-SHA-256=[name="",password=topsecret]',
        "alice:topsecret",
        "SCRAM-SHA-256=[name=alice,password=topsecret",
        "SCRAM-SHA-1=[name=alice,password=topsecret]",
        "SCRAM-SHA-256=[password=topsecret]",
        "SCRAM-SHA-256=[name=alice,password=]",
        "SCRAM-SHA-256=[name=alice,password=topsecret,iterations=12]",
        "SCRAM-SHA-256=[name=alice,password=topsecret];SCRAM-SHA-256=[name=alice,password=topsecret2]",
    ],
)
def test_an_invalid_user_is_rejected_without_showing_the_password(text):
    with pytest.raises(ConfigError) as refused:
        _users(text)
    assert "blumfeld.first.users: entry" in str(refused.value)
    assert "topsecret" not in str(refused.value)


@given(st.text("SCRAM-H256=[]name,password;iters \n", max_size=80))
def test_any_text_is_parsed_or_rejected(text):
    try:
        _users(text)
    except ConfigError:
        pass
