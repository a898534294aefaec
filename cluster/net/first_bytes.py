"""Distinguish another node from a Kafka client by the first bytes of a connection. No I/O.

Nodes use gRPC. A plaintext gRPC connection starts with the HTTP/2 preface, which as a Kafka request would have a size
of 1.3 GB. With TLS, the ClientHello offers the protocol h2. Sources: RFC 9113 (3.2, 3.4), RFC 8446 (4.1.2), RFC 7301.
"""

from typing import Final

#: The content type of a TLS handshake record.
TLS_HANDSHAKE: Final = b"\x16"
#: The maximum number of bytes that `is_node` needs: one TLS record with its header.
FIRST_BYTES_MAX: Final = 5 + 2**14
_PREFACE: Final = b"PRI "
_RECORD_HEADER_SIZE: Final = 5
#: The record header, the handshake header, the version and the random bytes.
_SESSION_ID_OFFSET: Final = _RECORD_HEADER_SIZE + 4 + 2 + 32
_ALPN: Final = b"\x00\x10"


def is_node(first: bytes) -> bool | None:
    """Return whether a connection that starts with `first` is from a node, or None if more bytes are needed."""
    if _PREFACE.startswith(first[: len(_PREFACE)]):
        return True if len(first) >= len(_PREFACE) else None
    if not first.startswith(TLS_HANDSHAKE):
        return False
    size = _RECORD_HEADER_SIZE + int.from_bytes(first[3:_RECORD_HEADER_SIZE], "big")
    if len(first) < min(size, FIRST_BYTES_MAX):
        return None
    offered = _offered_protocols(first[:size])
    # A Kafka client that shares its TLS settings with an HTTP client offers h2 as well, but never alone.
    return b"h2" in offered and b"http/1.1" not in offered


def _offered_protocols(record: bytes) -> list[bytes]:
    """Return the ALPN list of a ClientHello, or an empty list if it has none or is malformed."""
    rest = record[_SESSION_ID_OFFSET:]
    for length_size in (1, 2, 1):  # session id, cipher suites, compression methods
        _, rest = _take_vector(rest, length_size)
    extensions, _ = _take_vector(rest, 2)
    position = 0
    while position < len(extensions) and extensions[position : position + 2] != _ALPN:
        position += 4 + int.from_bytes(extensions[position + 2 : position + 4], "big")
    extension, _ = _take_vector(extensions[position + 2 :], 2)
    names, _ = _take_vector(extension, 2)
    offered: list[bytes] = []
    # gRPC offers one protocol or two.
    while names and len(offered) < 8:
        name, names = _take_vector(names, 1)
        offered.append(name)
    return offered


def _take_vector(data: bytes, length_size: int) -> tuple[bytes, bytes]:
    """Split `data` into its leading length-prefixed vector and the remaining bytes."""
    end = length_size + int.from_bytes(data[:length_size], "big")
    return data[length_size:end], data[end:]
