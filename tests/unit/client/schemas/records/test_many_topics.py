"""What serializers and decoders keep when topics come and go."""

import gc
import pickle
import tracemalloc
from unittest.mock import Mock

import pytest

from client import Avro, JsonSchema, Protobuf, SerializationContext
from client.schemas.records import codec_factory
from client.schemas.records.as_json import JsonDecoder
from client.schemas.records.codec_factory import SharedCodecs, codec_of
from client.schemas.records.wire import id_prefix
from client.schemas.registry import SchemaRegistry, SchemaText, SchemaVersion

SCHEMAS = {
    1: SchemaText("AVRO", '{"type": "record", "name": "R", "fields": []}'),
    2: SchemaText("JSON", "{}"),
    3: SchemaText("PROTOBUF", "message M {}"),
}
MESSAGE = codec_of(SCHEMAS[3], {}).decode(b"\0")


class Registry(SchemaRegistry):
    def __init__(self, id):
        super().__init__("http://registry.invalid")
        self._id = id

    def find(self, id, subject=""):
        return SchemaVersion(subject, 1, id, SCHEMAS[id])

    def version(self, subject, version=None):
        return self.find(self._id, subject)


@pytest.mark.long
@pytest.mark.parametrize(
    ("make", "value"),
    [
        (lambda: Avro(Registry(1)), {}),
        (lambda: JsonSchema(Registry(2)), {}),
        (lambda: Protobuf(Registry(3)), MESSAGE),
    ],
)
def test_a_serializer_keeps_little_for_each_topic_with_the_same_schema(make, value):
    serializer = pickle.loads(pickle.dumps(make()))

    def bytes_after(numbers):
        for number in numbers:
            context = SerializationContext(f"topic-{number}", "value", ())
            assert serializer.deserialize(serializer.serialize(value, context), context) is not None
        gc.collect()
        return tracemalloc.get_traced_memory()[0]

    bytes_after(range(20))
    tracemalloc.start()
    try:
        assert bytes_after(range(20, 520)) < 500 * 500
    finally:
        tracemalloc.stop()


def test_a_decoder_makes_one_codec_for_all_topics_with_a_schema(monkeypatch):
    make = Mock(wraps=codec_of)
    monkeypatch.setattr("client.schemas.records.as_json.codec_of", make)
    decoder = JsonDecoder(Registry(1), "value")
    found = [decoder.decode(id_prefix(1), (), f"topic-{number}") for number in range(3)]
    assert [each.subject for each in found] == [f"topic-{number}-value" for number in range(3)]
    assert make.call_count == 1


def test_a_codec_is_shared_only_with_the_same_type_text_and_imports():
    codecs, schema = SharedCodecs(lambda *_: object()), SchemaText("AVRO", "{}")
    others = [(schema._replace(schema_type="JSON"), {}), (schema._replace(text="[]"), {}), (schema, {"a": "{}"})]
    first = codecs.of(schema, {})
    assert all(codecs.of(*each) is not first for each in others)
    assert codecs.of(schema, {}) is first
    for number in range(codec_factory._SHARED_MAX):
        codecs.of(schema._replace(text=str(number)), {})
    assert codecs.of(schema, {}) is not first
