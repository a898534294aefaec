"""The formats of input, and how a file's name, its beginning and the options choose one. No I/O."""

import re
from collections.abc import Collection
from pathlib import PurePath
from typing import Final

FORMATS: Final = ("lines", "json", "json-values", "csv")
#: The options that only some formats take.
FORMATS_OF: Final = {
    "key_separator": ("lines",),
    "tombstones": ("lines",),
    "keep_partitions": ("json",),
    "array": ("json-values", "json"),
    "key_field": ("json-values", "csv"),
    "encoding": ("json", "json-values", "csv"),
    "delimiter": ("csv",),
    "skip_lines": ("csv",),
    "json_column": ("csv",),
}
#: The extension of a file -> the formats that it may have. The first one that takes all given options is chosen.
_FORMATS_BY_EXTENSION: Final = {
    **dict.fromkeys((".csv", ".tsv"), ("csv", "lines")),
    ".json": ("json-values", "json", "lines"),
    **dict.fromkeys((".jsonl", ".ndjson"), ("lines", "json-values", "json")),
}
#: JSON writes a byte as up to six characters.
ESCAPED_SIZE_FACTOR: Final = 6
#: As much of a file's beginning as `format_of` needs.
HEAD_BYTES: Final = 1024
#: The beginning of a line of `consume --json` or `kcat -J`.
_EXPORT: Final = re.compile(
    rb'(?:\xef\xbb\xbf)?\{"topic": ?"[\w.-]+", ?"partition": ?\d+, ?"offset": ?\d+, ?'
    rb'(?:"timestamp": ?-?\d+, ?"key(?:_base64)?":|"tstype":)'
)


def format_of(file_name: str, given: Collection[str], head: bytes = b"") -> str:
    """`given` are the names of the options that only some formats take, and `head` is the file's beginning."""
    possible = _FORMATS_BY_EXTENSION.get(PurePath(file_name).suffix.lower(), ("lines",))
    if is_export(head):
        possible = ("json", *possible)
    return next((each for each in possible if all(each in FORMATS_OF[name] for name in given)), possible[0])


def is_export(head: bytes) -> bool:
    # A shell of Windows redirects output as UTF-16.
    if head.startswith(b"\xff\xfe"):
        head = head[:HEAD_BYTES].decode("utf-16", errors="ignore").encode()
    return _EXPORT.match(head) is not None


def is_json_lines(file_name: str) -> bool:
    return PurePath(file_name).suffix.lower() in (".jsonl", ".ndjson")
