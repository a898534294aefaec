"""Client threads that write and read a topic during faults, and record every result in a history.

Every producer is idempotent with acks=all. Every reader consumes all partitions from the beginning, and a watcher polls
their end offsets. The history checker evaluates the results.
"""

import itertools
import logging
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Final

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from tests.chaos.history import History, Send
from tests.e2e.harness import read_all, wait_for
from tools.verify.history import Kind

#: The size of each producer's range of consecutive values.
VALUES_PER_PRODUCER: Final = 1_000_000_000
#: A client tries another broker after this long without a response.
REQUEST_TIMEOUT_MS: Final = 3000
_PAUSE_S: Final = 0.2
_POLL_RECORDS_MAX: Final = 1000
#: The delivery timeout, which is longer than any fault.
_DELIVERY_S: Final = 120
_CLIENT: Final = {
    "reconnect.backoff.ms": 20,
    "reconnect.backoff.max.ms": 200,
    "socket.timeout.ms": REQUEST_TIMEOUT_MS,
    "socket.connection.setup.timeout.ms": REQUEST_TIMEOUT_MS,
    "topic.metadata.refresh.interval.ms": 1000,
    # Logging is off; relevant errors arrive in delivery reports.
    "log_level": 0,
}


class Load:
    """A context manager that starts the clients and waits until each partition has a record. `finish` stops them."""

    def __init__(
        self,
        bootstrap: str,
        topic: str,
        partitions: int,
        *,
        log_file: Path,
        producers: int = 2,
        readers: int = 2,
        per_second: int = 150,
        value_bytes: int = 0,
    ) -> None:
        self.history = History()
        #: The producers' debug log of ids, epochs and retries, for finding out whether a duplicate is the client's
        #: fault.
        self._log = logging.Logger("producers", logging.DEBUG)
        self._log.addHandler(logging.FileHandler(log_file))
        self._bootstrap = bootstrap
        self._topic = topic
        self._partitions = partitions
        self._per_second = per_second
        self._padding = b" " * value_bytes
        self._stop_writing = threading.Event()
        #: Set when producers should stop waiting for in-flight records.
        self._abandoned = threading.Event()
        self._stop_reading = threading.Event()
        self._writers = [self._thread(self._write, number) for number in range(producers)]
        self._readers = [self._thread(self._read, number) for number in range(readers)]
        self._readers.append(self._thread(self._watch, 0))
        #: The time of each acknowledgement.
        self.times: list[float] = []
        #: Consumer errors that no fault explains.
        self.unexpected_errors: list[str] = []
        #: Errors of records that were not delivered within the delivery timeout.
        self.given_up: list[str] = []

    def __enter__(self) -> "Load":
        for thread in (*self._writers, *self._readers):
            thread.start()
        self.wait_for_progress()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._abandoned.set()
        self._stop_writing.set()
        self._stop_reading.set()
        for thread in (*self._writers, *self._readers):
            thread.join()
        for handler in self._log.handlers:
            handler.close()

    def wait_for_progress(self, timeout_s: float = 60.0) -> None:
        """Wait until every partition has acknowledged a record sent after this call."""
        started_s = time.monotonic()
        history = self.history

        def acknowledged() -> bool | None:
            return len(history.partitions_written_since(started_s)) == self._partitions or None

        wait_for(acknowledged, "progress in every partition", timeout_s)

    def longest_outage_s(self, since_s: float) -> float:
        """Return the longest gap between consecutive acknowledgements that ended after `since_s`."""
        times = [when for when in self.times if when >= since_s - 1.0]
        return max((b - a for a, b in itertools.pairwise(times) if b >= since_s), default=0.0)

    def finish(self) -> None:
        """Stop writing, wait for all delivery reports, let the readers catch up, and read everything again."""
        self._stop_writing.set()
        for thread in self._writers:
            thread.join()
        started_s = time.monotonic()
        stored = read_all(self._bootstrap, self._topic, self._partitions)
        reads = [
            (self._key(partition), offset, int(value))
            for partition, records in stored.items()
            for offset, value in records
        ]
        wanted = {key: offset for key, offset, _ in reads}
        readers = [f"reader-{number}" for number in range(len(self._readers) - 1)]
        wait_for(
            lambda: all(self.history.has_read(reader, wanted) for reader in readers) or self.unexpected_errors or None,
            "readers that caught up",
        )
        self._stop_reading.set()
        for thread in self._readers:
            thread.join()
        self.history.on_reads("final", started_s, reads, is_final=True)

    def _thread(self, work: Callable[[int], None], number: int) -> threading.Thread:
        return threading.Thread(target=work, args=(number,), daemon=True)

    def _key(self, partition: int) -> str:
        return f"{self._topic}/{partition}"

    # The clients.

    def _write(self, number: int) -> None:
        producer = Producer(
            _CLIENT
            | {
                "bootstrap.servers": self._bootstrap,
                "enable.idempotence": True,
                "linger.ms": 0,
                "retry.backoff.ms": 20,
                "retry.backoff.max.ms": 200,
                "request.timeout.ms": REQUEST_TIMEOUT_MS,
                "delivery.timeout.ms": _DELIVERY_S * 1000,
                "queue.buffering.max.messages": 50_000,
                "log_level": 7,
                "debug": "eos",
            },
            logger=self._log,
        )
        started_s = time.monotonic()
        for count in itertools.count():
            if self._stop_writing.is_set():
                break
            value, partition = number * VALUES_PER_PRODUCER + count, count % self._partitions
            send = self.history.begin(f"producer-{number}", self._key(partition), value)
            try:
                producer.produce(
                    self._topic,
                    b"%d" % value + self._padding,
                    partition=partition,
                    on_delivery=partial(self._on_delivery, send),
                )
            except BufferError:
                # The record was never sent.
                self.history.end(send, Kind.FAIL, None)
                producer.poll(_PAUSE_S)
            producer.poll(0)
            while (ahead := started_s + count / self._per_second - time.monotonic()) > 0:
                producer.poll(min(ahead, 0.05))
        while producer.flush(1.0) and not self._abandoned.is_set():
            continue

    def _on_delivery(self, send: Send, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            # The record may have been written before the producer gave up.
            self.history.end(send, Kind.INFO, None)
            self.given_up.append(f"{send}: {error}")
            return
        self.history.end(send, Kind.OK, message.offset())
        self.times.append(time.monotonic())

    def _read(self, number: int) -> None:
        consumer = self._consumer()
        consumer.assign([TopicPartition(self._topic, partition, 0) for partition in range(self._partitions)])
        process = f"reader-{number}"
        try:
            while not self._stop_reading.is_set():
                started_s = time.monotonic()
                messages = consumer.consume(_POLL_RECORDS_MAX, timeout=_PAUSE_S)
                reads = [read for message in messages if (read := self._on_message(message)) is not None]
                if reads:
                    self.history.on_reads(process, started_s, reads)
        finally:
            consumer.close()

    def _on_message(self, message: Message) -> tuple[str, int, int] | None:
        error, partition, offset, value = message.error(), message.partition(), message.offset(), message.value()
        if error is None:
            assert partition is not None
            assert offset is not None
            assert value is not None
            return self._key(partition), offset, int(value)
        if error.code() in (KafkaError._AUTO_OFFSET_RESET, KafkaError.OFFSET_OUT_OF_RANGE, KafkaError._LOG_TRUNCATION):
            self.unexpected_errors.append(str(error))
        return None

    def _watch(self, _: int) -> None:
        """Poll the end offset of each partition. A failed request is retried in the next round."""
        consumer = self._consumer()
        try:
            for number in itertools.count():
                if self._stop_reading.wait(_PAUSE_S / self._partitions):
                    return
                partition, started_s = number % self._partitions, time.monotonic()
                try:
                    found = consumer.get_watermark_offsets(TopicPartition(self._topic, partition), timeout=1.0)
                except KafkaException:
                    continue
                if found is not None:
                    self.history.on_latest("watcher", started_s, self._key(partition), int(found[1]))
        finally:
            consumer.close()

    def _consumer(self) -> Consumer:
        return Consumer(
            _CLIENT
            | {
                "bootstrap.servers": self._bootstrap,
                "group.id": "none",
                "enable.auto.commit": False,
                "auto.offset.reset": "error",
                "fetch.error.backoff.ms": 50,
                "fetch.wait.max.ms": 200,
            }
        )
