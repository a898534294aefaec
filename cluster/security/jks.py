"""Read key stores and trust stores in Java's JKS format. No I/O.

A file has a header, entries, and a SHA-1 checksum over the content and the store password. An entry is a trusted
certificate, or a private key with its chain. Each key is encrypted with its own password, which may equal the store
password. Source: JavaKeyStore and KeyProtector of OpenJDK.
"""

import hashlib
import hmac
from typing import Final, NamedTuple

from cluster.security.der import elements

MAGIC: Final = b"\xfe\xed\xfe\xed"
_PRIVATE_KEY: Final = 1
_TRUSTED_CERTIFICATE: Final = 2
_SHA1_BYTES: Final = 20
#: The checksum includes this constant between the password and the content.
_CHECKSUM_CONSTANT: Final = b"Mighty Aphrodite"


class JksError(ValueError):
    """The store cannot be read. The caller prefixes the message with the name of the store."""


class Entry(NamedTuple):
    #: None for a trusted certificate.
    encrypted_key: bytes | None
    #: DER-encoded certificates. The first is the trusted certificate, or the certificate of the key.
    certificates: tuple[bytes, ...]


def read_entries(content: bytes, password: str | None) -> list[Entry]:
    """Parse a JKS file. As in Java, the checksum is verified only if a password is given. Raises JksError."""
    body, checksum = content[:-_SHA1_BYTES], content[-_SHA1_BYTES:]
    reader = _Reader(body)
    magic, version = reader.take(len(MAGIC)), reader.number(4)
    if magic != MAGIC or version not in (1, 2):
        raise JksError("is not a JKS file of a known version")
    entries = [_entry(reader, version) for _ in range(reader.number(4))]
    if password is not None and not hmac.compare_digest(checksum, _sha1(password, _CHECKSUM_CONSTANT + body)):
        raise JksError("cannot be opened: its password is wrong, or the file is corrupt")
    return entries


def decrypt_key(encrypted_key: bytes, password: str) -> bytes | None:
    """Return the private key as PKCS#8 DER, or None if the password is wrong. Raises ValueError if it is corrupt."""
    [(_, _, key_info)] = elements(encrypted_key)
    _algorithm, (_, _, data) = elements(key_info)
    block, ciphertext, checksum = data[:_SHA1_BYTES], data[_SHA1_BYTES:-_SHA1_BYTES], data[-_SHA1_BYTES:]
    # The key stream is a chain of hashes that begins with the salt.
    stream = bytearray()
    while len(stream) < len(ciphertext):
        block = _sha1(password, block)
        stream += block
    key = bytes(left ^ right for left, right in zip(ciphertext, stream, strict=False))
    return key if hmac.compare_digest(checksum, _sha1(password, key)) else None


def _sha1(password: str, data: bytes) -> bytes:
    return hashlib.sha1(password.encode("utf-16-be", "surrogatepass") + data).digest()


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._position = 0

    def take(self, size: int) -> bytes:
        start, self._position = self._position, self._position + size
        if self._position > len(self._data):
            raise JksError("is a JKS file that is truncated or corrupt")
        return self._data[start : self._position]

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), "big")

    def sized(self, length_bytes: int) -> bytes:
        """Read a length-prefixed byte string."""
        return self.take(self.number(length_bytes))


def _entry(reader: _Reader, version: int) -> Entry:
    tag, _alias, _created_ms = reader.number(4), reader.sized(2), reader.number(8)
    if tag == _TRUSTED_CERTIFICATE:
        return Entry(None, (_certificate(reader, version),))
    if tag != _PRIVATE_KEY:
        raise JksError("is corrupt: an entry is neither a private key nor a certificate")
    key = reader.sized(4)
    return Entry(key, tuple(_certificate(reader, version) for _ in range(reader.number(4))))


def _certificate(reader: _Reader, version: int) -> bytes:
    if version == 2:
        _type = reader.sized(2)
    return reader.sized(4)
