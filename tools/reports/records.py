"""Renders records as lines of JSON, for `consume` and the console's export. No I/O."""

import base64
import json
import re
from typing import Any, Final

from client.consumer.record_reader import ConsumerRecord
from cluster.records.batch import TimestampType

_EXTRA_CONTROLS: Final = re.compile("[\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


def render_json(record: ConsumerRecord, schemas: dict[str, Any] | None = None) -> bytes:
    """Render a record as one JSON line. A key or value that is not UTF-8 goes in a `..._base64` field instead.

    `schemas` describes the schemas with which the `key` and the `value` were decoded.
    """
    content: dict[str, Any] = {
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp,
        **_text_field("key", record.key),
        **_text_field("value", record.value),
    }
    if record.headers:
        content["headers"] = [{"name": name, **_text_field("value", value)} for name, value in record.headers]
    if schemas:
        content |= {f"{field}_schema": schema for field, schema in schemas.items()}
    return _json_line(content)


def _json_line(content: dict[str, Any], separators: tuple[str, str] = (", ", ": ")) -> bytes:
    line = json.dumps(content, ensure_ascii=False, separators=separators)
    # `json.dumps` escapes only the C0 controls. Also escape DEL, the C1 controls and the bidi controls.
    return _EXTRA_CONTROLS.sub(lambda match: f"\\u{ord(match[0]):04x}", line).encode() + b"\n"


def render_kcat_json(record: ConsumerRecord) -> bytes:
    """Render a record as one JSON line with kcat's fields, plus `timestamp` and `value` as in `render_json`."""
    key, value = (None if data is None else data.decode("utf-8", "replace") for data in (record.key, record.value))
    content: dict[str, Any] = {
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "tstype": "logappend" if record.timestamp_type is TimestampType.LOG_APPEND_TIME else "create",
        "ts": record.timestamp,
    }
    if record.headers:
        content["headers"] = [
            each
            for name, data in record.headers
            for each in (name, None if data is None else data.decode("utf-8", "replace"))
        ]
    content |= {"key": key, "payload": value, "timestamp": record.timestamp, "value": value}
    return _json_line(content, (",", ":"))


def _text_field(name: str, data: bytes | None) -> dict[str, str | None]:
    if data is None:
        return {name: None}
    try:
        return {name: data.decode()}
    except UnicodeDecodeError:
        return {f"{name}_base64": base64.b64encode(data).decode()}
