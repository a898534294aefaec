"""A CA for tests, the certificates that it issues, and an in-memory TLS handshake."""

import ipaddress
import ssl
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import cached_property

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import pkcs12
from cryptography.x509.oid import NameOID

from testkit.local.certificate_authority import key_usage


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)] if text else [])


@dataclass(frozen=True)
class Issued:
    """A private key with its certificate."""

    key: ec.EllipticCurvePrivateKey
    certificate: x509.Certificate

    @property
    def chain(self) -> bytes:
        return self.certificate.public_bytes(serialization.Encoding.PEM)

    def key_pem(self, password: str = "") -> bytes:
        return self.key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, _encryption(password)
        )

    def pem(self, password: str = "") -> bytes:
        """Return the key and the certificate in one PEM, as in Kafka's key stores."""
        return self.key_pem(password) + self.chain

    def p12(self, password: str = "") -> bytes:
        return pkcs12.serialize_key_and_certificates(b"own", self.key, self.certificate, None, _encryption(password))


class Authority:
    def __init__(self, name: str = "authority", days: tuple[float, float] = (-1, 1)) -> None:
        self._days = days
        self._name = _name(name)

    @cached_property
    def own(self) -> Issued:
        key = ec.generate_private_key(ec.SECP256R1())
        return Issued(key, self._sign(key, self._name, key, is_authority=True, days=self._days))

    @property
    def pem(self) -> bytes:
        return self.own.chain

    def p12(self, password: str = "") -> bytes:
        """Return a PKCS#12 trust store that contains the CA certificate and no key."""
        entry = pkcs12.PKCS12Certificate(self.own.certificate, b"authority")
        return pkcs12.serialize_java_truststore([entry], _encryption(password))

    def issue(
        self,
        name: str,
        hosts: Iterable[str] = ("localhost", "127.0.0.1"),
        days: tuple[float, float] = (-1, 1),
        usages: Sequence[x509.ObjectIdentifier] = (),
    ) -> Issued:
        """Issue a certificate that is valid from `days[0]` to `days[1]` days from now."""
        key = ec.generate_private_key(ec.SECP256R1())
        subject, signer = _name(name), self.own.key
        return Issued(key, self._sign(key, subject, signer, is_authority=False, days=days, hosts=hosts, usages=usages))

    def _sign(
        self,
        key: ec.EllipticCurvePrivateKey,
        subject: x509.Name,
        signer: ec.EllipticCurvePrivateKey,
        *,
        is_authority: bool,
        days: tuple[float, float],
        hosts: Iterable[str] = (),
        usages: Sequence[x509.ObjectIdentifier] = (),
    ) -> x509.Certificate:
        now = datetime.now(UTC)
        builder = (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(self._name)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now + timedelta(days=days[0]))
            .not_valid_after(now + timedelta(days=days[1]))
            .add_extension(x509.BasicConstraints(ca=is_authority, path_length=None), critical=True)
            .add_extension(key_usage(signs_certificates=is_authority), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            # Python 3.13 rejects certificates without this extension.
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
        )
        names = [_alternative(host) for host in hosts]
        if names:
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=not subject)
        if usages:
            builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        return builder.sign(signer, hashes.SHA256())


def _alternative(host: str) -> x509.GeneralName:
    return x509.IPAddress(ipaddress.ip_address(host)) if host[:1].isdigit() else x509.DNSName(host)


def _encryption(password: str) -> serialization.KeySerializationEncryption:
    return serialization.BestAvailableEncryption(password.encode()) if password else serialization.NoEncryption()


def shake_hands(client: ssl.SSLContext, server: ssl.SSLContext, host: str = "localhost") -> x509.Certificate | None:
    """Run a TLS handshake and return the client certificate that the server received. Raises either side's error."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = [
        client.wrap_bio(to_client, to_server, server_hostname=host),
        server.wrap_bio(to_server, to_client, server_side=True),
    ]
    # In TLS 1.3 the client certificate is in the last message, so each side needs two turns.
    for side in sides * 2:
        try:
            side.do_handshake()
        except ssl.SSLWantReadError:
            pass
    shown = sides[1].getpeercert(binary_form=True)
    return None if shown is None else x509.load_der_x509_certificate(shown)
