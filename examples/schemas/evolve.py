"""Writes Avro records with two versions of a schema, and reads both with the newer version."""

import os

from blumfeld import Avro
from blumfeld.sync import Consumer, Producer

servers = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094")
settings = {"bootstrap.servers": servers}
registry = os.environ.get("SCHEMA_REGISTRY_URL", "http://127.0.0.1:18081")

name = {"name": "name", "type": "string"}
# Without the default, the registry would refuse the new version, which could not read the old records.
country = {"name": "country", "type": "string", "default": "unknown"}
old = Avro(registry, {"type": "record", "name": "Customer", "fields": [name]})
new = Avro(registry, {"type": "record", "name": "Customer", "fields": [name, country]})

for serializer, customer in ((old, {"name": "Ada"}), (new, {"name": "Alan", "country": "UK"})):
    with Producer(settings, value_serializer=serializer) as producer:
        producer.send("customers", customer, partition=0).result()

with Consumer(settings, group_id="mailing", value_deserializer=new) as consumer:
    consumer.subscribe("customers")
    print(next(consumer).value)
    print(next(consumer).value)
    consumer.commit()
