"""The codecs with JSON that people type, and with records that are damaged or built to exhaust a reader."""

import json
import pickle
import socket
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from client import Protobuf, SerializationContext
from client.schemas.records.as_json import JsonDecoder
from client.schemas.records.codec_factory import codec_of
from client.schemas.records.samples import sample
from client.schemas.records.wire import id_prefix, split_path, write_path
from client.schemas.registry import SchemaRegistry, SchemaRegistryError, SchemaText, SchemaVersion


def avro(type):
    return codec_of(SchemaText("AVRO", json.dumps(type)), {})


def record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": key, "type": each} for key, each in fields.items()]}


def logical(name, type="long", **properties):
    return {"type": type, "logicalType": name, **properties}


def protobuf(text):
    return codec_of(SchemaText("PROTOBUF", f'import "google/protobuf/duration.proto"; {text}'), {})


EVENT = [record("Placed", id="long"), record("Cancelled", id="long")]
PRICE = logical("decimal", "bytes", precision=4, scale=2)
UPPER_UUID = "123E4567-E89B-12D3-A456-426614174000"


@pytest.mark.parametrize(
    ("type", "given", "shown"),
    [
        (EVENT, {"Cancelled": {"id": 7}}, {"Cancelled": {"id": 7}}),
        (["null", "double", "long"], {"long": 2**53 + 1}, 2**53 + 1),
        (["null", logical("date", "int"), "string"], "hello", "hello"),
        (logical("decimal", "bytes", precision=38, scale=9), 0, "0.000000000"),
        (logical("timestamp-nanos"), "1970-01-01T00:00:01.000000001Z", 10**9 + 1),
        (logical("uuid", "string"), UPPER_UUID, UPPER_UUID),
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


@pytest.mark.parametrize(
    ("type", "text"),
    [
        (PRICE, "1.001"),
        (PRICE, "100"),
        (PRICE, '"1e999999999"'),
        (PRICE, '"NaN"'),
        ("double", "1e400"),
        ("float", "1e39"),
        ("string", r'"\udc80"'),
        (logical("uuid", "string"), '"abc"'),
        (logical("timestamp-millis"), '"2026-03-01T00:00:00.0001"'),
        (logical("timestamp-micros"), '"2026-03-01T00:00:00.0000001"'),
        (logical("local-timestamp-millis"), '"2026-03-01T00:00:00+02:00"'),
    ],
    ids=str,
)
def test_avro_refuses_by_its_field_what_it_cannot_keep(type, text):
    with pytest.raises(ValueError, match=r"^\$\.a: expected"):
        avro(record("A", a=type)).encode_json(b'{"a": %s}' % text.encode())


def test_avro_shows_a_stored_value_that_breaks_its_type():
    codec = avro(record("A", a=PRICE, b=logical("uuid", "string"), c="string"))
    assert codec.decode_json(b"\6\1\xe2\x40\2x\2\xff") == r'{"a":"1234.56","b":"x","c":"\udcff"}'


def test_a_python_value_keeps_its_branch_and_equals_the_plain_one(caplog):
    codec = avro(EVENT)
    value = codec.decode(b"\2\x0e")
    assert (value, value.branch, json.dumps(value)) == ({"id": 7}, "Cancelled", '{"id": 7}')
    for each in (value.copy(), value | {}, pickle.loads(pickle.dumps(value)), {"-type": "Cancelled", "id": 7}):
        assert codec.encode(each) == b"\2\x0e"
    assert not caplog.messages
    assert codec.encode({"id": 7}) == codec.encode({"id": 7}) == b"\0\x0e"
    assert ["fits both Placed and Cancelled" in each for each in caplog.messages] == [True]


def test_avro_resolves_a_readers_schema():
    enum = {"type": "enum", "name": "E", "symbols": ["A", "B"]}
    writer = avro(record("Old", n="int", e=enum, gone=["null", "int"], at=logical("timestamp-millis")))
    wanted = record("New", n=["null", "double"], e=enum | {"symbols": ["A"], "default": "A"}) | {"aliases": ["Old"]}
    wanted["fields"].append({"name": "time", "aliases": ["at"], "type": logical("timestamp-micros")})
    wanted["fields"].append({"name": "price", "type": PRICE, "default": "\1"})
    moment = datetime(2026, 3, 1, tzinfo=UTC)
    data = writer.encode({"n": 1, "e": "B", "at": moment.replace(microsecond=999)})
    assert repr(writer.decode(data, avro(wanted))) == repr(
        {"n": 1.0, "e": "A", "time": moment, "price": Decimal("0.01")}
    )
    with pytest.raises(ValueError, match=r"\$\.n: the reader's string cannot read int"):
        writer.decode(data, avro(record("Old", n="string")))


@pytest.mark.parametrize(
    ("text", "outcome"),
    [
        ('{"n": 9007199254740993.0}', '{"n":"9007199254740993"}'),
        ('{"[x]": 1, "e": 1, "n": null}', '{"e":"ONE","[x]":1}'),
        ('{"@type": "B", "n": "1e3"}', '{"@type":"B","n":"1000"}'),
        ('{"n": 1.00000000000000000001}', "$.n: expected int64"),
        ('{"e": 2}', "$.e: expected one of ONE"),
        ('{"b": "a*b"}', "$.b: expected base64"),
        ('{"d": "0.0000000001s"}', "$.d: expected google.protobuf.Duration"),
        ('{"n": 1, "e": 1}', "only one of n and e"),
        ('{"n": 1, "n": 2}', 'the key "n" is repeated'),
    ],
)
def test_protobuf_keeps_a_value_or_names_its_field(text, outcome):
    codec = protobuf(
        "message A { oneof o { int64 n = 1; E e = 2; bytes b = 3; google.protobuf.Duration d = 4; } extensions 9; }"
        "message B { optional int64 n = 1; } enum E { ONE = 1; } extend A { optional int32 x = 9; }"
    )
    try:
        result = codec.decode_json(codec.encode_json(text.encode()))
    except ValueError as error:
        result = str(error)
    assert outcome in result


def test_protobuf_refuses_a_map_whose_keys_are_the_same_number():
    with pytest.raises(ValueError, match=r"\$\.m\.01: the key 1 is repeated"):
        protobuf("message A { map<int32, string> m = 1; }").encode_json(b'{"m": {"1": "a", "01": "b"}}')


def test_protobuf_without_indexes_is_the_first_message_if_it_fits():
    codec = protobuf("message A { optional string a = 1; }")
    assert codec.decode_json(b"\x0a\4anna") == '{"a":"anna"}'
    with pytest.raises(ValueError):
        codec.decode_json(b"\x12\4anna")


@pytest.mark.parametrize(
    ("schema_type", "text"),
    [
        ("AVRO", json.dumps(record("A", a=EVENT, b=PRICE, c=["A", "null"], d="double"))),
        ("PROTOBUF", 'syntax = "proto3"; message A { int32 a = 1; A b = 2; }'),
        ("JSON", '{"properties": {"a": {"enum": [0.5]}, "b": {"$ref": "#"}, "c": {"type": ["string", "null"]}}}'),
    ],
    ids=range(3),
)
def test_a_sample_can_be_written(schema_type, text):
    schema = SchemaText(schema_type, text)
    codec = codec_of(schema, {})
    assert '"a":' in codec.decode_json(codec.encode_json(sample(schema, {}).encode()))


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
        def find(self, id, subject):
            asked.append(id)
            raise SchemaRegistryError("failed", status)

    decoder = JsonDecoder(Registry(), "key")
    for number in range(1, 100):
        with pytest.raises(ValueError):
            decoder.decode(id_prefix(number), ())
    assert len(asked) == lookups


def test_a_float_is_printed_with_the_digits_that_it_has():
    assert avro("float").decode_json(avro("float").encode_json(b"123.45")) == "123.45"


@pytest.mark.parametrize("value", [{"bytes": "09"}, {"bytes": "19"}, "09", "\n5", "1_0"])
def test_the_bytes_of_a_decimal_are_not_taken_for_its_digits(value):
    codec = avro(["null", logical("decimal", "bytes", precision=9, scale=2)])
    assert codec.encode_json(b'{"bytes": "123.45"}').endswith(b"09")
    with pytest.raises(ValueError, match="decimal"):
        codec.encode_json(json.dumps(value).encode())


def test_the_first_message_of_another_file_is_refused():
    class Registry(SchemaRegistry):
        def find(self, id, subject=""):
            text = {1: "package other; message Placed {}", 2: "message Cancelled {}"}[id]
            return SchemaVersion(subject, 1, id, SchemaText("PROTOBUF", text))

    placed = protobuf("message Placed {}").decode(b"\0")
    reader, context = Protobuf(Registry("http://127.0.0.1"), type(placed)), SerializationContext("t", "value", ())
    assert reader.deserialize(id_prefix(1) + b"\0", context) == placed
    with pytest.raises(ValueError, match="is a Cancelled, not a Placed"):
        reader.deserialize(id_prefix(2) + b"\0", context)
