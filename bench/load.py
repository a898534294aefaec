"""Produces and consumes records as fast as one librdkafka client can, and measures the time.

If the environment variable RDKAFKA_PERFORMANCE is set, it names librdkafka's `rdkafka_performance`, a C program that
leaves most of the CPU to the cluster. Otherwise confluent-kafka is used, whose Python overhead can exceed the broker's
CPU use. A failed record is an error.
"""

import os
import re
import subprocess
import time
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

_TIMEOUT_S = 120
_PRODUCED = re.compile(r"(\d+) delivered \(offset -?\d+, (\d+) failed\) in (\d+)ms")
_CONSUMED = re.compile(r"(\d+) messages \(\d+ bytes\) consumed in (\d+)ms")
#: Large fetches and queues, so that the consumer is not the bottleneck.
READER = {"fetch.message.max.bytes": "10000000", "queued.max.messages.kbytes": "200000", "check.crcs": "false"}

#: A large send queue and more retries: `rdkafka_performance` gives up after three tries, unlike real clients.
_QUEUE_AND_RETRIES = {
    "queue.buffering.max.messages": 1_000_000,
    "queue.buffering.max.kbytes": 1_000_000,
    "message.send.max.retries": 2_147_483_647,
}

#: librdkafka config. `acks` defaults to `all`.
Settings = Mapping[str, object]


@dataclass(frozen=True, slots=True)
class Records:
    """A number of records and the size of each in bytes."""

    count: int
    size: int

    @property
    def megabytes(self) -> float:
        return self.count * self.size / 1e6


def program() -> str | None:
    """Return the path of `rdkafka_performance`, or None to use confluent-kafka."""
    return os.environ.get("RDKAFKA_PERFORMANCE")


@contextmanager
def topic(
    bootstrap: str,
    partitions: int,
    security: Settings | None = None,
    config: Settings | None = None,
    *,
    keep: bool = False,
) -> Iterator[str]:
    """Create a topic with three replicas and min.insync.replicas=2. It is deleted on exit, unless `keep` is set."""
    name = f"bench-{uuid.uuid4().hex[:8]}"
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0, **(security or {})})
    new = NewTopic(
        name, num_partitions=partitions, replication_factor=3, config={"min.insync.replicas": "2", **(config or {})}
    )
    admin.create_topics([new])[name].result(20)
    try:
        yield name
    finally:
        if not keep:
            admin.delete_topics([name])[name].result(20)


def produce(
    bootstrap: str, name: str, partitions: int, records: Records, settings: Settings, partition: int | None = None
) -> float:
    """Return the seconds until all `records` are acknowledged. Raises RuntimeError if one fails.

    Records go to all partitions, or only to `partition`, which requires `rdkafka_performance`.
    """
    settings = {**_QUEUE_AND_RETRIES, **settings}
    if program() is None:
        return _produce(bootstrap, name, partitions, records, settings)
    # `rdkafka_performance` takes acks as a separate option.
    acks = str(settings.pop("acks", "all")).replace("all", "-1")
    where = [] if partition is None else ["-p", str(partition)]
    what = ("-a", acks, "-s", str(records.size), "-c", str(records.count))
    text = _run(bootstrap, settings, "-P", "-t", name, *where, *what)
    delivered, failed, milliseconds = _last(_PRODUCED, text)
    if delivered != records.count or failed:
        raise RuntimeError(f"{delivered} records of {records.count} were acknowledged: {text[-1000:]}")
    return milliseconds / 1000


def acknowledge_one(bootstrap: str) -> None:
    """Create a topic and wait until one record is acknowledged with acks=all."""
    with topic(bootstrap, 1) as name:
        _produce(bootstrap, name, 1, Records(1, 100), {})


def read(bootstrap: str, name: str, records: Records) -> float:
    """Return the seconds needed to read the first `records` of partition 0."""
    if program() is None:
        return _read(bootstrap, name, records)
    return read_s(_run(bootstrap, READER, *reading(name, records)), records)


def reading(name: str, records: Records) -> tuple[str, ...]:
    """Return the `rdkafka_performance` arguments for reading the first `records` of partition 0."""
    return ("-C", "-t", name, "-p", "0", "-o", "beginning", "-c", str(records.count))


def read_s(text: str, records: Records) -> float:
    """Parse the seconds from the first to the last record from the output. Raises RuntimeError if records are
    missing.
    """
    count, milliseconds = _last(_CONSUMED, text)
    if count < records.count:
        raise RuntimeError(f"{count} records of {records.count} were read: {text[-1000:]}")
    return max(milliseconds, 1) / 1000


def command(bootstrap: str, settings: Settings, *arguments: str) -> list[str]:
    """Return a command line for `rdkafka_performance`, which must be available."""
    path = program()
    assert path is not None
    options = [word for key, value in settings.items() for word in ("-X", f"{key}={value}")]
    return [path, "-b", bootstrap, *arguments, *options]


def _run(bootstrap: str, settings: Settings, *arguments: str) -> str:
    """Run `rdkafka_performance` with a timeout and return its output."""
    words = command(bootstrap, settings, *arguments)
    finished = subprocess.run(words, capture_output=True, text=True, timeout=_TIMEOUT_S, check=False)
    return finished.stdout + finished.stderr


def _last(pattern: re.Pattern[str], text: str) -> tuple[int, ...]:
    """Return the numbers in the last matching line. Earlier lines only report progress."""
    lines = pattern.findall(text)
    if not lines:
        raise RuntimeError(f"{program()} says: {text[-1000:]}")
    return tuple(map(int, lines[-1]))


def _produce(bootstrap: str, name: str, partitions: int, records: Records, settings: Settings) -> float:
    failed: list[str] = []
    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "acks": "all",
            "delivery.report.only.error": True,
            "on_delivery": lambda error, message: failed.append(str(error)),
            **settings,
        }
    )
    producer.list_topics(name, timeout=10)
    payload = bytes(records.size)
    send = producer.produce
    started = time.monotonic()
    for number in range(records.count):
        try:
            send(name, payload, partition=number % partitions)
        except BufferError:
            producer.poll(0.05)
            send(name, payload, partition=number % partitions)
    left = producer.flush(_TIMEOUT_S)
    seconds = time.monotonic() - started
    if failed or left:
        raise RuntimeError(f"{len(failed) + left} records failed, such as: {failed[:1]}")
    return seconds


def _read(bootstrap: str, name: str, records: Records) -> float:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": name, "auto.offset.reset": "earliest", **READER})
    consumer.assign([TopicPartition(name, 0, 0)])
    count, started = 0, time.monotonic()
    try:
        while count < records.count:
            messages = consumer.consume(10_000, 10.0)
            if not messages:
                raise RuntimeError(f"{count} records of {records.count} were read")
            count += len(messages)
        return time.monotonic() - started
    finally:
        consumer.close()
