"""The codecs with JSON that people type, and with records that are damaged or built to exhaust a reader."""

import json
import socket

import pytest

from client.schemas.records.as_json import JsonDecoder
from client.schemas.records.codec import codec_of
from client.schemas.records.wire import id_prefix, split_path, write_path
from client.schemas.registry import SchemaRegistryError, SchemaText


def avro(type):
    return codec_of(SchemaText("AVRO", json.dumps(type)), {})


def record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": key, "type": each} for key, each in fields.items()]}


@pytest.mark.parametrize(
    ("type", "given", "shown"),
    [
        (["null", "string"], {"string": "a"}, "a"),
        (["null", {"type": "long", "logicalType": "timestamp-micros"}], "2026-03-01", "2026-03-01T00:00:00+00:00"),
        ({"type": "int", "logicalType": "date"}, 1, "1970-01-02"),
        ({"type": "map", "values": "bytes"}, {"a": "\0\xff"}, {"a": "\0\xff"}),
        ({"type": "array", "items": "double"}, ["NaN", 1], ["NaN", 1.0]),
        ([record("n.A", a="int"), record("n.B", b=["null", "n.A"])], {"b": {"a": 1}}, {"b": {"a": 1}}),
        (record("A") | {"fields": [{"name": "b", "type": "bytes", "default": "\xff"}]}, {}, {"b": "\xff"}),
    ],
)
def test_avro_takes_json_and_gives_json_that_it_takes(type, given, shown):
    codec = avro(type)
    data = codec.encode_json(json.dumps(given).encode())
    assert json.loads(codec.decode_json(data)) == shown
    assert codec.encode_json(json.dumps(shown).encode()) == data


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (b'{"id": 2147483648}', r"\$.id: expected int, not 2147483648"),
        (b'{"id": true}', "expected int"),
        (b'{"id": 1, "di": 2}', 'has no field "di"'),
        (b"{}", "the field id is missing"),
        (b"[" * 100_000, "not JSON"),
    ],
    ids=range(5),
)
def test_avro_names_what_does_not_fit(text, message):
    with pytest.raises(ValueError, match=message):
        avro(record("A", id=["null", "int"])).encode_json(text)


@pytest.mark.parametrize("wrap", [lambda type: type, lambda type: ["null", type]], ids=["plain", "union"])
@pytest.mark.parametrize(
    ("type", "value"),
    [
        ("long", 19.99),
        ("long", True),
        ("int", 2**31),
        ("float", 1e300),
        ("double", True),
        ("boolean", "false"),
        ({"type": "array", "items": "int"}, [1, 2.5]),
        ({"type": "array", "items": "string"}, "text"),
        ({"type": "map", "values": "long"}, {"a": 0.5}),
        (record("Inner", id="long"), {"id": 1, "di": 2}),
    ],
    ids=str,
)
def test_avro_refuses_a_python_value_that_would_be_read_as_another(type, value, wrap):
    with pytest.raises(ValueError, match="does not fit"):
        avro(record("A", field=wrap(type))).encode({"field": value})


def test_avro_takes_the_python_values_that_fit():
    codec = avro(record("A", one=["null", record("B", b="int"), record("C", c="float")], many=["long", "double"]))
    for one, many in ((None, 2**62), ({"b": -(2**31)}, 0.5), ({"c": float("inf")}, 1e300)):
        assert codec.decode(codec.encode({"one": one, "many": many})) == {"one": one, "many": many}
    assert codec.decode(codec.encode({"one": ("C", {"c": 1}), "many": 1}))["one"] == {"c": 1.0}


@pytest.mark.parametrize(
    ("type", "data"),
    [
        (record("Node", next=["null", "Node"]), b"\2" * 1_000_000),
        ({"type": "array", "items": record("Empty")}, b"\xfe" * 8 + b"\1"),
        ({"type": "array", "items": "int"}, b"\xfe" * 8 + b"\1"),
        ("string", b"\xfe" * 8 + b"\1"),
        ("int", b"\2\2"),
    ],
    ids=range(5),
)
def test_avro_refuses_bytes_that_are_endless_or_left_over(type, data):
    with pytest.raises(ValueError, match="Avro schema"):
        avro(type).decode_json(data)


def test_json_schema_follows_references_and_opens_no_url():
    codec = codec_of(SchemaText("JSON", '{"items": {"$ref": "id.json"}}'), {"id.json": '{"type": "integer"}'})
    with pytest.raises(ValueError, match=r"\$\[1\]: 'a' is not of type 'integer'"):
        codec.encode([1, "a"])
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        text = json.dumps({"$ref": f"http://127.0.0.1:{listener.getsockname()[1]}/id.json"})
        with pytest.raises(ValueError, match="cannot be applied"):
            codec_of(SchemaText("JSON", text), {}).encode(1)
        with pytest.raises(BlockingIOError):
            listener.accept()


@pytest.mark.parametrize(("path", "data"), [((0,), b"\0"), ((1,), b"\2\2"), ((0, 64), b"\4\0\x80\1")])
def test_the_path_to_a_message_is_zigzag_varints(path, data):
    assert write_path(path) == data
    assert split_path(data + b"rest") == (path, b"rest")


@pytest.mark.parametrize(("status", "lookups"), [(404, 20), (0, 1)])
def test_binary_keys_and_a_stopped_registry_cause_few_lookups(status, lookups):
    asked = []

    class Registry:
        def schema(self, id):
            asked.append(id)
            raise SchemaRegistryError("failed", status)

    decoder = JsonDecoder(Registry(), "key")
    for number in range(1, 100):
        with pytest.raises(ValueError):
            decoder.decode(id_prefix(number), ())
    assert len(asked) == lookups
