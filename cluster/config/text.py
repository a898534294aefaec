"""Decode text files in the encodings that editors and shells produce. No I/O.

UTF-8 and UTF-16 are recognized with or without a byte-order mark. Anything else is decoded as Latin-1, as in Java.
"""

from typing import Final

from cluster.config.values import ConfigError

_BYTE_ORDER_MARKS: Final = ((b"\xef\xbb\xbf", "utf-8"), (b"\xff\xfe", "utf-16-le"), (b"\xfe\xff", "utf-16-be"))


def decode_text(data: bytes, source: str) -> str:
    """Decode `data` and strip its byte-order mark. Raises ConfigError that names `source` if `data` is binary."""
    for mark, encoding in _BYTE_ORDER_MARKS:
        if data.startswith(mark):
            return _decode(data[len(mark) :], encoding, source)
    if b"\0" in data:
        # In UTF-16, every other byte of Latin text is zero.
        return _decode(data, "utf-16-be" if data[:1] == b"\0" else "utf-16-le", source)
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError:
        return data.decode("latin-1")


def _decode(data: bytes, encoding: str, source: str) -> str:
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError:
        text = "\0"
    if "\0" in text:
        raise ConfigError(f"{source} is not a text file: save it as UTF-8")
    return text
