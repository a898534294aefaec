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
        "partition",
        "retried_ms",
        "size_bytes",
        "started_ms",
        "turn",
    )

    #: When the first attempt has started.
    started_ms: int
    #: When the latest retry has started.
    retried_ms: int
    #: The place of the latest attempt among the attempts of all jobs.
    turn: int

    def __init__(self, item: Any, partition: tuple[str, int], number: int, lane: Hashable, size_bytes: int) -> None:
        #: The handler's argument, not deserialized.
        self.item = item
        self.partition = partition
        #: Increases in the order of the polls. A batch gets it at its first attempt.
        self.number = number
        #: None if the job waits for no other.
        self.lane = lane
        self.size_bytes = size_bytes
        #: The attempts that have started.
        self.attempts = 0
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

    def is_in(self, partitions: Collection[tuple[str, int]]) -> bool:
        return self.partition in partitions


@dataclass(slots=True)
class Failures:
    """A job's failed attempts since its retries began."""

    total: int = 0
    #: Those that use up a retry, because their exception does not say whether the record is bad.
    unexplained: int = 0
    #: Whether there has ever been such an attempt, also before the retries began again.
    was_unexplained: bool = False
    #: Whether the job is retried without a limit, so that no dead letter will show its failures.
    is_unlimited: bool = False
    #: When the latest backoff ends.
    retry_ms: int = 0
    #: The numbers of recoveries and of handled records at the latest failure.
    recoveries: int = 0
    handled_records: int = 0
    #: Whether the job has failed after the recovery of another one, and others have succeeded between its failures.
    has_outlasted_recovery: bool = False
