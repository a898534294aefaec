"""Recognises compressed files, spreadsheets and other containers by their first bytes. No I/O."""

from typing import Final

_SPREADSHEET: Final = "save the sheet as CSV"
#: The first bytes -> what the input is, and the cure.
_KINDS: Final = {
    b"\x1f\x8b\x08": ("compressed with gzip", "unpack it first, as with gzip -dc"),
    **{b"BZh%d1AY&SY" % size: ("compressed with bzip2", "unpack it first, as with bzip2 -dc") for size in range(1, 10)},
    b"\xfd7zXZ\0": ("compressed with xz", "unpack it first, as with xz -dc"),
    b"\x28\xb5\x2f\xfd": ("compressed with zstd", "unpack it first, as with zstd -dc"),
    b"\x04\x22\x4d\x18": ("compressed with lz4", "unpack it first, as with lz4 -dc"),
    b"\xff\x06\0\0sNaPpY": ("compressed with Snappy", "unpack it first"),
    b"7z\xbc\xaf\x27\x1c": ("a 7z archive", "unpack it first"),
    b"PK\x03\x04": ("a spreadsheet or another ZIP archive", f"{_SPREADSHEET}, or unpack the archive"),
    b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1": ("a spreadsheet or another Office document", _SPREADSHEET),
    b"PAR1\x15": ("a Parquet file", "convert it to JSON Lines"),
    b"Obj\x01": ("an Avro container file", "convert it to JSON Lines"),
}


class PackedInput(ValueError):
    """The message names the cure."""


class PackedCheck:
    """Holds the first bytes of the input back until it is known whether they begin a container."""

    def __init__(self) -> None:
        self._head: bytes | None = b""

    def feed(self, chunk: bytes, *, is_last: bool) -> bytes:
        """Raises PackedInput."""
        if self._head is None:
            return chunk
        self._head = head = self._head + chunk
        for start, (kind, cure) in _KINDS.items():
            if head.startswith(start):
                raise PackedInput(f"the input is {kind} -> {cure}")
        if not is_last and any(start.startswith(head) for start in _KINDS):
            return b""
        self._head = None
        return head
