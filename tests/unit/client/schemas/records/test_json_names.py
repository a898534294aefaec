"""The names in JSON, of Avro's branches and of Protobuf's fields, have their standard meaning."""

import json

import pytest

from client.schemas.records.codec_factory import codec_of
from client.schemas.registry import SchemaText
from tests.unit.client.schemas.records.generated import avro_case_of_maps


@pytest.mark.long
def test_avros_own_json_has_its_standard_meaning_also_where_a_key_looks_like_a_branch():
    for seed in range(200):
        text, values = avro_case_of_maps(seed)
        plain, standard = (codec_of(SchemaText("AVRO", text), {}, uses_avro_encoding=each) for each in (False, True))
        for data in values:
            own = standard.decode_json(data).encode()
            assert standard.encode_json(own) == plain.encode_json(own) == data, (seed, own)
            assert plain.encode_json(plain.decode_json(data).encode()) == data, seed


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        ("schema", {"order_id": 1, "items": [{"unit_price": 2}], "last_item": {"unit_price": 3}}),
        ("json", {"orderId": 1, "items": [{"price": 2}], "lastItem": {"price": 3}}),
        (
            "both",
            {"orderId": 1, "order_id": 1, "items": [{"price": 2, "unit_price": 2}]}
            | {"lastItem": {"price": 3}, "last_item": {"unit_price": 3}},
        ),
    ],
)
def test_protobuf_fields_have_the_chosen_names_and_are_read_back(names, expected):
    text = """syntax = "proto3"; message Order { int32 order_id = 1; repeated Item items = 2; Item last_item = 3; }
        message Item { int32 unit_price = 1 [json_name = "price"]; }"""
    codec = codec_of(SchemaText("PROTOBUF", text), {}, protobuf_names=names)
    data = codec.encode_json(b'{"orderId": 1, "items": [{"price": 2}], "last_item": {"unit_price": 3}}')
    assert json.loads(codec.decode_json(data)) == expected
    assert codec.encode_json(codec.decode_json(data).encode()) == data
    with pytest.raises(ValueError, match="only one of orderId and order_id"):
        codec.encode_json(b'{"orderId": 1, "order_id": 2}')
