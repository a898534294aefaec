"""The routes that produce a list of records, as in Confluent's v2, and the one for a body that is one record."""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any, Final, TypeVar

from client.arguments import INT64_MAX
from cluster.errors import KafkaError
from cluster.records.record import NewRecord
from tools.http.arguments import INT32_MAX, Arguments, BadRequest
from tools.rest import json_text
from tools.rest.call import Call, Json
from tools.rest.errors import Code, RestError, as_rest_error
from tools.rest.exchange import RECORD_LIST_BYTES_MAX
from tools.rest.fields import check_fields
from tools.rest.formats import ENCODERS, SCHEMA_TYPES, V2_MEDIA_TYPE, Encoder, formats_in, media_type
from tools.rest.schemas import SchemaChoice, Schemas
from tools.rest.writing import (
    RECORDS_PER_TURN,
    Outcome,
    Outgoing,
    encode_field,
    failure_of,
    in_record,
    read_headers,
    wall_ms,
    write,
)

ResultT = TypeVar("ResultT")

RECORDS_MAX: Final = 100_000
_FORMATS_OF_OTHER_TYPES: Final = {"application/json": "json", V2_MEDIA_TYPE: "binary"}
#: A body of these types is stored without being read as JSON.
_RAW_TYPES: Final = ("text/plain", "application/octet-stream")
_RECORD_FIELDS: Final = frozenset(("key", "value", "partition", "headers", "timestamp"))
_SCHEMA_FIELDS: Final = ("key_schema", "key_schema_id", "value_schema", "value_schema_id")
#: The query parameters of the route for one record, which a list must have in its records.
_RECORD_PARAMETERS: Final = ("key", "partition", "timestamp", "header")
_NO_SCHEMA: Final = {"key": Code.NO_KEY_SCHEMA, "value": Code.NO_VALUE_SCHEMA}


async def produce(call: Call) -> Json:
    topic, value_format = call.path["topic"], _format_of(call.exchange.headers.get("content-type", ""))
    partition = call.partition_number() if "partition" in call.path else None
    refuse_record_parameters(call)
    request = _Request(await call.exchange.json(RECORD_LIST_BYTES_MAX), topic, value_format, partition)
    schemas = call.caller.schemas
    uses_schemas = not SCHEMA_TYPES.keys().isdisjoint(request.formats.values())
    outgoing = await run_encoding(lambda: request.encode(schemas), len(request), schemas if uses_schemas else None)
    outcomes = await write(call.caller, topic, outgoing)
    response = {**request.schema_ids, "offsets": list(map(_offset, outcomes))}
    if (failure := failure_of(outcomes, **response)) is not None:
        raise failure
    return response


def refuse_record_parameters(call: Call) -> None:
    if call.exchange.has_query:
        for name, _ in call.exchange.parameters:
            if name in _RECORD_PARAMETERS:
                raise BadRequest(f"this route has no parameter {name} -> give each record its {name} in the body")


async def run_encoding(encode: Callable[[], ResultT], record_count: int, schemas: Schemas | None) -> ResultT:
    """Run `encode` in a thread if it uses `schemas`, or takes long."""
    if schemas is not None:
        return await schemas.run(encode)
    return await asyncio.to_thread(encode) if record_count > RECORDS_PER_TURN else encode()


async def produce_body(call: Call) -> Json:
    exchange = call.exchange
    query, body = exchange.query, await exchange.body()
    if _bare_type(exchange.headers.get("content-type", "")) not in _RAW_TYPES:
        try:
            json_text.load(body)
        except ValueError as error:
            cure = f"send other bytes with Content-Type: {' or '.join(_RAW_TYPES)}"
            raise RestError(Code.BAD_REQUEST, f"the body is not JSON: {error} -> {cure}") from None
    pairs = (value.partition(":") for name, value in exchange.parameters if name == "header")
    record = NewRecord(
        query.text("key").encode() if query.has("key") else None,
        body,
        query.number("timestamp", wall_ms(), high=INT64_MAX - 1),
        tuple((name, value.encode()) for name, _, value in pairs),
    )
    partition = query.number("partition", high=INT32_MAX) if query.has("partition") else None
    (outcome,) = await write(call.caller, call.path["topic"], [Outgoing(record, partition)])
    if isinstance(outcome, KafkaError):
        raise outcome
    return outcome._asdict()


def _bare_type(header: str) -> str:
    return header.partition(";")[0].strip().lower()


def _format_of(content_type: str) -> str:
    found = formats_in(content_type) or [_FORMATS_OF_OTHER_TYPES.get(_bare_type(content_type), "")]
    if not found[0]:
        raise RestError(Code.UNSUPPORTED_MEDIA_TYPE, f"send Content-Type: {media_type('json')}, or another format's")
    return found[0]


def _offset(outcome: Outcome) -> Json:
    if isinstance(outcome, KafkaError):
        error = as_rest_error(outcome)
        return {"partition": None, "offset": None, "error_code": error.code.value, "error": str(error)}
    return {"partition": outcome.partition, "offset": outcome.offset, "error_code": None, "error": None}


class _Request:
    """The body of a request. The constructor and `encode` raise RestError and BadRequest."""

    def __init__(self, fields: Mapping[str, Any], topic: str, value_format: str, partition: int | None) -> None:
        records = fields.get("records")
        if not isinstance(records, list) or not records or not all(type(each) is dict for each in records):
            cure = "to send the body itself as one record, use /topics/TOPIC/records"
            raise BadRequest(f'the body needs "records", a list of objects such as {{"value": ...}} -> {cure}')
        if len(records) > RECORDS_MAX:
            raise RestError(Code.TOO_LARGE, f"a request may have {RECORDS_MAX:,} records -> send several requests")
        check_fields(fields, ("records", "key_format", *_SCHEMA_FIELDS), "the body")
        self._records: list[dict[str, Any]] = records
        self._arguments = arguments = Arguments(fields)
        self._topic = topic
        self._partition = partition
        has_plain_key = value_format in SCHEMA_TYPES and self._choice("key", value_format) is None
        key_format = arguments.choice(
            "key_format", (*ENCODERS, *SCHEMA_TYPES), "text" if has_plain_key else value_format
        )
        self.formats = {"key": key_format, "value": value_format}
        for name in _SCHEMA_FIELDS:
            if arguments.has(name) and (format_name := self.formats[name.partition("_")[0]]) not in SCHEMA_TYPES:
                cure = f"send Content-Type: {media_type('avro')}, or that of the schema's format"
                raise BadRequest(f"the format {format_name} does not use {name} -> {cure}")
        self._key_code = Code.NO_KEY_SCHEMA if has_plain_key and key_format == "text" else _code_of(key_format)
        self.schema_ids: dict[str, int | None] = {"key_schema_id": None, "value_schema_id": None}

    def __len__(self) -> int:
        return len(self._records)

    def encode(self, schemas: Schemas) -> list[Outgoing]:
        """Blocks if a format has schemas."""
        encode_key, encode_value = self._encoder("key", schemas), self._encoder("value", schemas)
        value_code, now_ms, outgoing = _code_of(self.formats["value"]), wall_ms(), []
        for number, each in enumerate(self._records):
            try:
                key = encode_field(encode_key, each.get("key"), "key", self._key_code)
                value = encode_field(encode_value, each.get("value"), "value", value_code)
                if len(each) == ("key" in each) + ("value" in each):
                    outgoing.append(Outgoing(NewRecord(key, value, now_ms, ()), self._partition))
                else:
                    outgoing.append(self._with_further_fields(each, key, value, now_ms))
            except (RestError, BadRequest) as error:
                raise in_record(error, number) from None
        return outgoing

    def _with_further_fields(self, fields: Json, key: bytes | None, value: bytes | None, now_ms: int) -> Outgoing:
        if unknown := sorted(fields.keys() - _RECORD_FIELDS):
            raise BadRequest(f'a record has no field {unknown[0][:100]!r} -> put its content under "value"')
        arguments, partition = Arguments(fields), self._partition
        if arguments.has("partition"):
            partition = arguments.number("partition", high=INT32_MAX)
            if self._partition not in (None, partition):
                raise BadRequest(f"the record has partition {partition}, the path {self._partition} -> name only one")
        headers = () if fields.get("headers") is None else read_headers(fields["headers"], "key")
        return Outgoing(
            NewRecord(key, value, arguments.number("timestamp", now_ms, high=INT64_MAX - 1), headers), partition
        )

    def _choice(self, field: str, format_name: str) -> SchemaChoice | None:
        arguments, choice = self._arguments, SchemaChoice(f"{self._topic}-{field}", SCHEMA_TYPES[format_name])
        text = arguments.text(f"{field}_schema") if arguments.has(f"{field}_schema") else None
        if arguments.has(f"{field}_schema_id"):
            return choice._replace(text=text, schema_id=arguments.number(f"{field}_schema_id", low=1, high=INT32_MAX))
        return None if text is None else choice._replace(text=text)

    def _encoder(self, field: str, schemas: Schemas) -> Encoder:
        format_name = self.formats[field]
        if format_name in ENCODERS or all(each.get(field) is None for each in self._records):
            return ENCODERS.get(format_name, json_text.dump)
        if (choice := self._choice(field, format_name)) is None:
            raise RestError(_NO_SCHEMA[field], f"the format {format_name} needs {field}_schema or {field}_schema_id")
        encoder = schemas.encoder(choice)
        self.schema_ids[f"{field}_schema_id"] = encoder.schema_id
        return encoder.encode


def _code_of(format_name: str) -> Code:
    return Code.MISFIT if format_name in SCHEMA_TYPES else Code.BAD_REQUEST
