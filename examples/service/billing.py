"""A worker that bills each order. It waits out an outage, gives up bad orders, and serves its health and metrics."""

import os

from shop import Order, insert

from blumfeld import Avro, BadRecord, ConsumerRecord, load_settings
from blumfeld.sync import Consumer


def bill(record: ConsumerRecord[bytes, Order]) -> None:
    if record.value is None or record.value.cents <= 0:
        raise BadRecord("there is nothing to bill")
    insert("bills", [record.value])


settings = load_settings()
with Consumer(settings.consumer, group_id="billing", value_deserializer=Avro(settings.registry, Order)) as consumer:
    consumer.subscribe("orders")
    listener = os.environ.get("HEALTH", "127.0.0.1:8080")
    consumer.run(bill, dead_letter_topic="orders.dead", stall_ms=10_000, health_listener=listener)
