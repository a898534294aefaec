"""Load on a cluster: records produced and read as fast as one client can, timed.

Two drivers of librdkafka: its own `rdkafka_performance`, a C program that leaves most of the machine to the cluster,
where the environment variable RDKAFKA_PERFORMANCE names one; else confluent-kafka, whose Python costs more than many a
broker. Never judges: a record that fails is an error.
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
#: A reader takes what it is given as fast as it can be sent.
READER = {"fetch.message.max.bytes": "10000000", "queued.max.messages.kbytes": "200000", "check.crcs": "false"}

#: Room for what is produced faster than it is sent. `rdkafka_performance` gives up after three tries; clients do not.
_PATIENT = {
    "queue.buffering.max.messages": 1_000_000,
    "queue.buffering.max.kbytes": 1_000_000,
    "message.send.max.retries": 2_147_483_647,
}

#: Names as librdkafka has them; `acks` is `all` unless it says otherwise.
Settings = Mapping[str, object]


@dataclass(frozen=True, slots=True)
class Records:
    """How many, and how large each is in bytes."""

    count: int
    size: int

    @property
    def megabytes(self) -> float:
        return self.count * self.size / 1e6


def program() -> str | None:
    """The `rdkafka_performance` to use; None is for confluent-kafka."""
    return os.environ.get("RDKAFKA_PERFORMANCE")


@contextmanager
def topic(bootstrap: str, partitions: int, security: Settings | None = None) -> Iterator[str]:
    """A new topic with three replicas, two of which must have a record before it is acknowledged."""
    name = f"bench-{uuid.uuid4().hex[:8]}"
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0, **(security or {})})
    new = NewTopic(name, num_partitions=partitions, replication_factor=3, config={"min.insync.replicas": "2"})
    admin.create_topics([new])[name].result(20)
    try:
        yield name
    finally:
        admin.delete_topics([name])[name].result(20)


def produce(
    bootstrap: str, name: str, partitions: int, records: Records, settings: Settings, partition: int | None = None
) -> float:
    """Seconds until the last of `records` is acknowledged. Raises RuntimeError when one fails.

    They go to all partitions, or to `partition` alone, which takes `rdkafka_performance`.
    """
    settings = {**_PATIENT, **settings}
    if program() is None:
        return _produce(bootstrap, name, partitions, records, settings)
    # The program has a way of its own to be told of this one.
    acks = str(settings.pop("acks", "all")).replace("all", "-1")
    where = [] if partition is None else ["-p", str(partition)]
    what = ("-a", acks, "-s", str(records.size), "-c", str(records.count))
    text = _run(bootstrap, settings, "-P", "-t", name, *where, *what)
    delivered, failed, milliseconds = _last(_PRODUCED, text)
    if delivered != records.count or failed:
        raise RuntimeError(f"{delivered} records of {records.count} were acknowledged: {text[-1000:]}")
    return milliseconds / 1000


def acknowledge_one(bootstrap: str) -> None:
    """Return when one record of a new topic is acknowledged by all."""
    with topic(bootstrap, 1) as name:
        _produce(bootstrap, name, 1, Records(1, 100), {})


def read(bootstrap: str, name: str, records: Records) -> float:
    """Seconds to read the first `records` of partition 0."""
    if program() is None:
        return _read(bootstrap, name, records)
    return read_s(_run(bootstrap, READER, *reading(name, records)), records)


def reading(name: str, records: Records) -> tuple[str, ...]:
    """What the program is told to read the first `records` of partition 0."""
    return ("-C", "-t", name, "-p", "0", "-o", "beginning", "-c", str(records.count))


def read_s(text: str, records: Records) -> float:
    """Seconds from the first to the last record, as the program says. Raises RuntimeError when some are missing."""
    count, milliseconds = _last(_CONSUMED, text)
    if count < records.count:
        raise RuntimeError(f"{count} records of {records.count} were read: {text[-1000:]}")
    return max(milliseconds, 1) / 1000


def command(bootstrap: str, settings: Settings, *arguments: str) -> list[str]:
    """A call of `program`, which must be there."""
    path = program()
    assert path is not None
    options = [word for key, value in settings.items() for word in ("-X", f"{key}={value}")]
    return [path, "-b", bootstrap, *arguments, *options]


def _run(bootstrap: str, settings: Settings, *arguments: str) -> str:
    """What the program prints. It is killed when it takes too long."""
    words = command(bootstrap, settings, *arguments)
    finished = subprocess.run(words, capture_output=True, text=True, timeout=_TIMEOUT_S, check=False)
    return finished.stdout + finished.stderr


def _last(pattern: re.Pattern[str], text: str) -> tuple[int, ...]:
    """The numbers of the last line that fits: earlier ones tell of progress."""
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
    began = time.monotonic()
    for number in range(records.count):
        try:
            send(name, payload, partition=number % partitions)
        except BufferError:
            producer.poll(0.05)
            send(name, payload, partition=number % partitions)
    left = producer.flush(_TIMEOUT_S)
    seconds = time.monotonic() - began
    if failed or left:
        raise RuntimeError(f"{len(failed) + left} records failed, such as: {failed[:1]}")
    return seconds


def _read(bootstrap: str, name: str, records: Records) -> float:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": name, "auto.offset.reset": "earliest", **READER})
    consumer.assign([TopicPartition(name, 0, 0)])
    count, began = 0, time.monotonic()
    try:
        while count < records.count:
            messages = consumer.consume(10_000, 10.0)
            if not messages:
                raise RuntimeError(f"{count} records of {records.count} were read")
            count += len(messages)
        return time.monotonic() - began
    finally:
        consumer.close()
