"""The formats of input, and how a file's name, its beginning and the options choose one. No I/O."""

import json
import re
from collections.abc import Collection
from contextlib import suppress
from pathlib import PurePath
from typing import Final

from tools.files.text import TextDecoder

FORMATS: Final = ("lines", "json", "json-values", "csv")
#: The options that only some formats take.
FORMATS_OF: Final = {
    "key_separator": ("lines",),
    "tombstones": ("lines",),
    "keep_partitions": ("json",),
    "array": ("json-values", "json"),
    "key_field": ("json-values", "csv"),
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
HEAD_BYTES: Final = 64 * 1024
#: The fields of a record in the output of `consume --json` or `kcat -J`.
_PLACE: Final = frozenset({"topic", "partition", "offset"})
_KEYS: Final = frozenset({"key", "key_base64"})
_VALUES: Final = frozenset({"value", "value_base64", "payload"})
_OTHERS: Final = frozenset({"headers", "timestamp", "ts", "tstype", "broker"})
_SCHEMAS: Final = frozenset({"key_schema", "value_schema", "key_schema_id", "value_schema_id"})
_OBJECT_START: Final = re.compile(r"\s*(?:\[\s*)?\{")
_MEMBER_NAME: Final = re.compile(r'\s*,?\s*"([^"\\]*)"\s*:\s*')
_SKIP: Final = json.JSONDecoder(parse_int=len, parse_float=len).raw_decode
MAY_BE_EXPORT: Final = (
    "the input looks like an export -> to load its keys, values and headers, use --format json; to send each whole "
    "document as a value, use --format json-values"
)


def format_of(file_name: str, given: Collection[str], head: bytes = b"", encoding: str | None = None) -> str:
    """`given` are the names of the options that only some formats take, and `head` is the file's beginning.

    Raises ValueError if the file may or may not be an export.
    """
    possible = _FORMATS_BY_EXTENSION.get(PurePath(file_name).suffix.lower(), ("lines",))
    text = TextDecoder(encoding).feed(head, is_last=False)
    if _is_export(_first_names(text)):
        possible = ("json", *possible)
    elif may_be_export(text) and not given:
        raise ValueError(MAY_BE_EXPORT)
    return next((each for each in possible if all(each in FORMATS_OF[name] for name in given)), possible[0])


def may_be_export(head: str) -> bool:
    """Return whether the first document is an exported record, or one from which some fields were removed."""
    names = _first_names(head)
    has_only_known = names <= _PLACE | _KEYS | _VALUES | _OTHERS | _SCHEMAS
    is_marked = bool(names & {*_PLACE, "headers", "key_base64", "value_base64"})
    has_content = bool(names & _VALUES) and (bool(names & _KEYS) or names >= _PLACE)
    return _is_export(names) or (has_only_known and is_marked and has_content)


def _is_export(names: set[str]) -> bool:
    # A long key can hide the value's name beyond the beginning.
    return names >= _PLACE and bool(names & _KEYS) and bool(names & (_VALUES | _OTHERS))


def _first_names(head: str) -> set[str]:
    """Return the names in the first JSON object, also inside an array, as far as `head` has them."""
    names: set[str] = set()
    if start := _OBJECT_START.match(head):
        end = start.end()
        with suppress(ValueError, RecursionError):
            while member := _MEMBER_NAME.match(head, end):
                names.add(member[1])
                end = _SKIP(head, member.end())[1]
    return names


def is_json_lines(file_name: str) -> bool:
    return PurePath(file_name).suffix.lower() in (".jsonl", ".ndjson")
