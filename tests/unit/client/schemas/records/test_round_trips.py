"""What a codec has read, as JSON or as a Python value, it writes as the same value in the same branch."""

import base64
import copy
import json
import re
from decimal import Decimal

import pytest
from google.protobuf.json_format import MessageToDict, MessageToJson

from client.schemas.format import parse
from client.schemas.records.codec_factory import codec_of
from client.schemas.records.wire import split_path, write_path
from client.schemas.registry import SchemaText
from tests.unit.client.schemas.records.generated import avro_case, json_case, protobuf_case

pytestmark = [pytest.mark.long, pytest.mark.parametrize("odd", [False, True], ids=["usual", "odd"])]


def through_json(codec, data):
    return codec.encode_json(codec.decode_json(data).encode())


def through_python(codec, data):
    return codec.encode(copy.deepcopy(codec.decode(data)))


@pytest.mark.parametrize("again", [through_json, through_python])
def test_avro(odd, again):
    for seed in range(700):
        text, values = avro_case(seed, odd=odd)
        codec = codec_of(SchemaText("AVRO", text), {})
        for data in values:
            assert again(codec, data) == data, (seed, codec.decode_json(data))


def test_avro_keeps_the_branch_for_a_reader_whose_unions_have_another_order(odd):
    def reverse(node):
        return node | {key: node[key][::-1] for key in ("type", "items", "values") if isinstance(node.get(key), list)}

    for seed in range(300):
        text, values = avro_case(seed, odd=odd)
        other = json.dumps(json.loads(text, object_hook=reverse))
        writer, reader = (codec_of(SchemaText("AVRO", each), {}) for each in (text, other))
        for data in values:
            assert writer.encode(reader.decode(reader.encode(writer.decode(data, reader)), writer)) == data, seed


def test_protobuf(odd):
    for seed in range(100):
        file, messages = protobuf_case(seed, odd=odd)
        stored = parse("PROTOBUF", base64.b64encode(file.SerializeToString()).decode())
        # Comments mean nothing to other readers.
        schema = SchemaText("PROTOBUF", re.sub("//.*", "", stored.normalized() if seed % 2 else stored.text))
        codec = codec_of(schema, {})
        for path, message in messages:
            data, name = write_path(path) + message.SerializeToString(), message.DESCRIPTOR.full_name
            assert codec.decode(data).DESCRIPTOR.full_name == name, seed
            named, text = codec_of(schema, {}, name), codec.decode_json(data)
            written = [through_json(named, data), through_python(codec, data)]
            try:
                written.append(codec.encode_json(text.encode()))
            except ValueError as error:
                assert re.search(r"f_\d", str(error)), seed  # noqa: PT017
            if not odd:
                pool = message.DESCRIPTOR.file.pool
                standard = MessageToDict(message, True, True, descriptor_pool=pool)
                assert text.replace(f'"@type":"{name}"', "").replace("{,", "{") == json.dumps(
                    standard, ensure_ascii=False, separators=(",", ":")
                )
                written.append(named.encode_json(MessageToJson(message, descriptor_pool=pool).encode()))
            for found, payload in map(split_path, written):
                assert (found, payload) == (path, message.SerializeToString()), (seed, text)


@pytest.mark.parametrize("again", [through_json, through_python])
def test_json_schema(odd, again):
    for seed in range(200):
        text, valid, invalid = json_case(seed, odd=odd)
        codec = codec_of(SchemaText("JSON", text), {})
        assert json.loads(again(codec, valid.encode()), parse_float=Decimal) == json.loads(valid, parse_float=Decimal)
        with pytest.raises(ValueError, match=r"^\$\.a"):
            again(codec, invalid.encode())
