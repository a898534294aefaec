"""Runs a generated program with confluent-kafka and HTTP. The arguments are its parts."""

import asyncio
import os
import sys
from contextlib import closing
from http.client import HTTPConnection, HTTPException

from confluent_kafka import Consumer, Producer, TopicPartition

from tests.unit.testkit.verdict.programs import Parts, Program


class Clients:
    #: Only the programs without state run as processes.
    state = None

    def __init__(self):
        servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
        settings = {"group.id": "g", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        self.consumer = Consumer(servers | settings | {"fetch.wait.max.ms": 50})
        self.consumer.subscribe(["orders"])
        self.producer = Producer(servers)

    async def poll(self):
        batch = await asyncio.to_thread(self.consumer.consume, 100, 0.05)
        return [(each.partition(), each.offset(), each.value()) for each in batch if not each.error()]

    async def commit(self, offsets):
        self.consumer.commit(offsets=[TopicPartition("orders", *each) for each in offsets.items()], asynchronous=False)

    async def send(self, topic, key, value):
        errors = []
        self.producer.produce(topic, value, key, on_delivery=lambda error, _: errors.append(error))
        await asyncio.to_thread(self.producer.flush)
        if any(errors):
            raise OSError(*errors)

    async def call(self, method, path, body=""):
        try:
            return await asyncio.to_thread(request, method, path, body)
        except HTTPException as error:
            raise OSError(error) from error


def request(method, path, body):
    with closing(HTTPConnection(os.environ["API"])) as connection:
        connection.request(method, path, body)
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(response.status)
        return response.read().decode()


if __name__ == "__main__":
    asyncio.run(Program(Parts(*sys.argv[1:]), Clients()).run())
