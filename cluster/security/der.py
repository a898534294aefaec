"""Split DER, the encoding of certificates and keys, into its elements. No I/O. Source: X.690."""

from collections.abc import Iterator


def elements(data: bytes) -> Iterator[tuple[int, bytes, bytes]]:
    """Yield (tag, whole element, content) for each element in `data`. Raises ValueError if `data` is truncated."""
    position = 0
    while position < len(data):
        start, position = position, position + 2
        if position > len(data):
            raise ValueError("truncated DER length")
        size = data[start + 1]
        if size >= 0x80:
            digits = size & 0x7F
            size = int.from_bytes(data[position : position + digits], "big")
            position += digits
        end = position + size
        if end > len(data):
            raise ValueError("truncated DER value")
        yield data[start], data[start:end], data[position:end]
        position = end
