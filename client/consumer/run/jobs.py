"""The unit of work of `run`: one call of the handler, with its retries. No I/O."""

from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass
from typing import Any

from client.consumer.record_reader import ConsumerRecord


class Job:
    """A record, from its poll until it is finished or dropped."""

    __slots__ = (
        "attempts",
        "failures",
        "is_revoked",
        "item",
        "lane",
        "number",
        "outage_attempt",
        "partition",
        "size_bytes",
    )

    def __init__(self, item: Any, partition: tuple[str, int], number: int, lane: Hashable, size_bytes: int) -> None:
        #: The handler's argument, not deserialized.
        self.item = item
        self.partition = partition
        #: Lower for an older job. A batch gets it at its first attempt.
        self.number = number
        #: None if the job waits for no other.
        self.lane = lane
        self.size_bytes = size_bytes
        #: The attempts that have started.
        self.attempts = 0
        #: The latest attempt that has begun during an outage and outlasted it, if any.
        self.outage_attempt: int | None = None
        #: None until an attempt has failed.
        self.failures: Failures | None = None
        #: Whether the partition was revoked while the job was running.
        self.is_revoked = False

    @property
    def records(self) -> Sequence[ConsumerRecord]:
        return (self.item,)

    @property
    def place(self) -> str:
        """The job's name in messages."""
        first, *others = self.records
        place = f"{first.topic}/{first.partition} at offset {first.offset}"
        return f"the batch of {len(others) + 1} records from {place}" if others else place

    @property
    def has_outlasted_outage(self) -> bool:
        """Whether a failure of this attempt may be due to an outage that has ended meanwhile."""
        return self.outage_attempt == self.attempts

    def on_outage_ended(self) -> None:
        """Two attempts in a row never outlast an outage, or a slow bad record could be retried forever."""
        if self.outage_attempt != self.attempts - 1:
            self.outage_attempt = self.attempts

    def check_result(self) -> None:
        """Raise if the attempt has failed, although the handler has returned."""

    def is_in(self, partitions: Collection[tuple[str, int]]) -> bool:
        return self.partition in partitions


@dataclass(slots=True)
class Failures:
    """A job's failed attempts since its retries began."""

    total: int = 0
    #: Those that use up a retry, because their exception does not say whether the record is bad.
    unexplained: int = 0
    #: The exception of the latest one, as text.
    cause: str = ""
