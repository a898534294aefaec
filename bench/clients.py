"""Compares Python clients on one cluster: Blumfeld's, on asyncio and blocking, confluent-kafka, aiokafka, kafka-python.

    python bench/clients.py                                 start a node of this checkout, measure, stop it
    python bench/clients.py --bootstrap 127.0.0.1:9092      measure on a running cluster

The clients take turns, each in its own process. A record has a UUID as its key, two headers, and JSON as its value.
Each client keeps its default settings. With --tuned, producers use acks=all, idempotence, one batch size and a linger
of 5 ms. They send without looking at the results (produce), with a callback for each record (callback), flush and read
each result after 1,000 records (results), or send records without a key (keyless).
Consumers read the key, value and headers of records that librdkafka has written, without a group: many in each call
(consume), or one (iterate).
Each figure is the median of the runs, in records per second of the client's CPU time, with all its threads.
The ratios to confluent-kafka follow, with their range.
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
from local import given_or_one_node
from turns import in_turn

PORT = 22410
LINGER_MS = 5
POLL_RECORDS = 500
RESULT_RECORDS = 1000
REFERENCE = "confluent-kafka"


@dataclass
class Run:
    bootstrap: str
    topic: str
    count: int
    size: int
    batch_size: int
    keeps_defaults: bool
    partitions: int
    action: str
    acknowledged: int = 0

    def tuned(self, **settings: Any) -> dict[str, Any]:
        """Return the settings that make the producers alike."""
        return {} if self.keeps_defaults else {"enable_idempotence": True, "linger_ms": LINGER_MS, **settings}

    def records(self) -> Iterator[tuple[bytes | None, bytes, Any]]:
        """Return the key, the value and the headers of each record."""
        keys = [str(uuid.uuid4()) for _ in range(10_000)]
        samples = [
            (
                None if self.action == "keyless" else key.encode(),
                json.dumps({"id": key, "note": "x" * (self.size - len(json.dumps({"id": key, "note": ""})))}).encode(),
                [("content-type", b"application/json"), ("trace-id", uuid.uuid4().hex.encode())],
            )
            for key in keys
        ]
        return islice(cycle(samples), self.count)

    def chunks(self, records: Iterator[Any]) -> Iterator[Iterator[Any]]:
        return (islice(records, RESULT_RECORDS) for _ in range(0, self.count, RESULT_RECORDS))

    def on_delivery(self, metadata: Any, error: Any) -> None:
        self.acknowledged += error is None and metadata.offset >= 0

    def on_confluent_delivery(self, error: Any, message: Any) -> None:
        self.acknowledged += error is None and message.offset() >= 0

    def read(self, records: Iterable[Any]) -> None:
        assert sum(1 for each in islice(records, self.count) if each.key and each.value and each.headers) == self.count


@contextmanager
def timed() -> Iterator[None]:
    started_s = time.process_time()
    yield
    print(time.process_time() - started_s)


async def produce_blumfeld(run: Run) -> None:
    from client import Producer

    topic, records, on_delivery = run.topic, run.records(), run.on_delivery if run.action == "callback" else None
    async with Producer(bootstrap_servers=run.bootstrap, **run.tuned(batch_size=run.batch_size)) as producer:
        await producer.partitions_for(topic)
        with timed():
            for chunk in run.chunks(records) if run.action == "results" else ():
                deliveries = [
                    await producer.send(topic, value, key=key, headers=headers) for key, value, headers in chunk
                ]
                await producer.flush()
                for each in deliveries:
                    run.acknowledged += (await each).offset >= 0
            for key, value, headers in records:
                await producer.send(topic, value, key=key, headers=headers, on_delivery=on_delivery)
            await producer.flush()
    assert producer.counters.acknowledged == run.count, producer.counters


def produce_blocking(run: Run) -> None:
    from client.sync import Producer

    topic, records, on_delivery = run.topic, run.records(), run.on_delivery if run.action == "callback" else None
    with Producer(bootstrap_servers=run.bootstrap, **run.tuned(batch_size=run.batch_size)) as producer:
        producer.partitions_for(topic)
        with timed():
            for chunk in run.chunks(records) if run.action == "results" else ():
                futures = [producer.send(topic, value, key=key, headers=headers) for key, value, headers in chunk]
                producer.flush()
                for each in futures:
                    run.acknowledged += each.result().offset >= 0
            for key, value, headers in records:
                producer.send(topic, value, key=key, headers=headers, on_delivery=on_delivery)
            producer.flush()
    assert producer.counters.acknowledged == run.count, producer.counters


def produce_confluent(run: Run) -> None:
    def collect(error: Any, message: Any) -> None:
        results.append((error, message))

    results: list[tuple[Any, Any]] = []
    topic, records, on_delivery = run.topic, run.records(), run.on_confluent_delivery
    settings = {name.replace("_", "."): value for name, value in run.tuned(batch_size=run.batch_size).items()}
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": run.bootstrap, "queue.buffering.max.messages": run.count, **settings}
    )
    producer.list_topics(topic)
    with timed():
        for chunk in run.chunks(records) if run.action == "results" else ():
            for key, value, headers in chunk:
                producer.produce(topic, value, key=key, headers=headers, on_delivery=collect)
            assert not producer.flush(60)
            for error, message in results:
                run.acknowledged += error is None and message.offset() >= 0
            results.clear()
        for key, value, headers in records if run.action == "callback" else ():
            producer.produce(topic, value, key=key, headers=headers, on_delivery=on_delivery)
            producer.poll(0)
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
    topic, records = run.topic, run.records()
    producer.partitions_for(topic)
    with timed():
        for key, value, headers in records:
            producer.send(topic, value, key=key, headers=headers)
        producer.flush()
    producer.close()


async def consume_blumfeld(run: Run, *, iterates: bool = False) -> None:
    from client import Consumer, TopicPartition

    async with Consumer(bootstrap_servers=run.bootstrap, auto_offset_reset="earliest") as consumer:
        consumer.assign([TopicPartition(run.topic, number) for number in range(run.partitions)])
        await read_async(run, consumer, iterates)


async def consume_aiokafka(run: Run, *, iterates: bool = False) -> None:
    import aiokafka

    async with aiokafka.AIOKafkaConsumer(bootstrap_servers=run.bootstrap, auto_offset_reset="earliest") as consumer:
        consumer.assign([aiokafka.TopicPartition(run.topic, number) for number in range(run.partitions)])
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
        consumer.assign([TopicPartition(run.topic, number) for number in range(run.partitions)])
        run.read(consumer if iterates else chain.from_iterable(iter(lambda: consumer.poll(1000), None)))


def consume_kafka_python(run: Run, *, iterates: bool = False) -> None:
    import kafka

    consumer = kafka.KafkaConsumer(bootstrap_servers=run.bootstrap, auto_offset_reset="earliest")
    with timed():
        consumer.assign([kafka.TopicPartition(run.topic, number) for number in range(run.partitions)])
        polls = iter(lambda: consumer.poll(timeout_ms=1000, max_records=POLL_RECORDS).values(), None)
        run.read(consumer if iterates else chain.from_iterable(chain.from_iterable(polls)))
    consumer.close()


def consume_confluent(run: Run, *, iterates: bool = False) -> None:
    # Its default of a second would make it pause whenever its queue has been full.
    settings = {"bootstrap.servers": run.bootstrap, "fetch.queue.backoff.ms": 10}
    consumer = confluent_kafka.Consumer({**settings, "group.id": "unused", "enable.auto.commit": False})
    with timed():
        consumer.assign([confluent_kafka.TopicPartition(run.topic, number, 0) for number in range(run.partitions)])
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
READING = ("consume", "iterate")
#: These are measured only for Blumfeld's clients and the reference.
WITH_RESULTS = ("callback", "results")
ACTIONS = ("produce", *WITH_RESULTS, "keyless", *READING)


def work(client: str, run: Run) -> None:
    (produce, consume), action = CLIENTS[client], run.action
    if coroutine := consume(run, iterates=action == "iterate") if action in READING else produce(run):
        asyncio.run(coroutine)
    assert action not in WITH_RESULTS or run.acknowledged == run.count


@contextmanager
def fresh_topic(bootstrap: str, partitions: int) -> Iterator[str]:
    name = f"bench-{uuid.uuid4().hex[:8]}"
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(name, num_partitions=partitions, replication_factor=1)])[name].result(20)
    try:
        yield name
    finally:
        admin.delete_topics([name])[name].result(20)


def measure(bootstrap: str, topic: str, action: str, client: str) -> float:
    """Run a client in its own process, and return its CPU time in seconds."""
    command = [sys.executable, *sys.argv, "--bootstrap", bootstrap, "--work", action, client, topic]
    return float(subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=600).stdout)


def compare(bootstrap: str, given: argparse.Namespace) -> None:
    settings = "default settings" if given.defaults else f"batches of {given.batch_size}"
    print(f"{given.count:,} records of {given.size} B, {given.partitions} partitions, {settings}, {given.runs} runs")
    for action in given.actions:
        clients = [each for each in given.clients if action not in WITH_RESULTS or each.startswith("blumfeld")]
        seconds: dict[str, list[float]] = {client: [] for client in (*clients, REFERENCE)}
        with fresh_topic(bootstrap, given.partitions) as topic:
            if action in READING:
                measure(bootstrap, topic, "produce", REFERENCE)
            for number in range(given.runs):
                for client, results in in_turn(seconds.items(), number):
                    results.append(measure(bootstrap, topic, action, client))
        for client, results in seconds.items():
            ratios = [reference / own for reference, own in zip(seconds[REFERENCE], results, strict=True)]
            spread = f"{median(ratios):>6.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
            print(f"  {action} {client:<16} {given.count / median(results):>12,.0f} {spread}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bootstrap")
    parser.add_argument("--work", nargs=3, help=argparse.SUPPRESS)
    parser.add_argument("--clients", nargs="+", choices=CLIENTS, default=CLIENTS)
    parser.add_argument("--actions", nargs="+", choices=ACTIONS, default=ACTIONS)
    parser.add_argument("--count", type=int, default=200_000)
    parser.add_argument("--size", type=int, default=200)
    parser.add_argument("--batch-size", type=int, default=128 * 1024)
    parser.add_argument("--partitions", type=int, default=3)
    parser.add_argument("--defaults", action="store_true", default=True)
    parser.add_argument("--tuned", action="store_false", dest="defaults")
    parser.add_argument("--runs", type=int, default=3)
    given = parser.parse_args()
    if given.work:
        action, client, topic = given.work
        settings = given.count, given.size, given.batch_size, given.defaults, given.partitions
        work(client, Run(given.bootstrap, topic, *settings, action))
    else:
        with given_or_one_node(given.bootstrap, PORT) as bootstrap:
            compare(bootstrap, given)


if __name__ == "__main__":
    main()
