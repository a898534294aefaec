"""Compares `Consumer.run` with pyrallel-consumer: one partition, 1,000 keys in order, and 100 handlers at once.

    python bench/worker.py                              start a node of this checkout, measure, stop it
    python bench/worker.py --pyrallel PYTHON            also measure pyrallel-consumer, which that Python has (3.12+)
    python bench/worker.py --bootstrap 127.0.0.1:9092   measure on a running cluster

A handler sleeps for 10 ms, or only yields. Each worker runs in its own process, and is timed from its first record to
its last. Each figure is the median of the runs, in records per second, and per second of the worker's CPU time.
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
from contextlib import ExitStack, nullcontext
from statistics import median
from typing import Any

PORT = 22430
KEYS = 1000
CONCURRENCY = 100
#: The time that a handler sleeps, and the number of records.
WORKLOADS = ((0.01, 40_000), (0.0, 200_000))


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
            self._finished += 1
            if self._finished == 1:
                self._began = time.monotonic(), time.process_time()
            elif self._finished == self._count:
                print(time.monotonic() - self._began[0], time.process_time() - self._began[1], int(self._is_ordered))
                self._stop()


async def run_blumfeld(bootstrap: str, topic: str, sleep_s: float, count: int) -> None:
    from client import Consumer

    async def handle(record: Any) -> None:
        await asyncio.sleep(sleep_s)
        tally.on_finished(record.key, record.offset)

    group = uuid.uuid4().hex
    async with Consumer(bootstrap_servers=bootstrap, group_id=group, auto_offset_reset="earliest") as consumer:
        tally = Tally(count, consumer.stop)
        consumer.subscribe(topic)
        await consumer.run(handle, concurrency=CONCURRENCY)


def run_blocking(bootstrap: str, topic: str, sleep_s: float, count: int) -> None:
    from client.sync import Consumer

    def handle(record: Any) -> None:
        if sleep_s:
            time.sleep(sleep_s)
        tally.on_finished(record.key, record.offset)

    with Consumer(bootstrap_servers=bootstrap, group_id=uuid.uuid4().hex, auto_offset_reset="earliest") as consumer:
        tally = Tally(count, consumer.stop)
        consumer.subscribe(topic)
        consumer.run(handle, concurrency=CONCURRENCY)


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
    "blumfeld.sync": run_blocking,
    "pyrallel-consumer": run_pyrallel,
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

    pythons = dict.fromkeys(("blumfeld", "blumfeld.sync"), sys.executable)
    pythons |= {"pyrallel-consumer": given.pyrallel} if given.pyrallel else {}
    for sleep_s, count in WORKLOADS:
        topic, times = f"bench-{uuid.uuid4().hex[:8]}", {name: list[tuple[float, float]]() for name in pythons}
        with sync.Admin(bootstrap_servers=bootstrap) as admin:
            admin.create_topic(NewTopic(name=topic, partitions=1, replication_factor=1))
            try:
                with sync.Producer(bootstrap_servers=bootstrap) as producer:
                    for number in range(count):
                        producer.send(topic, bytes(200), key=str(number * 7919 % KEYS))
                for _ in range(given.runs):
                    for name, python in pythons.items():
                        times[name].append(measure(python, name, bootstrap, topic, sleep_s, count))
            finally:
                admin.delete_topics([topic])
        print(f"{f'handlers of {sleep_s * 1000:.0f} ms':<22} {'records/s':>10} {'per CPU s':>10}")
        for name, results in times.items():
            rates = (f"{count / median(each):>10,.0f}" for each in zip(*results, strict=True))
            print(f"  {name:<20}", *rates, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bootstrap")
    parser.add_argument("--pyrallel", metavar="PYTHON")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--work", nargs=5, help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.work:
        name, bootstrap, topic, sleep_s, count = given.work
        if coroutine := WORKERS[name](bootstrap, topic, float(sleep_s), int(count)):
            asyncio.run(coroutine)
        return
    from local import local_cluster

    with ExitStack() as stack:
        compare(given.bootstrap or stack.enter_context(local_cluster(PORT, "-n", "1")).bootstrap, given)


if __name__ == "__main__":
    main()
