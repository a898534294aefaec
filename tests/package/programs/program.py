"""A small user program that has its own `client` module and uses the installed package."""

import client
from blumfeld import Consumer, ConsumerRecord, Delivery, Producer, TopicPartition, sync
from blumfeld.testing import local_cluster


async def copy_one(bootstrap_servers: str) -> ConsumerRecord:
    async with Producer(bootstrap_servers=bootstrap_servers) as producer:
        delivery: Delivery = await producer.send("orders", client.OWNER.encode())
        written = await delivery
    async with Consumer(bootstrap_servers=bootstrap_servers, auto_offset_reset="earliest") as consumer:
        consumer.assign([TopicPartition("orders", written.partition)])
        return await anext(aiter(consumer))


def copy_with_a_dead_node() -> int:
    """Write a record while one of three nodes is down, and return its offset."""
    with local_cluster() as cluster:
        cluster.kill(1)
        with sync.Producer({"bootstrap.servers": cluster.bootstrap_servers}) as producer:
            offset = producer.send("orders", b"one").result(30).offset
        cluster.start(1)
        return offset
