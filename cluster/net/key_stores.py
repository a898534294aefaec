"""Read TLS private keys and certificates for clients and servers, in PEM, PKCS#12 or JKS format.

The format is detected from the content, because since Java 9 keytool also writes PKCS#12 to `.jks` files. This module
never prompts for a password and never writes an unencrypted private key.
"""

import logging
import os
import secrets
import ssl
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import field
from typing import TYPE_CHECKING, Final

from cluster.config.values import ConfigError
from cluster.security import jks
from cluster.structures.value_class import value_class

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
    from cryptography.x509 import Certificate

log = logging.getLogger(__name__)

#: Maximum file size, which exceeds any system's CA bundle.
SIZE_MAX: Final = 16 * 2**20
_BEGIN: Final = "-----BEGIN "
_DASHES: Final = "-----"
_LINE: Final = 64
_CERTIFICATE_LABELS: Final = ("CERTIFICATE", "X509 CERTIFICATE")
_JCEKS_MAGIC: Final = b"\xce\xce\xce\xce"
_RSASSA_PSS: Final = "1.2.840.113549.1.1.10"


@value_class(frozen=True, slots=True, kw_only=True)
class KeyPair:
    """A private key and its certificate chain in PEM format. The key is encrypted with an in-memory `password`."""

    key: bytes = field(repr=False)
    password: bytes = field(repr=False)
    #: The certificate of the key comes first.
    chain: bytes

    def load_into(self, context: ssl.SSLContext) -> None:
        """Load the key pair into `context`. Raises ConfigError if OpenSSL rejects it, for example for a short key."""
        with _as_file(self.key + self.chain) as path:
            try:
                context.load_cert_chain(path, password=self.password)
            except ssl.SSLError as error:
                raise ConfigError(f"the private key and its certificate cannot be used: {_reason(error)}") from None


def file_states(paths: Iterable[str]) -> list[tuple[int, int, int] | None]:
    """Return a fingerprint of each file that changes when the file does, or None for a missing file."""
    states: list[tuple[int, int, int] | None] = []
    for path in paths:
        try:
            status = os.stat(path)
        except OSError:
            states.append(None)
        else:
            # Use ctime, because `cp -p` and reproducible builds may preserve mtime.
            states.append((status.st_ino, status.st_ctime_ns, status.st_size))
    return states


def read_file(path: str, key: str) -> bytes:
    """Read the file that the config key `key` names. Raises ConfigError."""
    try:
        with open(path, "rb") as file:
            content = file.read(SIZE_MAX + 1)
    except OSError as error:
        raise ConfigError(f"{key}={path} cannot be read: {error.strerror}") from None
    if len(content) > SIZE_MAX:
        raise ConfigError(f"{key}={path} is too large for a key store or trust store")
    return content


def is_pem(content: bytes) -> bool:
    return _BEGIN.encode() in content


def read_key_pair(
    key: bytes, chain: bytes, source: str, *, store_password: str | None = None, key_password: str | None = None
) -> KeyPair:
    """Parse the private key in `key` and the certificates in `chain`, which may be the same content.

    `source` is used in error messages, for example "ssl.keystore.location=client.pem". Raises ConfigError.
    """
    from cryptography.hazmat.primitives import serialization

    private: PrivateKeyTypes | None
    if is_pem(key):
        private = _private_key(key, source, key_password)
        certificates = _certificates(chain, source)
    elif key.startswith(jks.MAGIC):
        private, certificates = _key_from_jks(key, source, store_password, key_password)
    else:
        private, certificates = _from_pkcs12(key, source, store_password or key_password)
    if private is None:
        raise ConfigError(f"{source} holds no private key")
    own = [certificate for certificate in certificates if certificate.public_key() == private.public_key()]
    if not own:
        raise ConfigError(f"{source} holds no certificate that belongs to its private key")
    # The attribute is new in cryptography 43.
    if (algorithm := getattr(own[0], "public_key_algorithm_oid", None)) and algorithm.dotted_string == _RSASSA_PSS:
        raise ConfigError(f"{source} holds an RSASSA-PSS key, which is not supported; use an RSA, EC or Ed25519 key")
    password = secrets.token_hex(16).encode()
    return KeyPair(
        key=private.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.BestAvailableEncryption(password),
        ),
        password=password,
        chain=_as_pem([own[0], *(certificate for certificate in certificates if certificate != own[0])]),
    )


def read_ca_certificates(content: bytes, source: str, store_password: str | None = None) -> bytes:
    """Return the certificates of a store in any format as PEM. Raises ConfigError if there are none."""
    if is_pem(content):
        blocks = [block for label, block in _blocks(content, source) if label in _CERTIFICATE_LABELS]
    elif content.startswith(jks.MAGIC):
        # As in Java, the certificate of a private key is trusted too, but not the rest of its chain.
        entries = _jks_entries(content, source, store_password)
        blocks = [ssl.DER_cert_to_PEM_cert(each).encode() for entry in entries for each in entry.certificates[:1]]
    else:
        blocks = [_as_pem(_from_pkcs12(content, source, store_password)[1])]
    if not any(blocks):
        raise ConfigError(f"{source} holds no certificate")
    return b"".join(blocks)


def trust(context: ssl.SSLContext, content: bytes, source: str, store_password: str | None = None) -> None:
    """Add the certificates of a store in any format to the trusted CAs of `context`. Raises ConfigError."""
    # As in Java, trust non-root certificates too, so that a server's own certificate can be pinned.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    ca_certificates = read_ca_certificates(content, source, store_password)
    try:
        context.load_verify_locations(cadata=ca_certificates.decode())
    except ssl.SSLError as error:
        raise ConfigError(f"{source} holds a certificate that cannot be read: {_reason(error)}") from None


def _private_key(content: bytes, source: str, password: str | None) -> "PrivateKeyTypes":
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    block = next((block for label, block in _blocks(content, source) if label.endswith("PRIVATE KEY")), None)
    if block is None:
        raise ConfigError(f"{source} holds no private key")
    is_encrypted = b"ENCRYPTED" in block
    if is_encrypted and not password:
        raise ConfigError(f"{source}: the private key is encrypted, and ssl.key.password is not set")
    try:
        return load_pem_private_key(block, (password or "").encode() if is_encrypted else None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        if is_encrypted:
            raise ConfigError(f"{source}: ssl.key.password is not the password of the private key") from None
        raise ConfigError(f"{source}: the private key cannot be read: {error}") from None


def _certificates(content: bytes, source: str) -> "list[Certificate]":
    from cryptography.x509 import load_pem_x509_certificate

    try:
        return [load_pem_x509_certificate(block) for label, block in _blocks(content, source)
                if label in _CERTIFICATE_LABELS]  # fmt: skip
    except ValueError as error:
        raise ConfigError(f"{source} holds a certificate that cannot be read: {error}") from None


def _jks_entries(content: bytes, source: str, password: str | None) -> list[jks.Entry]:
    try:
        return jks.read_entries(content, password)
    except jks.JksError as error:
        raise ConfigError(f"{source} {error}") from None


def _key_from_jks(
    content: bytes, source: str, store_password: str | None, key_password: str | None
) -> "tuple[PrivateKeyTypes | None, list[Certificate]]":
    """Return the first private key in the store, with its chain."""
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_der_private_key
    from cryptography.x509 import InvalidVersion, load_der_x509_certificate

    entries = _jks_entries(content, source, store_password)
    keys = [(entry.encrypted_key, entry.certificates) for entry in entries if entry.encrypted_key is not None]
    if not keys:
        return None, []
    encrypted_key, chain = keys[0]
    try:
        key = jks.decrypt_key(encrypted_key, key_password or store_password or "")
        private = None if key is None else load_der_private_key(key, None)
        certificates = [load_der_x509_certificate(each) for each in chain]
    except (ValueError, UnsupportedAlgorithm, InvalidVersion) as error:
        raise ConfigError(f"{source}: the private key or its chain cannot be read: {error}") from None
    if private is None and key_password:
        raise ConfigError(f"{source}: ssl.key.password is not the password of the private key")
    if private is None:
        missing = "ssl.key.password" if store_password else "ssl.keystore.password"
        raise ConfigError(f"{source}: the private key is encrypted, and {missing} is not set")
    if len(keys) > 1 and certificates:
        log.warning(
            "%s holds %d private keys, and only the first is used: %s, serial number %x, valid until %s; "
            "find the aliases with keytool -list -v, and remove the unwanted ones with keytool -delete",
            source,
            len(keys),
            certificates[0].subject.rfc4514_string(),
            certificates[0].serial_number,
            f"{certificates[0].not_valid_after_utc:%Y-%m-%d}",
        )
    return private, certificates


def _from_pkcs12(
    content: bytes, source: str, password: str | None
) -> "tuple[PrivateKeyTypes | None, list[Certificate]]":
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization.pkcs12 import load_pkcs12

    if content.startswith(_JCEKS_MAGIC):
        raise ConfigError(
            f"{source} is a JCEKS file, which is not supported; convert it: keytool -importkeystore -srckeystore OLD "
            "-destkeystore NEW.p12 -deststoretype PKCS12"
        )
    try:
        store = load_pkcs12(content, None if password is None else password.encode())
    except (ValueError, UnsupportedAlgorithm) as error:
        if content[:1] != b"\x30":
            raise ConfigError(f"{source} is neither PEM nor PKCS#12 nor JKS") from None
        problem = "is missing" if password is None else "is wrong"
        raise ConfigError(f"{source} cannot be opened, perhaps because its password {problem}: {error}") from None
    certificates = [store.cert, *store.additional_certs]
    return store.key, [each.certificate for each in certificates if each is not None]


def _as_pem(certificates: "list[Certificate]") -> bytes:
    from cryptography.hazmat.primitives.serialization import Encoding

    return b"".join(certificate.public_bytes(Encoding.PEM) for certificate in certificates)


def _blocks(content: bytes, source: str) -> Iterator[tuple[str, bytes]]:
    """Yield (label, block) for each PEM block. Lines may be joined by spaces, as in a properties file.

    Raises ConfigError.
    """
    text = content.decode("utf-8", "replace")
    position = 0
    while (begin := text.find(_BEGIN, position)) >= 0:
        start = begin + len(_BEGIN)
        label_end = text.find(_DASHES, start)
        label = text[start:label_end]
        end_line = f"-----END {label}-----"
        end = text.find(end_line, label_end)
        if label_end < 0 or end < 0:
            raise ConfigError(f"{source} is truncated: a PEM block has no END line")
        position = end + len(end_line)
        body = text[label_end + len(_DASHES) : end]
        if ":" not in body:
            # Rewrap the lines. A body with a colon has headers, so its line breaks must be kept.
            joined = "".join(body.split())
            body = "\n".join(["", *(joined[at : at + _LINE] for at in range(0, len(joined), _LINE)), ""])
        yield label, f"{_BEGIN}{label}{_DASHES}{body}{end_line}\n".encode()


@contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    """Yield the path of a private temporary file with `content`. The file is in memory if the system supports that."""
    if hasattr(os, "memfd_create") and os.path.isdir("/proc/self/fd"):
        descriptor = os.memfd_create("certificate", os.MFD_CLOEXEC)
        try:
            with open(descriptor, "wb", closefd=False) as file:
                file.write(content)
            yield f"/proc/self/fd/{descriptor}"
        finally:
            os.close(descriptor)
    else:
        with tempfile.NamedTemporaryFile() as file:
            file.write(content)
            file.flush()
            yield file.name


def _reason(error: ssl.SSLError) -> str:
    """Return OpenSSL's error reason without its source location."""
    return (error.reason or str(error)).replace("_", " ").lower()
