"""Tests for reading key stores and trust stores created by Java's keytool."""

import shutil
import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.config import client_config
from client.security.tls import make_context
from cluster.config.tls import CertificateStores, Store
from cluster.config.values import ConfigError
from cluster.net.certificates import read_stores
from cluster.net.key_stores import read_ca_certificates, read_key_pair
from tests.unit.cluster.net.client_certificates import ALICE, AUTHORITY, server
from tests.unit.cluster.security.certificate_authority import shake_hands

needs_keytool = pytest.mark.skipif(shutil.which("keytool") is None, reason="needs the keytool of a JDK")
STORE, KEY = "store-s3cret", "key-s3cret"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Create trust.jks with the CA, and key.jks with the CA and Alice's key, which has its own password."""
    folder = tmp_path_factory.mktemp("jks")

    def keytool(arguments):
        subprocess.run(["keytool", "-noprompt", *arguments.split()], cwd=folder, check=True, capture_output=True)

    (folder / "ca.pem").write_bytes(AUTHORITY.pem)
    (folder / "alice.p12").write_bytes(ALICE.p12("source"))
    keytool(f"-importcert -file ca.pem -alias ca -keystore trust.jks -storetype JKS -storepass {STORE}")
    shutil.copy(folder / "trust.jks", folder / "key.jks")
    keytool(
        "-importkeystore -srckeystore alice.p12 -srcstorepass source "
        f"-destkeystore key.jks -deststoretype JKS -deststorepass {STORE} -destkeypass {KEY}"
    )
    return folder


@pytest.mark.long
@needs_keytool
def test_the_client_uses_jks_key_and_trust_stores(folder):
    settings = {
        "bootstrap.servers": "broker:9092",
        "security.protocol": "SSL",
        "ssl.keystore.type": "JKS",
        "ssl.keystore.location": str(folder / "key.jks"),
        "ssl.keystore.password": STORE,
        "ssl.key.password": KEY,
        "ssl.truststore.location": str(folder / "trust.jks"),
        "ssl.truststore.password": STORE,
    }
    assert shake_hands(make_context(client_config(settings)), server()) == ALICE.certificate


@pytest.mark.long
@needs_keytool
def test_a_node_reads_jks_stores_without_the_trust_store_password(folder):
    found = read_stores(
        CertificateStores(
            key_store=Store(key="ssl.keystore.location", path=str(folder / "key.jks"), password=STORE),
            trust_store=Store(key="ssl.truststore.location", path=str(folder / "trust.jks")),
            key_password=KEY,
        )
    )
    assert (found.private_key, found.ca_certificates) == (ALICE.key_pem(), AUTHORITY.pem)
    assert found.chain.startswith(ALICE.chain)


@pytest.mark.long
@needs_keytool
@pytest.mark.parametrize(
    ("file", "store_password", "key_password", "expected"),
    [
        ("key.jks", "wrong-s3cret", KEY, "its password is wrong"),
        ("key.jks", STORE, "wrong-s3cret", "ssl.key.password is not the password"),
        ("key.jks", STORE, None, "ssl.key.password is not set"),
        ("key.jks", None, None, "ssl.keystore.password is not set"),
        ("trust.jks", STORE, None, "holds no private key"),
    ],
)
def test_a_wrong_password_or_store_is_named_in_the_error(folder, file, store_password, key_password, expected):
    content = (folder / file).read_bytes()
    with pytest.raises(ConfigError, match=expected) as refused:
        read_key_pair(content, content, "x", store_password=store_password, key_password=key_password)
    assert "s3cret" not in str(refused.value)


@needs_keytool
@given(place=st.integers(0, 600), removed=st.integers(0, 8), added=st.binary(max_size=8))
def test_a_corrupt_store_is_read_or_rejected(folder, place, removed, added):
    whole = (folder / "key.jks").read_bytes()
    content = whole[:place] + added + whole[place + removed :]
    for read in (
        lambda: read_key_pair(content, content, "x", key_password=KEY),
        lambda: read_ca_certificates(content, "x"),
    ):
        try:
            read()
        except ConfigError:
            pass
