"""A topic of consecutive numbers for consumer groups to read."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

import confluent_kafka
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.interop.interface import REPLICATION_FACTOR, TIMEOUT_S

PARTITIONS = 4


@dataclass(slots=True)
class Numbers:
    """A new topic and its producer."""

    bootstrap: str
    topic: str
    #: The number of acknowledged records, whose values are 0 to written - 1.
    written: int = 0
    producer: confluent_kafka.Producer = field(init=False)

    def __post_init__(self) -> None:
        self.producer = confluent_kafka.Producer(
            {"bootstrap.servers": self.bootstrap, "enable.idempotence": True, "log_level": 0}
        )
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        topic = NewTopic(self.topic, PARTITIONS, REPLICATION_FACTOR)
        admin.create_topics([topic], operation_timeout=10)[self.topic].result(TIMEOUT_S)

    def write(self, count: int) -> set[int]:
        """Write the next `count` numbers round-robin to the partitions. Return all numbers written so far."""
        for number in range(self.written, self.written + count):
            self.producer.produce(self.topic, str(number).encode(), partition=number % PARTITIONS)
        assert self.producer.flush(TIMEOUT_S) == 0
        self.written += count
        return set(range(self.written))

    @contextmanager
    def flowing(self) -> Iterator[None]:
        """Keep writing during the block, at more than a hundred records per second."""
        stop = threading.Event()
        failures: list[BaseException] = []

        def run() -> None:
            try:
                while not stop.wait(0.1):
                    self.write(4 * PARTITIONS)
            except BaseException as error:
                failures.append(error)

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
        assert not failures, failures
