"""A throwaway certificate authority (CA) for a local cluster (`blumfeld up --tls`).

The CA's private key exists only in memory, so it cannot be stolen from the cluster's directory. A node that is
added later gets a further CA. Files that contain a private key are readable only by their owner.
"""

import ipaddress
import os
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from cluster.net.identity import node_name

VALID_DAYS = 3650
#: Certificates are backdated to tolerate clock skew.
_BACKDATED = timedelta(hours=1)


class Authority:
    """A CA with a new key."""

    def __init__(self, name: str) -> None:
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = _name(name)
        self.certificate = (
            _certificate(self._name, self._name, self._key.public_key())
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(key_usage(signs_certificates=True), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(self._key.public_key()), critical=False)
            .sign(self._key, hashes.SHA256())
        )

    def issue(self, name: str, file: Path, host: str | None = None) -> None:
        """Write a key store: for a node at the IP address `host`, or else for a client, which cannot act as a node."""
        key = ec.generate_private_key(ec.SECP256R1())
        purposes = [*([ExtendedKeyUsageOID.SERVER_AUTH] if host else []), ExtendedKeyUsageOID.CLIENT_AUTH]
        builder = (
            _certificate(_name(name), self._name, key.public_key())
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(key_usage(signs_certificates=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
            # Python 3.13 rejects certificates without an authority key identifier.
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )
        if host:
            names = [x509.DNSName(name), x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address(host))]
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        private = key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        certificate = builder.sign(self._key, hashes.SHA256())
        _write_private(file, private + certificate.public_bytes(serialization.Encoding.PEM))


def make_certificates(
    trust_store: Path, key_stores: Mapping[int, Path], host: str, *, keep_trusted: bool = False
) -> Authority:
    """Write a key store for each node (`key_stores` maps node id to file), valid for the IP address `host`.

    The CA certificate, which all nodes trust, is written to `trust_store`; with `keep_trusted`, after the present ones.
    """
    authority = Authority(f"throwaway CA of a local cluster, nodes {min(key_stores)} to {max(key_stores)}")
    for node_id, file in key_stores.items():
        authority.issue(node_name(node_id), file, host)
    trusted = trust_store.read_bytes() if keep_trusted else b""
    # Running nodes reload this file, so they must never see a part of it.
    temporary = trust_store.with_name(f".{trust_store.name}.{os.getpid()}")
    temporary.write_bytes(trusted + authority.certificate.public_bytes(serialization.Encoding.PEM))
    temporary.replace(trust_store)
    return authority


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _certificate(subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _BACKDATED)
        .not_valid_after(now + timedelta(days=VALID_DAYS))
    )


def key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _write_private(file: Path, content: bytes) -> None:
    with open(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as output:
        output.write(content)
