"""Renders records as lines of JSON, for `consume` and the console's export. No I/O."""

import base64
import json
import re
from collections.abc import Iterable
from json.encoder import encode_basestring as _quoted
from typing import Any, Final

from client.consumer.record_reader import ConsumerRecord
from cluster.records.batch import TimestampType

#: JSON escapes only the C0 controls. These are DEL, the C1 and the bidi controls in UTF-8, by their first byte.
_EXTRA_CONTROLS: Final = {
    b"\x7f": re.compile(b"\x7f"),
    b"\xc2": re.compile(b"\xc2[\x80-\x9f]"),
    b"\xe2": re.compile(b"\xe2(?:\x80[\xaa-\xae]|\x81[\xa6-\xa9])"),
}
_encode_compact: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def render_json(record: ConsumerRecord, schemas: dict[str, Any] | None = None) -> bytes:
    """Render a record as one JSON line. A key or value that is not UTF-8 goes in a `..._base64` field instead.

    `schemas` describes the schemas with which the `key` and the `value` were decoded.
    """
    members = (f', "{field}_schema": {json.dumps(it, ensure_ascii=False)}' for field, it in (schemas or {}).items())
    return render_json_lines([record], "".join(members) if schemas else "")


def render_json_lines(records: Iterable[ConsumerRecord], last_members: str = "") -> bytes:
    """Like `render_json`, for many records. This is several times as fast as `json.dumps` of a dict for each."""
    lines = []
    last_topic, last_partition, start, end = "", -1, "", last_members + "}\n"
    for topic, partition, offset, timestamp, _, key, value, headers, _ in records:
        if partition != last_partition or topic != last_topic or not start:
            last_topic, last_partition = topic, partition
            start = f'{{"topic": {_quoted(topic)}, "partition": {partition}, "offset": '
        fields = f"{_member('key', key)}, {_member('value', value)}"
        if headers:
            pairs = [f'{{"name": {_quoted(name)}, {_member("value", data)}}}' for name, data in headers]
            fields += f', "headers": [{", ".join(pairs)}]'
        lines.append(f'{start}{offset}, "timestamp": {timestamp}, {fields}{end}')
    return _printable("".join(lines))


def _member(name: str, data: bytes | None) -> str:
    if data is None:
        return f'"{name}": null'
    try:
        return f'"{name}": {_quoted(data.decode())}'
    except UnicodeDecodeError:
        return f'"{name}_base64": "{base64.b64encode(data).decode()}"'


def _printable(json_text: str) -> bytes:
    data = json_text.encode()
    for first_byte, controls in _EXTRA_CONTROLS.items():
        if first_byte in data:
            data = controls.sub(lambda match: b"\\u%04x" % ord(match[0].decode()), data)
    return data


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
    return _printable(_encode_compact(content) + "\n")
