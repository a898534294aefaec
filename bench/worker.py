"""Measures `Consumer.run` and `run_batches`: one partition, 1,000 keys in order, and 100 handlers at once.

    python bench/worker.py                              start a node of this checkout, measure, stop it
    python bench/worker.py --old PYTHON                 also measure `run` of the checkout that this Python imports
    python bench/worker.py --pyrallel PYTHON            also measure pyrallel-consumer, which that Python has (3.12+)
    python bench/worker.py --bootstrap 127.0.0.1:9092   measure on a running cluster

A handler sleeps for 10 ms, or only yields. The rows with tracing use OpenTelemetry's SDK, which samples every span and
exports none. The table `batches` compares batches of 500 and an empty handler with a loop that only polls. In `sends`,
each handler sends a record. In `queue`, a share group does the work, and some jobs always fail.

Each worker runs in its own process, and is timed from its first record to its last. Each figure is the median of the
runs, in records per second, and per second of the worker's CPU time.
"""

import argparse
import asyncio
import logging
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import nullcontext, suppress
from functools import partial
from statistics import median
from typing import Any

from local import given_or_one_node

PORT = 22430
KEYS = 1000
CONCURRENCY = 100
BATCH_RECORDS = 500


class Tally:
    """Checks the order of each key. After `count` records, it prints the elapsed and the CPU time, and calls `stop`."""

    def __init__(self, count: int, stop: Callable[[], None]) -> None:
        self._count = count
        self._stop = stop
        self._offsets: dict[bytes, int] = {}
        self._began = (0.0, 0.0)
        self._finished = 0
        self._lock = threading.Lock()
        self._is_ordered = True

    def on_finished(self, key: bytes, offset: int) -> None:
        with self._lock:
            self._is_ordered &= self._offsets.get(key, -1) < offset
            self._offsets[key] = offset
            self.add(1)

    def add(self, count: int) -> None:
        if not self._finished:
            self._began = time.monotonic(), time.process_time()
        self._finished += count
        if count and self._finished == self._count:
            print(time.monotonic() - self._began[0], time.process_time() - self._began[1], int(self._is_ordered))
            self._stop()


def settings(bootstrap: str, *, is_traced: bool = False) -> dict[str, str]:
    given = {"bootstrap.servers": bootstrap, "group.id": uuid.uuid4().hex, "auto.offset.reset": "earliest"}
    if is_traced:
        from opentelemetry import trace
        from opentelemetry.sdk.trace import TracerProvider

        trace.set_tracer_provider(TracerProvider())
        given["enable.tracing"] = "true"
    return given


async def run_blumfeld(bootstrap: str, topic: str, sleep_s: float, count: int, *, is_traced: bool = False) -> None:
    from client import Consumer

    async def handle(record: Any) -> None:
        await asyncio.sleep(sleep_s)
        tally.on_finished(record.key, record.offset)

    async with Consumer(settings(bootstrap, is_traced=is_traced)) as consumer:
        tally = Tally(count, consumer.stop)
        consumer.subscribe(topic)
        await consumer.run(handle, concurrency=CONCURRENCY)


def run_blocking(bootstrap: str, topic: str, sleep_s: float, count: int) -> None:
    from client.sync import Consumer

    def handle(record: Any) -> None:
        if sleep_s:
            time.sleep(sleep_s)
        tally.on_finished(record.key, record.offset)

    with Consumer(settings(bootstrap)) as consumer:
        tally = Tally(count, consumer.stop)
        consumer.subscribe(topic)
        consumer.run(handle, concurrency=CONCURRENCY)


async def read_lists(
    bootstrap: str, topic: str, _sleep_s: float, count: int, *, polls: bool = False, is_traced: bool = False
) -> None:
    from client import Consumer

    async def handle(records: list[Any]) -> None:
        tally.add(len(records))

    async with Consumer(settings(bootstrap, is_traced=is_traced)) as consumer:
        tally = Tally(count, consumer.stop)
        consumer.subscribe(topic)
        if not polls:
            await consumer.run_batches(handle, max_records=BATCH_RECORDS)
        while not consumer.is_stopped:
            tally.add(len(await consumer.poll(1000, max_records=BATCH_RECORDS)))
        await consumer.commit()


def read_lists_blocking(bootstrap: str, topic: str, _sleep_s: float, count: int, *, polls: bool = False) -> None:
    from client.sync import Consumer

    with Consumer(settings(bootstrap)) as consumer:
        tally = Tally(count, consumer.stop)
        consumer.subscribe(topic)
        if not polls:
            consumer.run_batches(lambda records: tally.add(len(records)), max_records=BATCH_RECORDS)
        while not consumer.is_stopped:
            tally.add(len(consumer.poll(1000, max_records=BATCH_RECORDS)))
        consumer.commit()


async def run_sending(
    bootstrap: str, topic: str, _sleep_s: float, count: int, *, order: Any, sends: bool = True
) -> None:
    from client import Consumer, Producer

    async def handle(record: Any) -> None:
        if sends:
            await producer.send(f"{topic}.out", record.value, key=record.key)
        tally.on_finished(record.key, record.offset)

    async with Producer(bootstrap_servers=bootstrap) as producer, Consumer(settings(bootstrap)) as consumer:
        tally = Tally(count, consumer.stop)
        consumer.subscribe(topic)
        await consumer.run(handle, order=order)


def run_queue(
    bootstrap: str, topic: str, _sleep_s: float, count: int, *, bad_step: int = 0, loops: bool = False
) -> None:
    """Every `bad_step`th job fails in all its attempts."""
    from client.sync import ShareConsumer

    def handle(job: Any) -> None:
        if bad_step and job.offset % bad_step == 0:
            raise LookupError
        tally.on_finished(b"%d" % job.offset, job.offset)

    logging.disable(logging.WARNING)
    with ShareConsumer(bootstrap_servers=bootstrap, group_id=uuid.uuid4().hex) as consumer:
        tally = Tally(count - (count // bad_step if bad_step else 0), consumer.stop)
        consumer.subscribe(topic)
        if not loops:
            consumer.run(handle)
        for job in consumer:
            with suppress(LookupError), job:
                handle(job)


async def run_pyrallel(bootstrap: str, topic: str, sleep_s: float, count: int) -> None:
    from pyrallel_consumer.config import KafkaConfig
    from pyrallel_consumer.consumer import PyrallelConsumer

    async def handle(item: Any) -> None:
        # Its own limit, max_in_flight, also pauses its fetches, which makes it several times slower at 100.
        async with slots if sleep_s else nullcontext():
            await asyncio.sleep(sleep_s)
        tally.on_finished(item.key, item.offset)

    logging.disable(logging.WARNING)
    is_done, slots = asyncio.Event(), asyncio.Semaphore(CONCURRENCY)
    tally = Tally(count, is_done.set)
    config = KafkaConfig(BOOTSTRAP_SERVERS=[bootstrap], CONSUMER_GROUP=uuid.uuid4().hex, dlq_enabled=False)
    consumer = PyrallelConsumer(config, handle, topic)
    await consumer.start()
    await is_done.wait()
    await consumer.stop()


WORKERS: dict[str, Callable[..., Any]] = {
    "blumfeld": run_blumfeld,
    "blumfeld, tracing": partial(run_blumfeld, is_traced=True),
    "blumfeld.sync": run_blocking,
    "old blumfeld": run_blumfeld,
    "old blumfeld.sync": run_blocking,
    "pyrallel-consumer": run_pyrallel,
}
READERS: dict[str, Callable[..., Any]] = {
    "poll": partial(read_lists, polls=True),
    "run_batches": read_lists,
    "run_batches, tracing": partial(read_lists, is_traced=True),
    "sync poll": partial(read_lists_blocking, polls=True),
    "sync run_batches": read_lists_blocking,
}
SENDERS: dict[str, Callable[..., Any]] = {
    "key": partial(run_sending, order="key"),
    "partition": partial(run_sending, order="partition"),
    "partition, no send": partial(run_sending, order="partition", sends=False),
}
QUEUES: dict[str, Callable[..., Any]] = {
    "sync run": run_queue,
    "sync run, 1 % bad": partial(run_queue, bad_step=100),
    "sync loop": partial(run_queue, loops=True),
    "sync loop, 1 % bad": partial(run_queue, bad_step=100, loops=True),
}
#: Each table's title, the time that a handler sleeps, the number of records, and the rows.
TABLES = {
    "slow": ("handlers of 10 ms", 0.01, 40_000, WORKERS),
    "quick": ("handlers of 0 ms", 0.0, 200_000, WORKERS),
    "batches": ("batches of 500", 0.0, 1_000_000, READERS),
    "sends": ("handlers that send", 0.0, 5000, SENDERS),
    "queue": ("jobs of a queue", 0.0, 200_000, QUEUES),
}


def measure(python: str, *arguments: object) -> tuple[float, float]:
    """Run a worker in its own process, and return its elapsed time and its CPU time in seconds."""
    command = [python, __file__, "--work", *map(str, arguments)]
    elapsed_s, cpu_s, is_ordered = subprocess.run(
        command, check=True, stdout=subprocess.PIPE, timeout=900
    ).stdout.split()
    assert int(is_ordered), f"{arguments[0]} has broken the order of a key"
    return float(elapsed_s), float(cpu_s)


def compare(bootstrap: str, given: argparse.Namespace) -> None:
    from client import NewTopic, sync

    others = {"old blumfeld": given.old, "old blumfeld.sync": given.old, "pyrallel-consumer": given.pyrallel}
    for title, sleep_s, count, rows in map(TABLES.get, given.table or TABLES):
        pythons = {name: python for name in rows if (python := others.get(name, sys.executable))}
        topic, times = f"bench-{uuid.uuid4().hex[:8]}", {name: list[tuple[float, float]]() for name in pythons}
        with sync.Admin(bootstrap_servers=bootstrap) as admin:
            for name in (topic, f"{topic}.out"):
                admin.create_topic(NewTopic(name=name, partitions=1, replication_factor=1))
            try:
                with sync.Producer(bootstrap_servers=bootstrap) as producer:
                    for number in range(count):
                        producer.send(topic, bytes(200), key=str(number * 7919 % KEYS))
                for _ in range(given.runs):
                    for name, python in pythons.items():
                        times[name].append(measure(python, name, bootstrap, topic, sleep_s, count))
            finally:
                admin.delete_topics([topic, f"{topic}.out"])
        print(f"{title:<22} {'records/s':>10} {'per CPU s':>10}")
        for name, results in times.items():
            rates = (f"{count / median(each):>10,.0f}" for each in zip(*results, strict=True))
            print(f"  {name:<20}", *rates, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bootstrap")
    parser.add_argument("--pyrallel", metavar="PYTHON")
    parser.add_argument("--old", metavar="PYTHON")
    parser.add_argument("--table", action="append", choices=TABLES, help="measure only this table")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--work", nargs=5, help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.work:
        name, bootstrap, topic, sleep_s, count = given.work
        if coroutine := (WORKERS | READERS | SENDERS | QUEUES)[name](bootstrap, topic, float(sleep_s), int(count)):
            asyncio.run(coroutine)
        return
    with given_or_one_node(given.bootstrap, PORT) as bootstrap:
        compare(bootstrap, given)


if __name__ == "__main__":
    main()
