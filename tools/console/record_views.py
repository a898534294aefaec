"""Turns records into JSON data for the page. No I/O."""

import codecs
import re
from typing import Any, Final

from client.consumer.record_reader import ConsumerRecord
from cluster.diagnostics.printable import one_line, printable
from tools.replay.dead_letters import dead_letter_of
from tools.search.columns import Columns
from tools.search.decoding import NOT_DECODED, DecodedRecord, Outcome, Plain

#: A list of records has at most this much of a value, and of a key or a header.
VALUE_BYTES_MAX: Final = 16 * 1024
_FIELD_BYTES_MAX: Final = 1024
_HEADERS_MAX: Final = 32
#: The control characters that are rare in text. Escape is not among them, as it starts a colour code.
_BINARY: Final = re.compile("[\x01-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f]")
_NOT_PLAIN_ASCII: Final = re.compile("\r\n|[^ -~]")


def record_view(
    record: ConsumerRecord, decoded: DecodedRecord = NOT_DECODED, columns: Columns | None = None
) -> dict[str, Any]:
    """Return the beginning of each part of a record, for display. Its `cells` are those of an export."""
    cells = [] if columns is None else columns.cells(decoded.applied_to(record))
    letter = dead_letter_of(record)
    return {
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp,
        "key": field_view(record.key, decoded.key, _FIELD_BYTES_MAX),
        "value": field_view(record.value, decoded.value, VALUE_BYTES_MAX),
        "headers": header_views(record, _FIELD_BYTES_MAX),
        "header_count": len(record.headers),
        "header_size": sum(len(name.encode()) + len(value or b"") for name, value in record.headers),
        "cells": [cell and one_line(cell[:_FIELD_BYTES_MAX]) for cell in cells],
        "origin": letter and printable(letter.origin.topic),
        # The partition and the offset of a dead letter's job.
        "original": (letter.origin.partition, letter.offset) if letter and letter.offset >= 0 else None,
        "lacks_copy": letter is not None and letter.lacks_copy(record),
    }


def header_views(record: ConsumerRecord, bytes_max: int) -> list[dict[str, Any]]:
    return [
        {"name": printable(name[:_FIELD_BYTES_MAX]), "value": bytes_view(value, bytes_max)}
        for name, value in record.headers[:_HEADERS_MAX]
    ]


def field_view(data: bytes | None, outcome: Outcome, size_max: int) -> dict[str, Any] | None:
    """Return `bytes_view` with the decoded `text` and its `schema`, or with the `problem` that prevents decoding."""
    view = bytes_view(data, size_max)
    if view is None or outcome is None:
        return view
    if isinstance(outcome, str):
        return view | {"problem": printable(outcome[:_FIELD_BYTES_MAX])}
    if isinstance(outcome, Plain):
        stored = {"size": view["size"], "truncated": view["truncated"]}
        if outcome.decoding == "hex":
            return stored | {"hex": outcome.text[: 2 * size_max].decode()}
        return stored | _text_view(outcome.text[:size_max].decode(errors="backslashreplace"))
    sizes = {"size": view["size"], "truncated": len(outcome.text) > size_max}
    return sizes | _text_view(outcome.text[:size_max].replace("\t", " ")) | {"schema": outcome.origin()}


def bytes_view(data: bytes | None, bytes_max: int) -> dict[str, Any] | None:
    """Return the size and the first `bytes_max` bytes, as `text` if they look like UTF-8 text and else as `hex`."""
    if data is None:
        return None
    head, truncated = data[:bytes_max], len(data) > bytes_max
    view: dict[str, Any] = {"size": len(data), "truncated": truncated}
    try:
        # The cut may fall inside a character.
        text = codecs.getincrementaldecoder("utf-8")().decode(head, final=not truncated)
    except UnicodeDecodeError:
        return view | {"hex": head.hex()}
    is_binary = "\0" in text or 10 * len(_BINARY.findall(text)) > len(text)
    return view | ({"hex": head.hex()} if is_binary else _text_view(text))


def _text_view(text: str) -> dict[str, Any]:
    """Escape control characters as JSON does, so that a JSON value stays valid."""
    if printable(text) == text:
        return {"text": text}
    escaped = _NOT_PLAIN_ASCII.sub(lambda m: m[0] if printable(m[0]) == m[0] else f"\\u{ord(m[0]):04x}", text)
    return {"text": escaped, "escaped": True}
