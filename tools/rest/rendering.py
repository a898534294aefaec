"""Turns records into the JSON of responses."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from client.consumer.record_reader import ConsumerRecord
from tools.rest import json_text
from tools.rest.errors import Code, RestError
from tools.rest.formats import DECODERS, SCHEMA_TYPES, to_base64
from tools.rest.schemas import Schemas

RESPONSE_BYTES_MAX: Final = 4 * 2**20


@dataclass(frozen=True, slots=True)
class Rendering:
    """Without `key_format`, a key has the format of the value, or else is a string, as other producers write keys."""

    value_format: str
    key_format: str | None = None
    #: Whether a record that cannot be decoded is sent in base64, with the field "error".
    passes_undecodable: bool = False

    async def render(self, records: Sequence[ConsumerRecord], bytes_max: int, schemas: Schemas) -> list[bytes]:
        """Return one line for each of the first records that fit, and at least one.

        The lines end before a record that cannot be decoded. Raises RestError if that is the first one.
        """
        records = list(records)
        if self.value_format in SCHEMA_TYPES or self.key_format in SCHEMA_TYPES:
            return await schemas.run(lambda: self._lines(records, bytes_max, schemas))
        return self._lines(records, bytes_max, schemas)

    def _lines(self, records: Sequence[ConsumerRecord], bytes_max: int, schemas: Schemas) -> list[bytes]:
        lines: list[bytes] = []
        for record in records:
            try:
                line = _line(record, self._key(record, schemas), _decode(record, "value", self.value_format, schemas))
            except ValueError as error:
                if not self.passes_undecodable:
                    if lines:
                        break
                    raise _undecodable(record, error) from None
                key, value = (_decode(record, field, "binary", schemas) for field in ("key", "value"))
                line = _line(record, key, value, b',"error":%b' % json_text.dump(str(error)))
            bytes_max -= len(line)
            if lines and bytes_max < 0:
                break
            lines.append(line)
        return lines

    def _key(self, record: ConsumerRecord, schemas: Schemas) -> bytes:
        try:
            return _decode(record, "key", self.key_format or self.value_format, schemas)
        except ValueError:
            # Such a first byte is that of a schema id or a number.
            if self.key_format is not None or record.key is None or record.key.startswith(b"\0"):
                raise
            return _decode(record, "key", "text", schemas)


def _decode(record: ConsumerRecord, field: str, format_name: str, schemas: Schemas) -> bytes:
    if (data := getattr(record, field)) is None:
        return b"null"
    try:
        return DECODERS[format_name](data) if format_name in DECODERS else schemas.decode(record, field)
    except ValueError as error:
        raise ValueError(f"the {field} is not in the format {format_name}: {error}") from None


def _line(record: ConsumerRecord, key: bytes, value: bytes, further_fields: bytes = b"") -> bytes:
    if record.headers:
        headers = (
            b'{"key":%b,"value":%b}' % (json_text.dump(name), b"null" if data is None else to_base64(data))
            for name, data in record.headers
        )
        further_fields += b',"headers":[%b]' % b",".join(headers)
    fields = (record.topic.encode(), key, value, record.partition, record.offset, record.timestamp, further_fields)
    return b'{"topic":"%b","key":%b,"value":%b,"partition":%d,"offset":%d,"timestamp":%d%b}' % fields


def _undecodable(record: ConsumerRecord, error: ValueError) -> RestError:
    return RestError(
        Code.SERIALIZATION,
        f"{record.topic}/{record.partition} at offset {record.offset}: {error} -> repeat the request with "
        "?undecodable=binary, which returns such a record in base64",
        topic=record.topic,
        partition=record.partition,
        offset=record.offset,
    )
