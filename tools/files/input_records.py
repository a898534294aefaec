"""Turns the documents of `produce --format` into records. No I/O."""

import base64
import json
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial
from itertools import count, repeat
from typing import Any, Final, NamedTuple

from client.producer.bulk_producer import NumberedRecord
from tools.files.documents import BadLine, CsvSplitter, Document, JsonSplitter, Number, dump
from tools.files.formats import ESCAPED_SIZE_FACTOR
from tools.reports.record_filter import field_at

_FIELDS: Final = frozenset(
    {"topic", "partition", "offset", "timestamp", "headers"}
    | {field + suffix for field in ("key", "value") for suffix in ("", "_base64", "_schema")}
)
_KCAT_NAMES: Final = {
    "payload": "value",
    "ts": "timestamp",
    "key_schema_id": "key_schema",
    "value_schema_id": "value_schema",
}


class InputRecord(NamedTuple):
    line: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...] = ()
    timestamp_ms: int | None = None
    partition: int | None = None


def numbered(first_line: int, keys: Iterable[bytes | None], values: Iterable[bytes]) -> Iterator[NumberedRecord]:
    """Return the records of consecutive lines, as plain tuples with the fields of `InputRecord`."""
    return zip(count(first_line), keys, values, repeat(()), repeat(None), repeat(None))


def plain_csv_records(splitter: CsvSplitter, key_field: str | None, text: str) -> Iterator[NumberedRecord] | None:
    """Return what `value_record` makes of the rows that `text` completes, if `CsvSplitter.feed_plain` takes them."""
    if (key_field is not None and key_field not in splitter.names) or (table := splitter.feed_plain(text)) is None:
        return None
    keys = repeat(None) if key_field is None else map(str.encode, table.column(key_field))
    return numbered(table.first_line, keys, table.documents())


def read_records(
    splitter: JsonSplitter | CsvSplitter,
    to_record: Callable[[Document], InputRecord],
    text: str,
    size_bytes_max: int,
    *,
    is_last: bool,
) -> Iterator[InputRecord]:
    """Yield the records that the next piece of text completes, and limit the unfinished one. Raises BadLine."""
    for document in splitter.feed(text, is_last=is_last):
        try:
            yield to_record(document)
        except (ValueError, RecursionError) as error:
            raise BadLine(document.line, str(error)) from None
    if len(splitter.rest) > ESCAPED_SIZE_FACTOR * size_bytes_max:
        limit = f"max.request.size={size_bytes_max}"
        raise BadLine(splitter.line, f"the record is malformed, or larger than {limit}{splitter.advice()}")


def record_converter(
    *, is_export: bool, key_field: str | None, encoded: Collection[str], keeps_partition: bool = False
) -> Callable[[Document], InputRecord]:
    """Return the function that turns a document into a record. An export has the format `json`."""
    if is_export:
        return partial(exported_record, keeps_partition=keeps_partition, encoded=encoded)
    return partial(value_record, key_field=key_field, encoded=encoded)


def value_record(document: Document, *, key_field: str | None, encoded: Collection[str]) -> InputRecord:
    """Return a record whose value is the document. `encoded` has the fields that get a schema. Raises ValueError."""
    key = None
    if key_field is not None:
        try:
            found = field_at(document.content, key_field)
        except LookupError:
            names = ", ".join(list(document.content)[:20]) if isinstance(document.content, dict) else ""
            raise ValueError(f"there is no field {key_field} for the key; the value has {names or 'none'}") from None
        key = dump(found).encode() if "key" in encoded and found is not None else _as_bytes(found)
    return InputRecord(document.line, key, document.text.encode())


def exported_record(document: Document, *, keeps_partition: bool, encoded: Collection[str]) -> InputRecord:
    """The inverse of `render_json`, and of `kcat -J`. Raises ValueError."""
    content = document.content if isinstance(document.content, dict) else {}
    if "payload" in content and "offset" in content:
        content = _from_kcat(content)
    unknown = sorted(content.keys() - _FIELDS)
    if unknown or not content.keys() & {"value", "value_base64"}:
        raise ValueError(
            f"this is not a record of consume --json: it has {f'the field {unknown[0]}' if unknown else 'no value'} "
            "-> to send each document as a value, use --format json-values"
        )
    for field, option in (("key", "--encode-key"), ("value", "--encode")):
        if f"{field}_schema" in content and field not in encoded:
            raise ValueError(f"the {field} was decoded with a schema -> add {option}, or export with consume --raw")
    partition = _integer(content, "partition") if keeps_partition else None
    if keeps_partition and partition is None:
        raise ValueError("the record has no partition -> omit --keep-partitions")
    key, value, headers = _typed(content, "key"), _typed(content, "value"), _headers(content.get("headers") or [])
    return InputRecord(document.line, key, value, headers, _integer(content, "timestamp"), partition)


def _from_kcat(content: dict[str, Any]) -> dict[str, Any]:
    own = {_KCAT_NAMES.get(name, name): each for name, each in content.items() if name not in ("tstype", "broker")}
    if isinstance(flat := own.get("headers"), list) and len(flat) % 2 == 0:
        own["headers"] = [{"name": name, "value": value} for name, value in zip(flat[::2], flat[1::2], strict=True)]
    return own


def _typed(content: dict[str, Any], field: str) -> bytes | None:
    """Return the key or the value. A decoded Protobuf message gets its `@type`, as the encoder assumes the first."""
    data, schema = _data(content, field), content.get(f"{field}_schema")
    name = schema.get("message") if isinstance(schema, dict) else None
    # The JSON forms of the well-known types have no place for it.
    if not data or not name or not isinstance(name, str) or name.startswith("google.protobuf."):
        return data
    message = json.loads(data, parse_int=Number, parse_float=Number)
    return dump({"@type": name} | message).encode() if isinstance(message, dict) else data


def _headers(given: Any) -> tuple[tuple[str, bytes | None], ...]:
    if isinstance(given, dict):
        given = [{"name": name, "value": value} for name, value in given.items()]
    if not isinstance(given, list) or not all(isinstance(e, dict) and type(e.get("name")) is str for e in given):
        raise ValueError('headers must be like [{"name": "a", "value": "b"}] or {"a": "b"}')
    return tuple((each["name"], _data(each, "value")) for each in given)


def _integer(content: dict[str, Any], name: str) -> int | None:
    """Kafka's -1 stands for none."""
    if (given := content.get(name)) in (None, "-1"):
        return None
    if not isinstance(given, Number) or not given.isdigit() or int(given) >= 2**63:
        raise ValueError(f"the {name} must be a whole number from 0 to 2^63 - 1, not {dump(given)[:40]}")
    return int(given)


def _data(content: dict[str, Any], name: str) -> bytes | None:
    if f"{name}_base64" not in content:
        return _as_bytes(content.get(name))
    if name in content:
        raise ValueError(f"there are both {name} and {name}_base64")
    try:
        return base64.b64decode(content[f"{name}_base64"], validate=True)
    except (ValueError, TypeError):
        raise ValueError(f"{name}_base64 is not Base64") from None


def _as_bytes(content: Any) -> bytes | None:
    return None if content is None else (content if isinstance(content, str) else dump(content)).encode()
