"""Compares Python clients on one cluster: Blumfeld's, on asyncio and blocking, confluent-kafka, aiokafka, kafka-python.

    python bench/clients.py                                 start a node of this checkout, measure, stop it
    python bench/clients.py --bootstrap 127.0.0.1:9092      measure on a running cluster

The clients run one after another, each in its own process. Records have no key and are spread round-robin over the
partitions, with acks=all, idempotence, batches of 128 KiB and a linger of 5 ms. Consumers read records written by
librdkafka from the beginning, without a group: many in each call (consume), or one (iterate). Connecting is included
in their time, because some clients connect when they are created and others on the first read.
Each figure is the median of the runs.
"""

import argparse
import asyncio
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import chain, islice
from statistics import median

import load
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from local import local_cluster

PORT = 22410
PARTITIONS = 3
BATCH_SIZE = 128 * 1024
LINGER_MS = 5


def produce_blumfeld(bootstrap: str, topic: str, count: int, size: int) -> float:
    from client import Producer

    async def run() -> float:
        settings = {"bootstrap.servers": bootstrap, "batch.size": BATCH_SIZE, "linger.ms": LINGER_MS}
        async with Producer(settings) as producer:
            value = bytes(size)
            await producer.send_and_wait(topic, value, partition=0)
            started = time.perf_counter()
            for number in range(count):
                await producer.send(topic, value, partition=number % PARTITIONS)
            await producer.flush()
            assert producer.counters.failed == 0, producer.counters
            return time.perf_counter() - started

    return asyncio.run(run())


def produce_blocking(bootstrap: str, topic: str, count: int, size: int) -> float:
    from client.sync import Producer

    with Producer(bootstrap_servers=bootstrap, batch_size=BATCH_SIZE, linger_ms=LINGER_MS) as producer:
        value = bytes(size)
        producer.send_and_wait(topic, value, partition=0)
        started = time.perf_counter()
        for number in range(count):
            producer.send(topic, value, partition=number % PARTITIONS)
        producer.flush()
        assert producer.counters.acknowledged == count + 1, producer.counters
        return time.perf_counter() - started


def produce_confluent(bootstrap: str, topic: str, count: int, size: int) -> float:
    import confluent_kafka

    settings = {"enable.idempotence": True, "batch.size": BATCH_SIZE, "linger.ms": LINGER_MS}
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": bootstrap, "queue.buffering.max.messages": count, **settings}
    )
    value = bytes(size)
    producer.produce(topic, value, partition=0)
    producer.flush()
    started = time.perf_counter()
    for number in range(count):
        producer.produce(topic, value, partition=number % PARTITIONS)
    assert not producer.flush(60)
    return time.perf_counter() - started


def produce_aiokafka(bootstrap: str, topic: str, count: int, size: int) -> float:
    import aiokafka

    async def run() -> float:
        producer = aiokafka.AIOKafkaProducer(
            bootstrap_servers=bootstrap,
            acks="all",
            enable_idempotence=True,
            linger_ms=LINGER_MS,
            max_batch_size=BATCH_SIZE,
        )
        async with producer:
            value = bytes(size)
            await producer.send_and_wait(topic, value, partition=0)
            started = time.perf_counter()
            for number in range(count):
                await producer.send(topic, value, partition=number % PARTITIONS)
            await producer.flush()
            return time.perf_counter() - started

    return asyncio.run(run())


def produce_kafka_python(bootstrap: str, topic: str, count: int, size: int) -> float:
    import kafka

    producer = kafka.KafkaProducer(
        bootstrap_servers=bootstrap,
        acks="all",
        enable_idempotence=True,
        linger_ms=LINGER_MS,
        batch_size=BATCH_SIZE,
    )
    value = bytes(size)
    producer.send(topic, value, partition=0).get(30)
    started = time.perf_counter()
    for number in range(count):
        producer.send(topic, value, partition=number % PARTITIONS)
    producer.flush()
    seconds = time.perf_counter() - started
    producer.close()
    return seconds


def consume_blumfeld(bootstrap: str, topic: str, count: int, size: int) -> float:
    from client import Consumer, TopicPartition

    async def run() -> float:
        settings = {"bootstrap.servers": bootstrap, "auto.offset.reset": "earliest", "max.poll.records": 5000}
        started = time.perf_counter()
        async with Consumer(settings) as consumer:
            consumer.assign([TopicPartition(topic, number) for number in range(PARTITIONS)])
            seen = size_bytes = 0
            while seen < count:
                for record in await consumer.poll(1000):
                    seen += 1
                    size_bytes += len(record.value or b"")
            assert size_bytes >= count * size
            return time.perf_counter() - started

    return asyncio.run(run())


def consume_aiokafka(bootstrap: str, topic: str, count: int, size: int) -> float:
    import aiokafka

    async def run() -> float:
        started = time.perf_counter()
        consumer = aiokafka.AIOKafkaConsumer(
            bootstrap_servers=bootstrap, auto_offset_reset="earliest", enable_auto_commit=False
        )
        async with consumer:
            consumer.assign([aiokafka.TopicPartition(topic, number) for number in range(PARTITIONS)])
            seen = size_bytes = 0
            while seen < count:
                found = await consumer.getmany(timeout_ms=1000, max_records=5000)
                for records in found.values():
                    for record in records:
                        seen += 1
                        size_bytes += len(record.value)
            assert size_bytes >= count * size
            return time.perf_counter() - started

    return asyncio.run(run())


def consume_kafka_python(bootstrap: str, topic: str, count: int, size: int, *, iterates: bool = False) -> float:
    import kafka

    started = time.perf_counter()
    consumer = kafka.KafkaConsumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest", enable_auto_commit=False)
    consumer.assign([kafka.TopicPartition(topic, number) for number in range(PARTITIONS)])
    polls = iter(lambda: consumer.poll(timeout_ms=1000, max_records=5000).values(), None)
    records = consumer if iterates else chain.from_iterable(chain.from_iterable(polls))
    assert sum(len(record.value) for record in islice(records, count)) >= count * size
    seconds = time.perf_counter() - started
    consumer.close()
    return seconds


def consume_blocking(bootstrap: str, topic: str, count: int, size: int, *, iterates: bool = False) -> float:
    from client import TopicPartition
    from client.sync import Consumer

    started = time.perf_counter()
    with Consumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest", max_poll_records=5000) as consumer:
        consumer.assign([TopicPartition(topic, number) for number in range(PARTITIONS)])
        records = consumer if iterates else chain.from_iterable(iter(lambda: consumer.poll(1000), None))
        assert sum(len(record.value or b"") for record in islice(records, count)) >= count * size
        return time.perf_counter() - started


def consume_confluent(bootstrap: str, topic: str, count: int, size: int, *, iterates: bool = False) -> float:
    import confluent_kafka

    started = time.perf_counter()
    # Its default of a second would make it pause whenever its queue has been full.
    settings = {"bootstrap.servers": bootstrap, "fetch.queue.backoff.ms": 10}
    consumer = confluent_kafka.Consumer({**settings, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([confluent_kafka.TopicPartition(topic, number, 0) for number in range(PARTITIONS)])
    if iterates:
        records = iter(consumer.poll, None)
    else:
        records = chain.from_iterable(consumer.consume(min(5000, count - at)) for at in range(0, count, 5000))
    assert sum(len(record.value()) for record in islice(records, count)) >= count * size
    seconds = time.perf_counter() - started
    consumer.close()
    return seconds


def iterate_blumfeld(bootstrap: str, topic: str, count: int, size: int) -> float:
    from client import Consumer, TopicPartition

    async def run() -> float:
        started = time.perf_counter()
        async with Consumer(
            bootstrap_servers=bootstrap, auto_offset_reset="earliest", max_poll_records=5000
        ) as consumer:
            consumer.assign([TopicPartition(topic, number) for number in range(PARTITIONS)])
            size_bytes = 0
            for _ in range(count):
                size_bytes += len((await anext(consumer)).value or b"")
            assert size_bytes >= count * size
            return time.perf_counter() - started

    return asyncio.run(run())


def iterate_aiokafka(bootstrap: str, topic: str, count: int, size: int) -> float:
    import aiokafka

    async def run() -> float:
        started = time.perf_counter()
        consumer = aiokafka.AIOKafkaConsumer(
            bootstrap_servers=bootstrap, auto_offset_reset="earliest", enable_auto_commit=False
        )
        async with consumer:
            consumer.assign([aiokafka.TopicPartition(topic, number) for number in range(PARTITIONS)])
            size_bytes = 0
            for _ in range(count):
                size_bytes += len((await anext(consumer)).value)
            assert size_bytes >= count * size
            return time.perf_counter() - started

    return asyncio.run(run())


WORK: dict[str, Callable[[str, str, int, int], float]] = {
    "produce blumfeld": produce_blumfeld,
    "produce blumfeld.sync": produce_blocking,
    "produce confluent-kafka": produce_confluent,
    "produce aiokafka": produce_aiokafka,
    "produce kafka-python": produce_kafka_python,
    "consume blumfeld": consume_blumfeld,
    "consume blumfeld.sync": consume_blocking,
    "consume confluent-kafka": consume_confluent,
    "consume aiokafka": consume_aiokafka,
    "consume kafka-python": consume_kafka_python,
    "iterate blumfeld": iterate_blumfeld,
    "iterate blumfeld.sync": partial(consume_blocking, iterates=True),
    "iterate confluent-kafka": partial(consume_confluent, iterates=True),
    "iterate aiokafka": iterate_aiokafka,
    "iterate kafka-python": partial(consume_kafka_python, iterates=True),
}


@contextmanager
def fresh_topic(bootstrap: str) -> Iterator[str]:
    name = f"bench-{uuid.uuid4().hex[:8]}"
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(name, num_partitions=PARTITIONS, replication_factor=1)])[name].result(20)
    try:
        yield name
    finally:
        admin.delete_topics([name])[name].result(20)


def measure(bootstrap: str, work: str, topic: str, count: int, size: int) -> tuple[float, float]:
    """Run a client in its own process. Return the elapsed seconds, and its CPU seconds including startup."""
    command = [sys.executable, __file__, "--bootstrap", bootstrap, "--work", work, "--topic", topic]
    done = subprocess.run(
        [*command, "--count", str(count), "--size", str(size)], check=True, capture_output=True, text=True, timeout=600
    )
    seconds, cpu_s = map(float, done.stdout.split()[-2:])
    return seconds, cpu_s


def compare(bootstrap: str, count: int, size: int, runs: int) -> None:
    print(f"{count:,} records of {size} bytes, {PARTITIONS} partitions, medians of {runs}")
    print(f"  {'':<28} {'records/s':>12} {'client us/record':>18}")
    for action in ("produce", "consume", "iterate"):
        taken: dict[str, list[tuple[float, float]]] = {work: [] for work in WORK if work.startswith(action)}
        with fresh_topic(bootstrap) as name:
            if action != "produce":
                load.produce(bootstrap, name, PARTITIONS, load.Records(count, size), {"linger.ms": LINGER_MS})
            for _ in range(runs):
                for work, results in taken.items():
                    results.append(measure(bootstrap, work, name, count, size))
        for work, results in taken.items():
            rate = count / median(seconds for seconds, _ in results)
            cost_us = median(cpu_s for _, cpu_s in results) / count * 1e6
            print(f"  {work:<28} {rate:>12,.0f} {cost_us:>18.1f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bootstrap")
    parser.add_argument("--work", choices=sorted(WORK), help=argparse.SUPPRESS)
    parser.add_argument("--topic", help=argparse.SUPPRESS)
    parser.add_argument("--count", type=int, default=100_000)
    parser.add_argument("--size", type=int, default=100)
    parser.add_argument("--runs", type=int, default=3)
    given = parser.parse_args()
    if given.work:
        print(WORK[given.work](given.bootstrap, given.topic, given.count, given.size), time.process_time())
    elif given.bootstrap:
        compare(given.bootstrap, given.count, given.size, given.runs)
    else:
        with local_cluster(PORT, "-n", "1") as cluster:
            compare(cluster.bootstrap, given.count, given.size, given.runs)


if __name__ == "__main__":
    main()
