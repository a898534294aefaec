"""The ways to show a key or value among which users choose. No I/O."""

from typing import Final

#: `auto` is `schema` for what has a schema id, and else `text`.
DECODINGS: Final = ("auto", "text", "long", "hex", "schema")
WITH_REGISTRY: Final = ("auto", "schema")


def plain_text(data: bytes, decoding: str) -> bytes:
    """Apply a decoding that needs no registry. A long is big-endian, as Kafka writes it. Raises ValueError."""
    if decoding == "long":
        if len(data) != 8:
            raise ValueError(f"a long has 8 bytes, not {len(data):,}")
        return b"%d" % int.from_bytes(data, signed=True)
    return data.hex().encode() if decoding == "hex" else data
