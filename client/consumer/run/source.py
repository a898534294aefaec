"""What a worker needs from a consumer group or a share group."""

import asyncio
from typing import Any, Final, Protocol

from client.consumer.health import ConsumerHealth
from client.consumer.run.handlers import Steps
from client.consumer.run.jobs import Job
from client.consumer.run.scheduler import Scheduler
from client.consumer.run.status import RunStatus, Standings
from client.network.client import Cluster
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

READ_MS: Final = 1000
#: The longest wait for the commit at the end of `run`. If it fails, the consumer's `close` tries again.
LAST_COMMIT_MS: Final = 5000


class NoDeadLetter(Exception):
    """A record cannot be given up, so the run must end. The text is a note for the handler's exception."""


class Member(Protocol):
    """The reader of either kind of consumer."""

    cluster: Cluster
    status: RunStatus
    group_id: str
    is_stopped: bool
    is_closed: bool
    #: Whether the consumer has left its group, so that waiting for the handlers protects nothing.
    has_left: bool
    #: The task that is closing the consumer. If it is a handler's, cancelling it would lose the last commit.
    closing_task: "asyncio.Task[Any] | None"

    def stop(self) -> None: ...
    def health(self) -> ConsumerHealth: ...


class Source(Protocol):
    """The records of one call of `run`. The constructor raises if the consumer cannot run, and changes nothing."""

    steps: Steps
    #: How long the end of the run waits for running handlers.
    handler_wait_ms: int
    stall_ms: int

    @property
    def scheduler(self) -> Scheduler:
        """It has the records that were read, and acknowledges them."""

    async def open(self) -> None: ...

    async def read(self) -> None:
        """Wait until the scheduler may have new jobs, for at most `READ_MS`. Raises what a poll raises."""

    def wakeup(self) -> None:
        """End the current or the next `read`."""

    async def give_up(self, job: Job, error: Exception) -> str:
        """Make the job's record a dead letter, and return where it is now. Raises NoDeadLetter."""

    def standings(self) -> Standings: ...

    def known_cause(self, partition: TopicPartition | None) -> KafkaError | str | None:
        """Return what may keep a partition from moving, other than the handler of its oldest job."""

    async def close(self) -> None:
        """Store what is done, and leave the rest to the next reader. It follows every `open`, also a failed one."""
