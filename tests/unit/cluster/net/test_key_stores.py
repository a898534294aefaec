"""Tests for the supported formats of private keys and certificates."""

import os
import ssl

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from hypothesis import given
from hypothesis import strategies as st

from cluster.config.values import ConfigError
from cluster.net.key_stores import KeyPair, file_states, read_file, read_key_pair, trust
from cluster.security import jks
from tests.unit.cluster.net.client_certificates import ALICE, AUTHORITY, BROKER, server
from tests.unit.cluster.security.certificate_authority import Authority, Issued, shake_hands


def client(pair: KeyPair | None, ca_certificates: bytes = AUTHORITY.pem, password: str | None = None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust(context, ca_certificates, "authorities", password)
    if pair is not None:
        pair.load_into(context)
    return context


def joined(pem: bytes) -> bytes:
    """Return the PEM on a single line, as it appears in a properties file with line continuations."""
    return pem.replace(b"\n", b" ")


def of_old(issued: Issued, password: str = "") -> bytes:
    """Return the key in the legacy `openssl ec` format, including the leading EC PARAMETERS block."""
    encryption = serialization.BestAvailableEncryption(password.encode()) if password else serialization.NoEncryption()
    key = issued.key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, encryption
    )
    return b"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n" + key


#: Key stores by format name. Tests are parametrized by name because the keys differ in each run.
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


@pytest.mark.long
@pytest.mark.parametrize("form", KEY_STORES)
def test_a_key_store_authenticates_its_owner_in_every_format(form: str) -> None:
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


@pytest.mark.long
@pytest.mark.parametrize("form", TRUST_STORES)
def test_a_trust_store_works_in_every_format(form: str) -> None:
    ca_certificates, password = TRUST_STORES[form]
    assert shake_hands(client(None, ca_certificates, password), server()) is None


USELESS = [
    (ALICE.pem("s3cret"), ALICE.chain, {}, "is encrypted, and ssl.key.password is not set"),
    (ALICE.pem("s3cret"), ALICE.chain, {"key_password": "wr0ng"}, "ssl.key.password is not the password of the"),
    (of_old(ALICE, "s3cret"), ALICE.chain, {"key_password": "wr0ng"}, "ssl.key.password is not the password"),
    (ALICE.p12("s3cret"), b"", {}, "perhaps because its password is missing"),
    (ALICE.p12("s3cret"), b"", {"store_password": "wr0ng"}, "perhaps because its password is wrong"),
    (AUTHORITY.p12("s3cret"), b"", {"store_password": "s3cret"}, "holds no private key"),
    (ALICE.key_pem(), BROKER.chain, {}, "no certificate that belongs to its private key"),
    (ALICE.key_pem(), ALICE.key_pem(), {}, "no certificate that belongs to its private key"),
    (ALICE.chain, ALICE.chain, {}, "holds no private key"),
    (ALICE.key_pem()[:100], ALICE.chain, {}, "is truncated"),
    (ALICE.key_pem().replace(b"M", b"N"), ALICE.chain, {}, "the private key cannot be read"),
    (b"\xfe\xed\xfe\xed\0\0\0\2", b"", {}, "is a JKS file that is truncated"),
    (b"\xce\xce\xce\xce\0\0\0\2", b"", {}, "keytool -importkeystore"),
    (b"hello", b"", {}, "is neither PEM nor PKCS#12"),
    (b"", b"", {}, "is neither PEM nor PKCS#12"),
]


@pytest.mark.parametrize("number", range(len(USELESS)))
def test_an_invalid_key_store_is_rejected_with_a_clear_error(number: int) -> None:
    key, chain, passwords, reported = USELESS[number]
    with pytest.raises(ConfigError) as refused:
        read_key_pair(key, chain, "ssl.keystore.location=x", **passwords)
    assert str(refused.value).startswith("ssl.keystore.location=x")
    assert reported in str(refused.value)
    assert "s3cret" not in str(refused.value)
    assert "wr0ng" not in str(refused.value)


def test_a_trust_store_without_a_ca_is_rejected() -> None:
    for ca_certificates, reported in (
        (ALICE.key_pem(), "holds no certificate"),
        (AUTHORITY.pem.replace(b"MI", b"NI", 1), "a certificate that cannot be read"),
        (b"", "is neither PEM nor PKCS#12"),
    ):
        with pytest.raises(ConfigError, match=f"authorities.*{reported}"):
            client(None, ca_certificates)


def test_the_error_for_a_missing_file_names_the_config_key() -> None:
    with pytest.raises(ConfigError, match=r"ssl\.keystore\.location=/no/such cannot be read: No such file"):
        read_file("/no/such", "ssl.keystore.location")


def test_a_file_change_is_detected_despite_equal_size_and_mtime(tmp_path):
    file = tmp_path / "store"
    file.write_bytes(b"old")
    before, status = file_states([str(file)]), file.stat()
    # File system timestamps have a granularity of a few milliseconds.
    while file.stat().st_ctime_ns == status.st_ctime_ns:
        file.write_bytes(b"new")
    os.utime(file, ns=(status.st_atime_ns, status.st_mtime_ns))
    assert file_states([str(file)]) != before


@given(st.binary() | st.text().map(lambda text: f"-----BEGIN {text}".encode()))
def test_arbitrary_file_content_raises_only_config_error(content: bytes) -> None:
    with pytest.raises(ConfigError):
        read_key_pair(content, content, "x", key_password="p")
    with pytest.raises(ConfigError):
        trust(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), content, "x")


@pytest.mark.skipif(not hasattr(ALICE.certificate, "public_key_algorithm_oid"), reason="needs cryptography 43")
def test_an_rsassa_pss_key_is_refused_by_name():
    key = rsa.generate_private_key(65537, 2048)
    der = AUTHORITY._sign(key, ALICE.certificate.subject, AUTHORITY.own.key, is_authority=False, days=(-1, 1))
    # Change the key's algorithm from rsaEncryption to RSASSA-PSS, without parameters.
    rsa_encryption, pss = (bytes.fromhex("06092a864886f70d0101" + end) for end in ("010500", "0a3000"))
    chain = ssl.DER_cert_to_PEM_cert(der.public_bytes(serialization.Encoding.DER).replace(rsa_encryption, pss))
    with pytest.raises(ConfigError, match="the store holds an RSASSA-PSS key, which is not supported"):
        read_key_pair(Issued(key, der).key_pem(), chain.encode(), "the store")


def test_of_several_keys_in_a_jks_file_the_one_in_use_is_named(monkeypatch, caplog):
    def entry(issued):
        der, pkcs8 = serialization.Encoding.DER, serialization.PrivateFormat.PKCS8
        key = issued.key.private_bytes(der, pkcs8, serialization.NoEncryption())
        return jks.Entry(key, (issued.certificate.public_bytes(der),))

    monkeypatch.setattr(jks, "decrypt_key", lambda key, _: key)
    for entries, warnings in (([ALICE], 0), ([ALICE, BROKER], 1)):
        monkeypatch.setattr(jks, "read_entries", lambda *_, entries=entries: list(map(entry, entries)))
        assert read_key_pair(jks.MAGIC, b"", "the store").chain == ALICE.chain
        assert caplog.text.count("the store holds 2 private keys, and only the first is used: CN=alice") == warnings
