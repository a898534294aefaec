"""confluent-kafka with its serializers: python_schemas.py BOOTSTRAP REGISTRY. test_schema_clients.py has its jobs."""

import base64
import json
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.json_format import MessageToDict
from google.protobuf.message_factory import GetMessageClass


def message_class(job):
    file = DescriptorPool().AddSerializedFile(base64.b64decode(job["descriptor"]))
    return GetMessageClass(file.message_types_by_name["Order"])


def encode(registry, job, context):
    if job["format"] == "PROTOBUF":
        order = message_class(job)
        return ProtobufSerializer(order, registry)(order(**job["value"]), context)
    if job["format"] == "AVRO":
        return AvroSerializer(registry, job["schema"])(job["value"], context)
    return JSONSerializer(job["schema"], registry)(job["value"], context)


def decode(registry, job, context, data):
    if job["format"] == "PROTOBUF":
        return MessageToDict(ProtobufDeserializer(message_class(job), None, registry)(data, context))
    if job["format"] == "AVRO":
        return AvroDeserializer(registry)(data, context)
    return JSONDeserializer(None, schema_registry_client=registry)(data, context)


def main(bootstrap, url):
    # The reader has a client of its own, so that it gets the schemas from the registry and not from the writer's cache.
    writing, reading = (SchemaRegistryClient({"url": url, "timeout": 60}) for _ in range(2))
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    for job in map(json.loads, sys.stdin):
        context, values = SerializationContext(job["topic"], MessageField.VALUE), []
        if "count" in job:
            consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "python", "enable.auto.commit": False})
            consumer.assign([TopicPartition(job["topic"], 0, OFFSET_BEGINNING)])
            values = [decode(reading, job, context, each.value()) for each in consumer.consume(job["count"])]
            consumer.close()
        else:
            producer.produce(job["topic"], encode(writing, job, context))
            producer.flush()
        print(json.dumps(values), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
