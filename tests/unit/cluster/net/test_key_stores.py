"""Claims about the forms in which private keys and certificates are taken."""

import os
import ssl

import pytest
from cryptography.hazmat.primitives import serialization
from hypothesis import given
from hypothesis import strategies as st

from cluster.config.values import ConfigError
from cluster.net.key_stores import KeyPair, file_states, read_file, read_key_pair, trust
from tests.unit.cluster.security.certificate_authority import Authority, Issued, shake_hands

AUTHORITY = Authority()
ALICE = AUTHORITY.issue("alice")
BROKER = AUTHORITY.issue("broker")


def client(pair: KeyPair | None, authorities: bytes = AUTHORITY.pem, password: str | None = None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust(context, authorities, "authorities", password)
    if pair is not None:
        pair.load_into(context)
    return context


def server() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_OPTIONAL
    trust(context, AUTHORITY.pem, "authorities")
    read_key_pair(BROKER.pem(), BROKER.pem(), "broker").load_into(context)
    return context


def joined(pem: bytes) -> bytes:
    """As it stands in a properties file whose lines were joined."""
    return pem.replace(b"\n", b" ")


def of_old(issued: Issued, password: str = "") -> bytes:
    """The form of `openssl ec`, with the block that OpenSSL puts in front."""
    encryption = serialization.BestAvailableEncryption(password.encode()) if password else serialization.NoEncryption()
    key = issued.key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, encryption
    )
    return b"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n" + key


#: Keys are new in each run, so that tests go by the name of a form.
KEY_STORES = {
    "in one": (ALICE.pem(), ALICE.pem(), {}),
    "in two, the chain in any order": (ALICE.key_pem(), AUTHORITY.pem + ALICE.chain, {}),
    "encrypted": (ALICE.pem("s3cret"), ALICE.pem("s3cret"), {"key_password": "s3cret"}),
    "as texts": (joined(ALICE.key_pem("s3cret")), joined(ALICE.chain), {"key_password": "s3cret"}),
    "of old": (of_old(ALICE), ALICE.chain, {"key_password": "not needed"}),
    "of old, encrypted": (of_old(ALICE, "s3cret"), ALICE.chain, {"key_password": "s3cret"}),
    "PKCS#12": (ALICE.p12("s3cret"), b"", {"store_password": "s3cret"}),
    "PKCS#12, librdkafka's key": (ALICE.p12("s3cret"), b"", {"key_password": "s3cret"}),
    "PKCS#12 without a password": (ALICE.p12(), b"", {}),
}


@pytest.mark.parametrize("form", KEY_STORES)
def test_a_private_key_proves_its_owner_in_every_form(form: str) -> None:
    key, chain, passwords = KEY_STORES[form]
    pair = read_key_pair(key, chain, "ssl.keystore.location=x", **passwords)
    assert shake_hands(client(pair), server()) == ALICE.certificate
    assert b"PRIVATE KEY" not in repr(pair).encode()
    assert b"ENCRYPTED" in pair.key


TRUST_STORES = {
    "PEM": (AUTHORITY.pem, None),
    "as text": (joined(AUTHORITY.pem + Authority("another").pem), None),
    "the list of a system": (b"# Authority\n" + AUTHORITY.pem, None),
    "PKCS#12": (AUTHORITY.p12("changeit"), "changeit"),
    "the certificate itself": (BROKER.chain, None),
}


@pytest.mark.parametrize("form", TRUST_STORES)
def test_authorities_are_believed_in_every_form(form: str) -> None:
    authorities, password = TRUST_STORES[form]
    assert shake_hands(client(None, authorities, password), server()) is None


USELESS = [
    (ALICE.pem("s3cret"), ALICE.chain, {}, "is encrypted, and ssl.key.password does not say its password"),
    (ALICE.pem("s3cret"), ALICE.chain, {"key_password": "wr0ng"}, "ssl.key.password is not the password of the"),
    (of_old(ALICE, "s3cret"), ALICE.chain, {"key_password": "wr0ng"}, "ssl.key.password is not the password"),
    (ALICE.p12("s3cret"), b"", {}, "perhaps as its password is missing"),
    (ALICE.p12("s3cret"), b"", {"store_password": "wr0ng"}, "perhaps as its password is wrong"),
    (AUTHORITY.p12("s3cret"), b"", {"store_password": "s3cret"}, "holds no private key"),
    (ALICE.key_pem(), BROKER.chain, {}, "no certificate that belongs to its private key"),
    (ALICE.key_pem(), ALICE.key_pem(), {}, "no certificate that belongs to its private key"),
    (ALICE.chain, ALICE.chain, {}, "holds no private key"),
    (ALICE.key_pem()[:100], ALICE.chain, {}, "is cut off"),
    (ALICE.key_pem().replace(b"M", b"N"), ALICE.chain, {}, "the private key cannot be read"),
    (b"\xfe\xed\xfe\xed\0\0\0\2", b"", {}, "is a JKS file that is cut off"),
    (b"\xce\xce\xce\xce\0\0\0\2", b"", {}, "keytool -importkeystore"),
    (b"hello", b"", {}, "is neither PEM nor PKCS#12"),
    (b"", b"", {}, "is neither PEM nor PKCS#12"),
]


@pytest.mark.parametrize("number", range(len(USELESS)))
def test_what_proves_nobody_is_refused_in_words(number: int) -> None:
    key, chain, passwords, told = USELESS[number]
    with pytest.raises(ConfigError) as refused:
        read_key_pair(key, chain, "ssl.keystore.location=x", **passwords)
    assert str(refused.value).startswith("ssl.keystore.location=x")
    assert told in str(refused.value)
    assert "s3cret" not in str(refused.value)
    assert "wr0ng" not in str(refused.value)


def test_what_names_no_authority_is_refused() -> None:
    for authorities, told in (
        (ALICE.key_pem(), "holds no certificate"),
        (AUTHORITY.pem.replace(b"MI", b"NI", 1), "a certificate that cannot be read"),
        (b"", "is neither PEM nor PKCS#12"),
    ):
        with pytest.raises(ConfigError, match=f"authorities.*{told}"):
            client(None, authorities)


def test_a_file_that_is_not_there_is_named_by_its_key() -> None:
    with pytest.raises(ConfigError, match=r"ssl\.keystore\.location=/no/such cannot be read: No such file"):
        read_file("/no/such", "ssl.keystore.location")


def test_a_file_is_seen_to_change_even_if_it_keeps_its_size_and_time(tmp_path):
    file = tmp_path / "store"
    file.write_bytes(b"old")
    before, status = file_states([str(file)]), file.stat()
    # The clock of a file system moves in steps of some milliseconds.
    while file.stat().st_ctime_ns == status.st_ctime_ns:
        file.write_bytes(b"new")
    os.utime(file, ns=(status.st_atime_ns, status.st_mtime_ns))
    assert file_states([str(file)]) != before


@given(st.binary() | st.text().map(lambda text: f"-----BEGIN {text}".encode()))
def test_whatever_a_file_holds_is_read_or_refused(content: bytes) -> None:
    with pytest.raises(ConfigError):
        read_key_pair(content, content, "x", key_password="p")
    with pytest.raises(ConfigError):
        trust(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), content, "x")
