"""Protobuf schemas: text, descriptors, refusals and compatibility."""

import base64
import re
from itertools import permutations

import pytest
from google.protobuf import descriptor_pb2, struct_pb2
from hypothesis import given
from hypothesis import strategies as st

from client.schemas.format import InvalidSchema, outline, parse
from client.schemas.protobuf.built_in import TEXTS, WELL_KNOWN

ORDER = """syntax = "proto3";
package shop;

import "confluent/meta.proto";

option java_package = "a\\"b";

message Order {
  reserved 9 to 11;

  optional string note = 2 [(confluent.field_meta) = {
    tags: [
      "PII"
    ]
  }];
  map<string, .shop.Order.Line> lines = 1;

  oneof payment {
    int64 card = 3;
  }

  message Line {}
}
"""


def proto(text, syntax="proto3", **imports):
    return parse("PROTOBUF", f'syntax = "{syntax}"; {text}', imports)


def test_text_and_descriptor_convert_into_each_other():
    assert parse("PROTOBUF", " ".join(ORDER.split()) + " // end").text == ORDER
    assert parse("PROTOBUF", parse("PROTOBUF", ORDER).formatted("serialized")).text == ORDER


@pytest.mark.parametrize("module", [struct_pb2, descriptor_pb2])
def test_a_descriptor_of_protoc_survives_as_text(module):
    schema = parse("PROTOBUF", base64.b64encode(module.DESCRIPTOR.serialized_pb).decode())
    assert parse("PROTOBUF", schema.text).fingerprint() == schema.fingerprint()


@pytest.mark.parametrize("order", list(permutations(["B", "G", "MEntry"])), ids="-".join)
def test_the_indexes_of_nested_messages_survive_as_text(order):
    given = proto(
        "message A { map<int32, B> m = 1; optional group G = 2 { optional B b = 3; } message B {} }", "proto2"
    )
    file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(given.formatted("serialized")))
    file.message_type[0].nested_type.sort(key=lambda each: order.index(each.name))
    stored = parse("PROTOBUF", base64.b64encode(file.SerializeToString()).decode())
    for text in (stored.text, stored.normalized()):
        nested = parse("PROTOBUF", text).file_descriptor().message_types_by_name["A"].nested_types
        assert nested[order.index("B")].name == "B"
        assert outline("PROTOBUF", text) == outline("PROTOBUF", given.text)


def test_normalizing_sorts_fields_and_resolves_names():
    first = proto("package p; message A { A b = 2; int32 a = 1; } enum E { Z = 0; N = -1; }")
    second = proto("package p; message A { int32 a = 0x1; .p.A b = 2; } enum E { Z = 0; N = -1; }")
    assert first.normalized() == second.normalized() == parse("PROTOBUF", first.normalized()).text


@pytest.mark.parametrize("name", [*WELL_KNOWN, *TEXTS])
def test_built_in_files_need_no_reference(name):
    assert proto(f'import "{name}";').file_descriptor().dependencies[0].name == name


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("message A { int32 a = 1 }", "line 1, column 44: expected ';'"),
        ("message A { B b = 1; }", "the type B of field A.b is unknown"),
        ("message A { int32 a = 1; int32 b = 1; }", "both have the number 1"),
        ("message A { reserved 1 to 3; int32 a = 2; }", "reserved number 2"),
        ("message A { option map_entry = true; int32 key = 3; A value = 2; }", "key = 1"),
        ('import "other.proto";', "add a reference"),
        ('import "loop";', "imports itself"),
        ("message A {" * 100, "levels deep"),
    ],
)
def test_a_refusal_names_its_cause(text, cause):
    with pytest.raises(InvalidSchema, match=cause):
        proto(text, loop='import "loop";')


@pytest.mark.parametrize(
    ("old", "new", "errors"),
    [
        ("optional int32 a = 1;", "optional bool b = 1; optional A c = 2;", []),
        ("optional int32 a = 1;", "optional string a = 1;", ["FIELD_SCALAR_KIND_CHANGED"]),
        ("optional int32 a = 1;", "repeated int32 a = 1;", ["FIELD_NUMERIC_LABEL_CHANGED"]),
        ("map<int32, A> a = 1;", "map<int32, bool> a = 1;", ["FIELD_KIND_CHANGED"]),
        ("", "required int32 a = 1;", ["REQUIRED_FIELD_ADDED"]),
        ("message B {}", "", ["MESSAGE_REMOVED"]),
        ("oneof o { A a = 1; A b = 2; }", "", []),
        ("oneof o { A a = 1; A b = 2; }", "oneof o { A a = 1; }", ["ONEOF_FIELD_REMOVED"]),
        ("optional A a = 1; optional A b = 2;", "oneof o { A a = 1; A b = 2; }", ["MULTIPLE_FIELDS_MOVED_TO_ONEOF"]),
    ],
)
def test_compatibility(old, new, errors):
    writer, reader = (proto(f"message A {{ {body} }}", "proto2") for body in (old, new))
    assert [each.error_type for each in reader.incompatibilities(writer)] == errors


def is_refused_or_stable(text):
    try:
        schema = parse("PROTOBUF", text)
    except InvalidSchema:
        return True
    again = parse("PROTOBUF", schema.text)
    assert outline("PROTOBUF", parse("PROTOBUF", schema.normalized()).text) == outline("PROTOBUF", schema.text)
    return (again.text, again.fingerprint(), again.incompatibilities(schema)) == (schema.text, schema.fingerprint(), [])


WORDS = re.findall(r'"(?:\\.|[^"])*"|[\w.]+|\S', ORDER)


@given(st.lists(st.tuples(st.integers(0, len(WORDS) - 1), st.sampled_from(WORDS) | st.text(max_size=2)), max_size=3))
def test_changed_text_is_refused_or_stable(changes):
    assert is_refused_or_stable(" ".join(dict(changes).get(index, word) for index, word in enumerate(WORDS)))


@given(st.lists(st.tuples(st.integers(0, 999), st.integers(0, 255)), max_size=2))
def test_a_changed_descriptor_is_refused_or_stable(changes):
    data = bytearray(base64.b64decode(parse("PROTOBUF", ORDER).formatted("serialized")))
    for index, byte in changes:
        data[index % len(data)] = byte
    assert is_refused_or_stable(base64.b64encode(data).decode())
