"""A worker of a second group, which inserts the orders in bulk for reports."""

from shop import Order, insert

from blumfeld import Avro, ConsumerRecord, load_settings
from blumfeld.sync import Consumer


def store(records: list[ConsumerRecord[bytes, Order]]) -> None:
    insert("sales", [record.value for record in records if record.value is not None])


settings = load_settings()
with Consumer(settings.consumer, group_id="totals", value_deserializer=Avro(settings.registry, Order)) as consumer:
    consumer.subscribe("orders")
    consumer.run_batches(store, dead_letter_topic="orders.dead")
