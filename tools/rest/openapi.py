"""The OpenAPI description of the REST proxy. No I/O."""

import re
from typing import Any, Final

from client import VERSION
from tools.rest.formats import FORMATS, V2_MEDIA_TYPE, media_type
from tools.rest.routes import ROUTES, Route

_Schema = dict[str, Any]

_ANY: Final[_Schema] = {}
_TEXT: Final = {"type": "string"}
_NUMBER: Final = {"type": "integer", "minimum": 0}
_INTEGER: Final = {"type": "integer"}
_BOOLEAN: Final = {"type": "boolean"}


def _object(*required: str, **fields: _Schema) -> _Schema:
    """Two underscores in a field's name stand for a dot."""
    properties = {name.replace("__", "."): schema for name, schema in fields.items()}
    return {"type": "object", "properties": properties} | ({"required": list(required)} if required else {})


def _list(items: _Schema) -> _Schema:
    return {"type": "array", "items": items}


def _choice(*values: str) -> _Schema:
    return {"type": "string", "enum": list(values)}


def _or_null(schema: _Schema) -> _Schema:
    return schema | {"nullable": True}


_BASE64: Final = _or_null({"type": "string", "format": "byte"})
_HEADERS: Final = _list(_object("key", key=_TEXT, value=_BASE64))
_FORMAT: Final = _choice(*FORMATS)
_ISOLATION: Final = _choice("read_committed", "read_uncommitted")
_NULLABLE_NUMBER: Final = _or_null(_INTEGER)
_PARTITION: Final = _object(
    partition=_NUMBER, leader=_INTEGER, replicas=_list(_object(broker=_NUMBER, leader=_BOOLEAN, in_sync=_BOOLEAN))
)
_FIELD_V3: Final = _object(
    "data",
    type=_choice("BINARY", "JSON", "STRING", "AVRO", "JSONSCHEMA", "PROTOBUF"),
    data=_ANY,
    subject=_TEXT,
    schema=_TEXT,
    schema_id=_NUMBER,
    schema_version=_NUMBER,
)
_RESOURCE_V3: Final = _object(
    kind=_TEXT,
    metadata=_object(self=_TEXT, resource_name=_TEXT),
    cluster_id=_TEXT,
    topic_name=_TEXT,
    is_internal=_BOOLEAN,
    replication_factor=_NUMBER,
    partitions_count=_NUMBER,
    partition_id=_NUMBER,
    broker_id=_NUMBER,
    is_leader=_BOOLEAN,
    is_in_sync=_BOOLEAN,
)
_OFFSETS: Final = _list(
    _object("topic", "partition", "offset", topic=_TEXT, partition=_NUMBER, offset=_NUMBER, metadata=_TEXT)
)
_INSTANT: Final = {"type": "string", "format": "date-time"}
_SCHEMAS: Final = {
    "Any": _ANY,
    "Brokers": _object(brokers=_list(_NUMBER)),
    "Empty": _list(_ANY) | {"maxItems": 0},
    "Error": _object("error_code", "message", error_code=_NUMBER, message=_TEXT),
    "Events": _TEXT,
    "Instance": _object(instance_id=_TEXT, base_uri=_TEXT),
    "ListV3": _object(kind=_TEXT, data=_list(_RESOURCE_V3)),
    "Names": _list(_TEXT),
    "NewInstance": _object(
        name=_TEXT,
        format=_FORMAT,
        key__format=_FORMAT,
        auto__offset__reset=_choice("earliest", "latest", "none"),
        auto__commit__enable=_choice("true", "false"),
        isolation__level=_ISOLATION,
        fetch__min__bytes=_NUMBER,
        consumer__request__timeout__ms=_NUMBER,
    ),
    "NewTopicV3": _object(
        "topic_name",
        topic_name=_TEXT,
        partitions_count=_INTEGER,
        replication_factor=_INTEGER,
        replicas_assignments={"type": "object", "additionalProperties": _list(_NUMBER)},
        configs=_list(_object("name", name=_TEXT, value=_or_null(_TEXT))),
        validate_only=_BOOLEAN,
    ),
    "OffsetRange": _object(beginning_offset=_NUMBER, end_offset=_NUMBER),
    "Offsets": _object(
        key_schema_id=_NULLABLE_NUMBER,
        value_schema_id=_NULLABLE_NUMBER,
        offsets=_list(
            _object(
                partition=_NULLABLE_NUMBER, offset=_NULLABLE_NUMBER, error_code=_NULLABLE_NUMBER, error=_or_null(_TEXT)
            )
        ),
    ),
    "Partition": _PARTITION,
    "PartitionList": _list(_PARTITION),
    "Partitions": _object(partitions=_list(_object("topic", "partition", topic=_TEXT, partition=_NUMBER))),
    "Positions": _object(offsets=_OFFSETS),
    "RecordList": _list(
        _object(
            topic=_TEXT,
            key=_ANY,
            value=_ANY,
            partition=_NUMBER,
            offset=_NUMBER,
            timestamp=_INTEGER,
            headers=_HEADERS,
            error=_TEXT,
        )
    ),
    "RecordV3": _object(
        partition_id=_NUMBER,
        timestamp=_INSTANT,
        headers=_list(_object("name", name=_TEXT, value=_BASE64)),
        key=_FIELD_V3,
        value=_FIELD_V3,
    ),
    "Records": _object(
        "records",
        records=_list(_object(key=_ANY, value=_ANY, partition=_NUMBER, timestamp=_NUMBER, headers=_HEADERS)),
        key_format=_FORMAT,
        key_schema=_TEXT,
        key_schema_id=_NUMBER,
        value_schema=_TEXT,
        value_schema_id=_NUMBER,
    ),
    "ResourceV3": _RESOURCE_V3,
    "Seek": _object(
        offsets=_OFFSETS,
        timestamps=_list(
            _object("topic", "partition", "timestamp", topic=_TEXT, partition=_NUMBER, timestamp=_INSTANT)
        ),
    ),
    "Subscription": _object(topics=_list(_TEXT), topic_pattern=_TEXT),
    "Topic": _object(name=_TEXT, configs={"type": "object"}, partitions=_list(_PARTITION)),
    "Written": _object(topic=_TEXT, partition=_NUMBER, offset=_INTEGER, timestamp=_INTEGER),
    "WrittenV3": _object(
        error_code=_NUMBER, cluster_id=_TEXT, topic_name=_TEXT, partition_id=_NUMBER, offset=_INTEGER, timestamp=_TEXT
    ),
}
_PARAMETERS: Final = {
    "count": (_NUMBER | {"minimum": 1}, "The most records to return."),
    "format": (_FORMAT, "The format of values; by default that of the Accept header, or json."),
    "from": (_choice("beginning", "end"), "Where a stream without a last event id starts; by default at the end."),
    "header": (_list(_TEXT), "A header of the record, as NAME:VALUE."),
    "isolation_level": (_ISOLATION, "By default read_committed."),
    "key": (_TEXT, "The key of the record."),
    "key_format": (_FORMAT, "The format of keys; by default that of values, or else text."),
    "last_event_id": (_TEXT, "As the header Last-Event-ID."),
    "max_bytes": (_NUMBER, "The size at which the list ends. The list has at least one record."),
    "offset": (_NUMBER, "The first offset to read; by default the start of the partition."),
    "partition": (_NUMBER, "The partition of the record."),
    "timeout": (_NUMBER, "How many milliseconds to wait for a first record."),
    "timestamp": (_NUMBER, "The timestamp of the record, in milliseconds."),
    "undecodable": (_choice("fail", "binary"), "With binary, a record that cannot be decoded comes in base64."),
}
_WITH_FORMATS: Final = tuple(map(media_type, FORMATS))
_MEDIA_TYPES: Final = {
    "Records": _WITH_FORMATS,
    "RecordList": _WITH_FORMATS,
    "Events": ("text/event-stream",),
    **dict.fromkeys(("Any", "ListV3", "NewTopicV3", "RecordV3", "ResourceV3", "WrittenV3"), ("application/json",)),
}


def description() -> _Schema:
    paths: dict[str, _Schema] = {}
    for route in ROUTES:
        paths.setdefault(route.path, {})[route.method.lower()] = _operation(route)
    return {
        "openapi": "3.0.3",
        "info": {"title": "Blumfeld's REST proxy", "version": VERSION},
        "paths": paths,
        "components": {"schemas": _SCHEMAS, "securitySchemes": {"basic": {"type": "http", "scheme": "basic"}}},
        "security": [{}, {"basic": []}],
    }


def _operation(route: Route) -> _Schema:
    in_path = [
        {"name": name, "in": "path", "required": True, "schema": _NUMBER if name == "partition" else _TEXT}
        for name in re.findall(r"\{(\w+)\}", route.path)
    ]
    in_query = [
        {"name": name, "in": "query", "schema": _PARAMETERS[name][0], "description": _PARAMETERS[name][1]}
        for name in route.query.split()
    ]
    success = {"description": "Done"}
    responses = (
        dict.fromkeys(route.statuses.split(), success | _content(route.response))
        if route.response
        else {"204": success}
    )
    return {
        "summary": route.summary,
        "parameters": in_path + in_query,
        **({"requestBody": _content(route.request)} if route.request else {}),
        "responses": responses | {"default": {"description": "Refused or failed", **_content("Error")}},
    }


def _content(name: str) -> _Schema:
    schema = {"schema": {"$ref": f"#/components/schemas/{name}"}}
    return {"content": dict.fromkeys(_MEDIA_TYPES.get(name, (V2_MEDIA_TYPE,)), schema)}
