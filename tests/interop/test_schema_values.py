"""Apache Avro's Java library and confluent-kafka read generated values as we wrote them, and the reverse."""

import base64
import json

import pytest
from confluent_kafka import serialization
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer

from blumfeld import Avro, JsonSchema, Protobuf, SchemaRegistry, SerializationContext
from blumfeld.testing import local_cluster
from client.schemas.records.as_json import JsonDecoder, json_encoder
from client.schemas.records.codec_factory import codec_of
from client.schemas.registry import SchemaText
from tests.interop.jvm import KAFKA, shared_jvm
from tests.interop.programs import missing_folder, missing_program
from tests.interop.runs import need
from tests.unit.client.schemas.records.generated import avro_case, avro_case_of_maps, json_case, protobuf_case

pytestmark = pytest.mark.release


def test_java_reads_the_avro_that_we_write_as_the_same_value_and_the_reverse():
    need(missing_program("java") or missing_folder(KAFKA / "classes" / "AvroValues.class"))
    cases, jobs = [], []
    for seed in range(400):
        text, values = avro_case(seed, odd=False) if seed < 300 else avro_case_of_maps(seed)
        codec = codec_of(SchemaText("AVRO", text), {})
        for data in values:
            cases.append((seed, text, codec, shown := codec.decode_json(data)))
            jobs.append({"schema": text, "data": base64.b64encode(codec.encode_json(shown.encode())).decode()})
    result = shared_jvm().run("AvroValues", stdin=json.dumps(jobs).encode(), variables={})
    assert result.code == 0, result.errors.decode()
    for (seed, text, codec, shown), java in zip(cases, map(json.loads, result.output.splitlines()), strict=True):
        # Java reorders the keys of maps, so its bytes are compared with its own account of the value.
        data = base64.b64decode(java["data"])
        assert codec.encode_json(java["value"].encode()) == data, (seed, java["value"])
        assert json.loads(codec.decode_json(data)) == json.loads(shown), seed
        standard = base64.b64decode(java["json"])
        assert codec_of(SchemaText("AVRO", text), {}, uses_avro_encoding=True).encode_json(standard) == data, seed
        # For people, a decimal is written with its digits.
        assert '"decimal"' in text or codec.encode_json(standard) == data, (seed, standard)


@pytest.fixture(scope="module")
def registries():
    with local_cluster(nodes=1) as cluster:
        yield SchemaRegistry(cluster.schema_registry_url), SchemaRegistryClient({"url": cluster.schema_registry_url})


def exchange(registry, topic, value, ours, serialize, deserialize, message=None):
    """Confluent's reader is the judge of what its writer wrote, as that writer chooses branches by its own rules."""
    context, their_context = (
        SerializationContext(topic, "value", ()),
        serialization.SerializationContext(topic, "value"),
    )
    assert deserialize(ours.serialize(value, context), their_context) == value, topic
    data = serialize(value, their_context)
    theirs = deserialize(data, their_context)
    assert ours.deserialize(data, context) == theirs, topic
    shown = JsonDecoder(registry, "value").decode(data, ())
    again = json_encoder(registry, shown.schema_id, message)(shown.text.encode())
    assert again == data, (topic, shown)


def test_avro_with_confluent_kafka(registries):
    registry, client = registries
    for seed, (text, values) in enumerate([*(avro_case(seed, odd=False) for seed in range(60)), ('"bytes"', [b"\2a"])]):
        # fastavro's writer takes any text in a union with a date for a date.
        text = text.replace('"date"', '"unknown"')
        codec, ours = codec_of(SchemaText("AVRO", text), {}), Avro(registry, text)
        for data in values:
            exchange(
                registry,
                f"avro-{seed}",
                codec.decode(data),
                ours,
                AvroSerializer(client, text),
                AvroDeserializer(client),
            )


def test_protobuf_with_confluent_kafka(registries):
    registry, client = registries
    for seed in range(20):
        for _, message in protobuf_case(seed, odd=True)[1]:
            kind, name = type(message), message.DESCRIPTOR.full_name
            theirs = ProtobufSerializer(kind, client), ProtobufDeserializer(kind)
            exchange(registry, f"protobuf-{seed}", message, Protobuf(registry, kind), *theirs, name)


def test_json_schema_with_confluent_kafka(registries):
    registry, client = registries
    for seed in range(20):
        text, valid, _ = json_case(seed, odd=False)
        theirs = JSONSerializer(text, client), JSONDeserializer(None, None, client)
        exchange(registry, f"json-{seed}", json.loads(valid), JsonSchema(registry, text), *theirs)
