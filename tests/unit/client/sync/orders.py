"""The topic that blocking consumers read."""

from client import TopicPartition, sync
from tests.unit.client.consumer.rig import settings

ORDERS = TopicPartition("orders", 0)


def produce(fake, *values):
    with sync.Producer(bootstrap_servers=fake.bootstrap_servers) as producer:
        for value in values:
            producer.send("orders", value)


def committed_offset(fake):
    with sync.Consumer(settings(fake)) as consumer:
        return consumer.committed([ORDERS])[ORDERS].offset
