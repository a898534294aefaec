"""The formats of input, and how a file's name and the options choose one. No I/O."""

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


def format_of(file_name: str, given: Collection[str]) -> str:
    """`given` are the names of the options that only some formats take."""
    possible = _FORMATS_BY_EXTENSION.get(PurePath(file_name).suffix.lower(), ("lines",))
    return next((each for each in possible if all(each in FORMATS_OF[name] for name in given)), possible[0])
