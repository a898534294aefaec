"""Canonical texts, refusals and compatibility of Avro and JSON Schema."""

import json
from random import Random

import pytest

from client.schemas.format import InvalidSchema, parse


def record(*fields, **more):
    return {"type": "record", "name": "R", "fields": list(fields), **more}


def field(type, **more):
    return {"name": "f", "type": type, **more}


def closed(**properties):
    return {"type": "object", "properties": properties, "additionalProperties": False}


def test_spellings_of_an_avro_schema_have_one_text():
    spellings = (record(field({"type": "int"}), name="a.R"), record(field("int", order="ascending"), namespace="a"))
    expected = '{"type":"record","name":"R","namespace":"a","fields":[{"name":"f","type":"int"}]}'
    assert {parse("AVRO", json.dumps(each)).text for each in spellings} == {expected}


@pytest.mark.parametrize(
    ("schema_type", "text", "cause"),
    [
        ("AVRO", json.dumps(record(field("int", default="1"))), "default"),
        ("AVRO", json.dumps(record(field("int"), field("long"))), "twice"),
        ("AVRO", json.dumps(record(field("Other"))), "not defined"),
        ("AVRO", json.dumps(record(field("R", default={}))), "too deeply"),
        ("JSON", '{"$ref": "other.json"}', "nothing is downloaded"),
        ("JSON", '{"type": "text"}', "#/type"),
        ("JSON", "[" * 100_000, "nested"),
        ("JSON", " " * 1_000_001, "larger"),
    ],
    ids=lambda value: value[:20],
)
def test_a_refusal_names_the_cause(schema_type, text, cause):
    with pytest.raises(InvalidSchema, match=cause):
        parse(schema_type, text)


@pytest.mark.parametrize(
    ("schema_type", "old", "new", "errors"),
    [
        ("AVRO", record(), record(field(["null", "int"], default=None)), []),
        ("AVRO", record(), record(field(["null", "int"])), ["READER_FIELD_MISSING_DEFAULT_VALUE"]),
        ("AVRO", record(name="a.R"), record(name="a.S", aliases=["R"]), []),
        ("AVRO", "long", "int", ["TYPE_MISMATCH"]),
        ("JSON", closed(), closed(a={"type": "string"}), []),
        ("JSON", closed(a={}), closed(), ["PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"]),
        (
            "JSON",
            {"type": "object"},
            {"properties": {"a": {"type": "null"}}},
            ["OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"],
        ),
        ("JSON", closed(a={"$ref": "#"}), closed(a={"$ref": "#"}) | {"maxProperties": 1}, ["MAX_PROPERTIES_ADDED"]),
        ("JSON", {"type": "integer"}, {"type": ["null", "number"]}, []),
    ],
)
def test_compatibility(schema_type, old, new, errors):
    found = parse(schema_type, json.dumps(new)).incompatibilities(parse(schema_type, json.dumps(old)))
    assert [each.error_type for each in found] == errors


@pytest.mark.long
@pytest.mark.parametrize("schema_type", ["AVRO", "JSON"])
def test_any_json_is_refused_or_has_a_stable_text(schema_type):
    rng, accepted = Random(1), 0
    keys = [
        "type",
        "name",
        "fields",
        "items",
        "values",
        "symbols",
        "size",
        "default",
        "aliases",
        "namespace",
        "properties",
        "$ref",
        "$id",
        "enum",
        "oneOf",
        "not",
        "required",
    ]
    leaves = [*"record enum fixed array map int string object R a.R # #/not //[".split(), "", 1, -1.5, None, True]  # noqa: SIM905

    def value(depth):
        chance = rng.random()
        if depth == 0 or chance < 0.3:
            return rng.choice(leaves)
        if chance < 0.45:
            return [value(depth - 1) for _ in range(rng.randrange(3))]
        start = rng.choice([{}, record(field(value(depth - 1))), {"type": rng.choice(leaves)}])
        return start | {rng.choice(keys): value(depth - 1) for _ in range(rng.randrange(3))}

    for _ in range(3000):
        try:
            schema = parse(schema_type, json.dumps(value(3)))
            again = parse(schema_type, schema.normalized())
            assert schema.incompatibilities(again) == []
        except InvalidSchema:
            continue
        assert parse(schema_type, schema.text).text == schema.text
        accepted += 1
    assert accepted > 50
