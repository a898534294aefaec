"""A consumer's report of its health. Any thread may ask for it, so this module only reads, and does no I/O.

The event loop may change the consumer meanwhile. Each collection is therefore copied in one operation, or is one that
the loop replaces and never changes.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any, Literal

from client.config import ConsumerConfig
from client.consumer.commits import Commits
from client.consumer.end_offsets import EndOffsets
from client.consumer.fetcher import Fetcher, FetchStatus
from client.consumer.open_records import OpenRecords
from client.consumer.progress import Progress
from client.consumer.ready_records import ReadyRecords
from client.consumer.run.status import RunStatus
from client.errors import disconnected, timed_out
from client.network.missing_topics import MissingTopics
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.seams import Clock

Membership = Literal["none", "joining", "stable", "unknown", "failed"]


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionHealth:
    """`lag` counts the offsets from the oldest open record, or else from the position, to the high watermark.

    It is None while either is unknown, and if no broker has reported the end for about ten seconds. A partition that is
    paused, or has enough records buffered, is not fetched; with group.id, its end is then looked up every few seconds.
    `oldest_open_offset` is the first record that was returned and is not acknowledged, with explicit acknowledgement
    or `run`. Commits have stopped at that record for `oldest_open_age_ms`, which is None if no poll has seen that.
    During `run`, `stuck_ms` is how long records have been waiting without progress. A queue reports only that,
    and None instead of 0 unless the broker has told whether it holds jobs back, which Apache Kafka never does.
    """

    stuck_ms: int | None
    lag: int | None = None
    fetch_age_ms: int | None = None
    is_paused: bool = False
    oldest_open_offset: int | None = None
    oldest_open_age_ms: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsumerHealth:
    """`trouble` is `Consumer.trouble`. An age is the time since the last success, or None if there has been none.
    `is_live` is false if a restart can help: `run` has ended, its event loop is blocked, or the consumer is closed.

    `membership` is "none" without a subscription, "joining" during a rebalance or after a lost membership, "stable"
    with a final assignment, "unknown" while the coordinator does not respond, and "failed" after a fatal error.

    The counts cover all runs of this consumer: the records whose handler has succeeded, those that have needed a retry,
    and those that were given up.
    """

    trouble: KafkaError | None
    is_live: bool
    membership: Membership
    fetch_age_ms: int | None
    commit_age_ms: int | None
    partitions: Mapping[TopicPartition, PartitionHealth]
    handled_records: int
    retried_records: int
    dead_records: int

    def to_dict(self) -> dict[str, Any]:
        """Return the snapshot for `json.dumps`: `trouble` is text or None, and `partitions` is a list."""
        return {
            "healthy": self.trouble is None,
            "trouble": None if self.trouble is None else str(self.trouble),
            "live": self.is_live,
            "membership": self.membership,
            "fetch_age_ms": self.fetch_age_ms,
            "commit_age_ms": self.commit_age_ms,
            "handled_records": self.handled_records,
            "retried_records": self.retried_records,
            "dead_records": self.dead_records,
            "partitions": [each._asdict() | asdict(self.partitions[each]) for each in sorted(self.partitions)],
        }


def health_of(
    status: RunStatus,
    now_ms: int,
    loop_trouble: Callable[[], KafkaError | None],
    membership: Membership,
    partitions: Mapping[TopicPartition, PartitionHealth],
    *,
    fetched_ms: int | None,
    committed_ms: int | None,
) -> ConsumerHealth:
    """`loop_trouble` applies to a program with a loop of its own."""
    totals = status.totals
    return ConsumerHealth(
        trouble=status.trouble(now_ms) if status.is_running else status.end or loop_trouble(),
        is_live=status.need_for_restart(now_ms) is None,
        membership=membership,
        fetch_age_ms=_age_ms(fetched_ms, now_ms),
        commit_age_ms=_age_ms(committed_ms, now_ms),
        partitions=partitions,
        handled_records=totals.handled_records,
        retried_records=totals.retried_records,
        dead_records=totals.dead_records,
    )


def health_of_closed(status: RunStatus) -> ConsumerHealth:
    """An exception that ends a worker's thread or task closes its consumer, while the process may keep running."""
    closed = disconnected("", "the consumer is closed", "create a new one")
    health = health_of(status, 0, lambda: None, "none", {}, fetched_ms=None, committed_ms=None)
    return replace(health, trouble=(status.has_failed and status.end) or closed, is_live=False)


@dataclass(slots=True)
class PollActivity:
    """A membership's timer misses a manual assignment, the time before the first poll, and a listener that hangs."""

    #: When a poll has last looked for records or ended, or when the consumer first got something to read.
    last_ms: int = 0
    #: The polls that are waiting for records.
    waiting_count: int = 0


@dataclass(frozen=True, slots=True)
class HealthReporter:
    clock: Clock
    config: ConsumerConfig
    fetcher: Fetcher
    ready: ReadyRecords
    progress: Progress
    commits: Commits
    open_records: OpenRecords
    missing_topics: MissingTopics
    polls: PollActivity
    end_offsets: EndOffsets
    status: RunStatus

    def report(self) -> ConsumerHealth:
        statuses, next_offsets = self.fetcher.statuses(), self.ready.next_offsets()
        now_ms, session = self.clock.now_ms(), self.commits.session
        partitions = {
            partition: self._partition(partition, status, next_offsets.get(partition, status.position), now_ms)
            for partition, status in statuses.items()
        }
        return health_of(
            self.status,
            now_ms,
            lambda: next(filter(None, self._loop_troubles(statuses, next_offsets, partitions, now_ms)), None),
            "none" if session is None else session.state(now_ms),
            partitions,
            fetched_ms=self.fetcher.fetched_ms,
            committed_ms=self.commits.committed_ms,
        )

    def known_cause(self, partition: TopicPartition | None) -> KafkaError | None:
        statuses = {each: status for each, status in self.fetcher.statuses().items() if each == partition}
        return next(filter(None, self._cluster_troubles(statuses, self.clock.now_ms())), None)

    def _partition(
        self, partition: TopicPartition, status: FetchStatus, position: int | None, now_ms: int
    ) -> PartitionHealth:
        oldest = None if position is None else self.progress.peek_oldest_open(partition, position)
        first = position if oldest is None else oldest
        end = self.end_offsets.latest(partition, status, now_ms)
        return PartitionHealth(
            stuck_ms=self.status.stuck_ms(partition, now_ms),
            lag=None if first is None or end is None else max(0, end - first),
            fetch_age_ms=_age_ms(status.fetched_ms, now_ms),
            is_paused=status.is_paused,
            oldest_open_offset=oldest,
            oldest_open_age_ms=None if oldest is None else self.open_records.stopped_ms(partition, oldest),
        )

    def _cluster_troubles(
        self, statuses: Mapping[TopicPartition, FetchStatus], now_ms: int
    ) -> Iterator[KafkaError | None]:
        """Yield causes before their effects."""
        if (session := self.commits.session) is not None:
            yield session.trouble(now_ms)
        yield self.missing_topics.trouble
        # A partition may first wait for the end of a fetch that does not include it.
        expected_ms = 2 * self.config.fetch_max_wait_ms
        for partition, status in statuses.items():
            if not status.is_paused:
                subject = f"{partition.topic}/{partition.partition}"
                yield status.error or status.outage.trouble(subject, now_ms, expected_ms)
        yield self.commits.trouble(now_ms)

    def _loop_troubles(
        self,
        statuses: Mapping[TopicPartition, FetchStatus],
        next_offsets: Mapping[TopicPartition, int],
        partitions: Mapping[TopicPartition, PartitionHealth],
        now_ms: int,
    ) -> Iterator[KafkaError | None]:
        """A loop of the program may never commit, so only known causes show that it is stuck."""
        yield from self._cluster_troubles(statuses, now_ms)
        for partition, status in statuses.items():
            if not status.is_paused:
                yield self.ready.trouble(partition, next_offsets.get(partition, status.position), now_ms)
        for partition, health in partitions.items():
            if health.oldest_open_offset is not None:
                yield self.open_records.trouble(partition, health.oldest_open_offset)
        interval_ms, has_input = self.config.max_poll_interval_ms, self.commits.session is not None or bool(statuses)
        if has_input and not self.polls.waiting_count and now_ms - self.polls.last_ms > interval_ms:
            reason = f"no poll has looked for records for max.poll.interval.ms ({interval_ms} ms)"
            yield timed_out("", reason, "look for a run() or a loop that has ended, and for work that hangs")


def _age_ms(time_ms: int | None, now_ms: int) -> int | None:
    return None if time_ms is None else max(0, now_ms - time_ms)
