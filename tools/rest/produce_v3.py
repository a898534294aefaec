"""The route that produces in Confluent's v3: objects that follow each other, each with the types of its own fields."""

from itertools import islice
from typing import Any, Final, NamedTuple

from cluster.errors import KafkaError
from cluster.records.record import NewRecord
from tools.http.arguments import INT32_MAX, Arguments, BadRequest
from tools.rest import json_text
from tools.rest.call import RESPONDED, Call, Json
from tools.rest.errors import Code, RestError, as_rest_error
from tools.rest.exchange import RECORD_LIST_BYTES_MAX
from tools.rest.fields import check_fields
from tools.rest.formats import ENCODERS, from_instant, to_instant
from tools.rest.produce import RECORDS_MAX, refuse_record_parameters, run_encoding
from tools.rest.schemas import SchemaChoice, Schemas
from tools.rest.writing import Outcome, Outgoing, encode_field, failure_of, in_record, read_headers, wall_ms, write

_FORMATS: Final = {"BINARY": "binary", "JSON": "json", "STRING": "text"}
_SCHEMA_TYPES: Final = {"AVRO": "AVRO", "JSONSCHEMA": "JSON", "PROTOBUF": "PROTOBUF"}
_TYPE_NAMES: Final = {schema_type: name for name, schema_type in _SCHEMA_TYPES.items()}
_FIELDS: Final = frozenset(("partition_id", "timestamp", "headers", "key", "value"))
_SCHEMA_SOURCES: Final = ("schema", "schema_id", "schema_version")
_SCHEMA_FIELDS: Final = ("subject", "subject_name_strategy", *_SCHEMA_SOURCES)


class _Encoded(NamedTuple):
    outgoing: Outgoing
    #: What the response says of the key and the value.
    descriptions: Json


async def produce_v3(call: Call) -> object:
    topic, caller = call.path["topic"], call.caller
    refuse_record_parameters(call)
    try:
        objects = list(islice(json_text.load_all(await call.exchange.body(RECORD_LIST_BYTES_MAX)), RECORDS_MAX + 1))
    except ValueError as error:
        raise RestError(Code.BAD_REQUEST, f"the body is not JSON: {error}") from None
    if not 0 < len(objects) <= RECORDS_MAX or not all(isinstance(each, dict) for each in objects):
        raise BadRequest(f"the body must be from 1 to {RECORDS_MAX:,} JSON objects, one after another")
    cluster_id = await call.cluster_id()

    def encode_all() -> list[_Encoded]:
        encoded = []
        for number, each in enumerate(objects):
            try:
                encoded.append(_encode(each, topic, caller.schemas))
            except (RestError, BadRequest) as error:
                raise in_record(error, number) from None
        return encoded

    fields = (each.get(name) for each in objects for name in ("key", "value"))
    uses_schemas = any(isinstance(each, dict) and each.get("type") not in tuple(_FORMATS) for each in fields)
    encoded = await run_encoding(encode_all, len(objects), caller.schemas if uses_schemas else None)
    outcomes = await write(caller, topic, [each.outgoing for each in encoded])
    results = [_result(*pair, cluster_id) for pair in zip(outcomes, encoded, strict=True)]
    failure = failure_of(outcomes)
    body = b"".join(json_text.dump(each) + b"\r\n" for each in results)
    await call.exchange.respond(200 if failure is None else failure.status, body, "application/json")
    return RESPONDED


def _encode(fields: Json, topic: str, schemas: Schemas) -> _Encoded:
    if unknown := sorted(fields.keys() - _FIELDS):
        raise BadRequest(
            f'a record has no field {unknown[0][:100]!r} -> send {{"value": {{"type": "JSON", "data": ...}}}}'
        )
    arguments, descriptions = Arguments(fields), {}
    data: dict[str, bytes | None] = {"key": None, "value": None}
    for field in data:
        if fields.get(field) is not None:
            data[field], descriptions[field] = _encode_field(fields[field], field, topic, schemas)
    headers = () if fields.get("headers") is None else read_headers(fields["headers"], "name")
    timestamp_ms = from_instant(arguments.text("timestamp")) if arguments.has("timestamp") else wall_ms()
    partition = arguments.number("partition_id", high=INT32_MAX) if arguments.has("partition_id") else None
    return _Encoded(Outgoing(NewRecord(data["key"], data["value"], timestamp_ms, headers), partition), descriptions)


def _encode_field(given: Any, field: str, topic: str, schemas: Schemas) -> tuple[bytes | None, Json]:
    if not isinstance(given, dict):
        raise BadRequest(f'{field} must be an object such as {{"type": "JSON", "data": ...}}')
    check_fields(given, ("type", "data", *_SCHEMA_FIELDS), f"the {field}")
    if "data" not in given:
        raise BadRequest(f'the {field} has no "data" -> add that field; for a null {field}, send "data": null')
    arguments = Arguments(given)
    type_name = arguments.choice("type", (*_FORMATS, *_SCHEMA_TYPES)) if arguments.has("type") else None
    if type_name in _FORMATS:
        if name := next(filter(arguments.has, _SCHEMA_FIELDS), None):
            raise BadRequest(f"{field}: the type {type_name} does not use {name} -> remove one of the two")
        data = encode_field(ENCODERS[_FORMATS[type_name]], given.get("data"), field)
        return data, {"type": type_name, "size": len(data or b"")}
    if arguments.text("subject_name_strategy", "TOPIC_NAME") != "TOPIC_NAME" and not arguments.has("subject"):
        raise BadRequest(f"{field}: the only subject_name_strategy is TOPIC_NAME -> name the subject instead")
    if sum(map(arguments.has, _SCHEMA_SOURCES)) > 1:
        raise BadRequest(f"{field}: send only one of {', '.join(_SCHEMA_SOURCES)}")
    choice = SchemaChoice(arguments.text("subject", f"{topic}-{field}"), _SCHEMA_TYPES.get(type_name or ""))
    if arguments.has("schema"):
        if type_name is None:
            raise BadRequest(f"{field}: a schema needs its type, one of {', '.join(_SCHEMA_TYPES)}")
        choice = choice._replace(text=arguments.text("schema"))
    elif arguments.has("schema_id"):
        choice = choice._replace(schema_id=arguments.number("schema_id", low=1, high=INT32_MAX))
    elif arguments.has("schema_version"):
        choice = choice._replace(version=arguments.number("schema_version", low=1, high=INT32_MAX))
    encoder = schemas.encoder(choice)
    data = encode_field(encoder.encode, given.get("data"), field, Code.MISFIT)
    schema = {"type": _TYPE_NAMES[encoder.schema_type], "subject": choice.subject, "schema_id": encoder.schema_id}
    return data, {**schema, "schema_version": encoder.version, "size": len(data or b"")}


def _result(outcome: Outcome, encoded: _Encoded, cluster_id: str) -> Json:
    if isinstance(outcome, KafkaError):
        return as_rest_error(outcome).as_json()
    return {
        "error_code": 200,
        "cluster_id": cluster_id,
        "topic_name": outcome.topic,
        "partition_id": outcome.partition,
        "offset": outcome.offset,
        "timestamp": to_instant(outcome.timestamp),
        **encoded.descriptions,
    }
