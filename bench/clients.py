"""Compares Python clients on one cluster: Blumfeld's, on asyncio and blocking, confluent-kafka, aiokafka, kafka-python.

    python bench/clients.py                                 start a node of this checkout, measure, stop it
    python bench/clients.py --bootstrap 127.0.0.1:9092      measure on a running cluster

The clients take turns, each in its own process. A record has a UUID as its key, two headers, and JSON as its value.
Producers use acks=all, idempotence, one batch size and a linger of 5 ms. With --defaults, each keeps its own settings.
Consumers read the key, value and headers of records that librdkafka has written, without a group: many in each call
(consume), or one (iterate).
Each figure is the median of the runs, in records per second of the client's processor time, with all its threads.
"""

import argparse
import asyncio
import json
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain, cycle, islice
from statistics import median
from typing import Any

import confluent_kafka
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from local import local_cluster

PORT = 22410
PARTITIONS = 3
LINGER_MS = 5
POLL_RECORDS = 500
REFERENCE = "confluent-kafka"


@dataclass
class Run:
    bootstrap: str
    topic: str
    count: int
    size: int
    batch_size: int
    keeps_defaults: bool

    def tuned(self, **settings: Any) -> dict[str, Any]:
        """Return the settings that make the producers alike."""
        return {} if self.keeps_defaults else {"enable_idempotence": True, "linger_ms": LINGER_MS, **settings}

    def records(self) -> Iterator[tuple[bytes, bytes, Any]]:
        """Return the key, the value and the headers of each record."""
        keys = [str(uuid.uuid4()) for _ in range(10_000)]
        samples = [
            (
                key.encode(),
                json.dumps({"id": key, "note": "x" * (self.size - len(json.dumps({"id": key, "note": ""})))}).encode(),
                [("content-type", b"application/json"), ("trace-id", uuid.uuid4().hex.encode())],
            )
            for key in keys
        ]
        return islice(cycle(samples), self.count)

    def read(self, records: Iterable[Any]) -> None:
        assert sum(1 for each in islice(records, self.count) if each.key and each.value and each.headers) == self.count


@contextmanager
def timed() -> Iterator[None]:
    started_s = time.process_time()
    yield
    print(time.process_time() - started_s)


async def produce_blumfeld(run: Run) -> None:
    from client import Producer

    topic, records = run.topic, run.records()
    async with Producer(bootstrap_servers=run.bootstrap, **run.tuned(batch_size=run.batch_size)) as producer:
        await producer.partitions_for(topic)
        with timed():
            for key, value, headers in records:
                await producer.send(topic, value, key=key, headers=headers)
            await producer.flush()
    assert producer.counters.acknowledged == run.count, producer.counters


def produce_blocking(run: Run) -> None:
    from client.sync import Producer

    with Producer(bootstrap_servers=run.bootstrap, **run.tuned(batch_size=run.batch_size)) as producer:
        send_all(run, producer)
    assert producer.counters.acknowledged == run.count, producer.counters


def send_all(run: Run, producer: Any) -> None:
    topic, records = run.topic, run.records()
    producer.partitions_for(topic)
    with timed():
        for key, value, headers in records:
            producer.send(topic, value, key=key, headers=headers)
        producer.flush()


def produce_confluent(run: Run) -> None:
    topic, records = run.topic, run.records()
    settings = {name.replace("_", "."): value for name, value in run.tuned(batch_size=run.batch_size).items()}
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": run.bootstrap, "queue.buffering.max.messages": run.count, **settings}
    )
    producer.list_topics(topic)
    with timed():
        for key, value, headers in records:
            producer.produce(topic, value, key=key, headers=headers)
        assert not producer.flush(60)


async def produce_aiokafka(run: Run) -> None:
    import aiokafka

    topic, records = run.topic, run.records()
    async with aiokafka.AIOKafkaProducer(
        bootstrap_servers=run.bootstrap, **run.tuned(max_batch_size=run.batch_size)
    ) as producer:
        await producer.partitions_for(topic)
        with timed():
            for key, value, headers in records:
                await producer.send(topic, value, key=key, headers=headers)
            await producer.flush()


def produce_kafka_python(run: Run) -> None:
    import kafka

    producer = kafka.KafkaProducer(bootstrap_servers=run.bootstrap, **run.tuned(batch_size=run.batch_size))
    send_all(run, producer)
    producer.close()


async def consume_blumfeld(run: Run, *, iterates: bool = False) -> None:
    from client import Consumer, TopicPartition

    async with Consumer(bootstrap_servers=run.bootstrap, auto_offset_reset="earliest") as consumer:
        consumer.assign([TopicPartition(run.topic, number) for number in range(PARTITIONS)])
        await read_async(run, consumer, iterates)


async def consume_aiokafka(run: Run, *, iterates: bool = False) -> None:
    import aiokafka

    async with aiokafka.AIOKafkaConsumer(bootstrap_servers=run.bootstrap, auto_offset_reset="earliest") as consumer:
        consumer.assign([aiokafka.TopicPartition(run.topic, number) for number in range(PARTITIONS)])
        await read_async(run, consumer, iterates)


async def read_async(run: Run, consumer: Any, iterates: bool) -> None:
    left = run.count
    with timed():
        if iterates:
            async for each in consumer:
                if each.key and each.value and each.headers and not (left := left - 1):
                    break
        while left:
            for records in (await consumer.getmany(timeout_ms=1000, max_records=POLL_RECORDS)).values():
                left -= sum(1 for each in records if each.key and each.value and each.headers)


def consume_blocking(run: Run, *, iterates: bool = False) -> None:
    from client import TopicPartition
    from client.sync import Consumer

    with Consumer(bootstrap_servers=run.bootstrap, auto_offset_reset="earliest") as consumer, timed():
        consumer.assign([TopicPartition(run.topic, number) for number in range(PARTITIONS)])
        run.read(consumer if iterates else chain.from_iterable(iter(lambda: consumer.poll(1000), None)))


def consume_kafka_python(run: Run, *, iterates: bool = False) -> None:
    import kafka

    consumer = kafka.KafkaConsumer(bootstrap_servers=run.bootstrap, auto_offset_reset="earliest")
    with timed():
        consumer.assign([kafka.TopicPartition(run.topic, number) for number in range(PARTITIONS)])
        polls = iter(lambda: consumer.poll(timeout_ms=1000, max_records=POLL_RECORDS).values(), None)
        run.read(consumer if iterates else chain.from_iterable(chain.from_iterable(polls)))
    consumer.close()


def consume_confluent(run: Run, *, iterates: bool = False) -> None:
    # Its default of a second would make it pause whenever its queue has been full.
    settings = {"bootstrap.servers": run.bootstrap, "fetch.queue.backoff.ms": 10}
    consumer = confluent_kafka.Consumer({**settings, "group.id": "unused", "enable.auto.commit": False})
    with timed():
        consumer.assign([confluent_kafka.TopicPartition(run.topic, number, 0) for number in range(PARTITIONS)])
        polls = (consumer.consume(min(POLL_RECORDS, left)) for left in range(run.count, 0, -POLL_RECORDS))
        records = islice(iter(consumer.poll, None) if iterates else chain.from_iterable(polls), run.count)
        assert sum(1 for each in records if each.key() and each.value() and each.headers()) == run.count
    consumer.close()


CLIENTS: dict[str, tuple[Callable[..., Any], Callable[..., Any]]] = {
    "blumfeld": (produce_blumfeld, consume_blumfeld),
    "blumfeld.sync": (produce_blocking, consume_blocking),
    REFERENCE: (produce_confluent, consume_confluent),
    "aiokafka": (produce_aiokafka, consume_aiokafka),
    "kafka-python": (produce_kafka_python, consume_kafka_python),
}
ACTIONS = ("produce", "consume", "iterate")


def work(action: str, client: str, run: Run) -> None:
    produce, consume = CLIENTS[client]
    if coroutine := produce(run) if action == "produce" else consume(run, iterates=action == "iterate"):
        asyncio.run(coroutine)


@contextmanager
def fresh_topic(bootstrap: str) -> Iterator[str]:
    name = f"bench-{uuid.uuid4().hex[:8]}"
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(name, num_partitions=PARTITIONS, replication_factor=1)])[name].result(20)
    try:
        yield name
    finally:
        admin.delete_topics([name])[name].result(20)


def measure(bootstrap: str, topic: str, action: str, client: str) -> float:
    """Run a client in its own process, and return its processor seconds."""
    command = [sys.executable, *sys.argv, "--bootstrap", bootstrap, "--work", action, client, topic]
    return float(subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=600).stdout)


def compare(bootstrap: str, given: argparse.Namespace) -> None:
    settings = "default settings" if given.defaults else f"batches of {given.batch_size}"
    print(f"{given.count:,} records of {given.size} bytes, {settings}, medians of {given.runs}")
    for action in given.actions:
        seconds: dict[str, list[float]] = {client: [] for client in (*given.clients, REFERENCE)}
        with fresh_topic(bootstrap) as topic:
            if action != "produce":
                measure(bootstrap, topic, "produce", REFERENCE)
            for _ in range(given.runs):
                for client, results in seconds.items():
                    results.append(measure(bootstrap, topic, action, client))
        for client, results in seconds.items():
            ratio = median(seconds[REFERENCE]) / median(results)
            print(f"  {action} {client:<16} {given.count / median(results):>12,.0f} {ratio:>6.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bootstrap")
    parser.add_argument("--work", nargs=3, help=argparse.SUPPRESS)
    parser.add_argument("--clients", nargs="+", choices=CLIENTS, default=CLIENTS)
    parser.add_argument("--actions", nargs="+", choices=ACTIONS, default=ACTIONS)
    parser.add_argument("--count", type=int, default=200_000)
    parser.add_argument("--size", type=int, default=200)
    parser.add_argument("--batch-size", type=int, default=128 * 1024)
    parser.add_argument("--defaults", action="store_true")
    parser.add_argument("--runs", type=int, default=3)
    given = parser.parse_args()
    if given.work:
        action, client, topic = given.work
        work(action, client, Run(given.bootstrap, topic, given.count, given.size, given.batch_size, given.defaults))
    elif given.bootstrap:
        compare(given.bootstrap, given)
    else:
        with local_cluster(PORT, "-n", "1") as cluster:
            compare(cluster.bootstrap, given)


if __name__ == "__main__":
    main()
