"""Sends a consumer's commits: those that the program requests, the automatic ones, and those of starting positions.

`Progress` decides which offsets a commit may have.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Coroutine, Mapping
from contextlib import suppress
from copy import copy
from functools import partial
from typing import Any, Final

from client.config import ConsumerConfig
from client.consumer.last_records import LastRecords
from client.consumer.pending_commits import PendingCommit
from client.consumer.progress import Progress
from client.errors import failure
from client.group.coordinator import Coordinator
from client.group.membership import Identity
from client.group.reconciled import ConsumerProtocolMembership
from client.group.session import GroupSession
from client.network.background import Job
from client.network.client import Cluster
from client.network.outage import Outage
from client.network.retry import Deadline
from client.offsets import OffsetAndMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

_FOUND_METADATA_MAX: Final = 1000

#: Offsets to commit, each with optional metadata.
Offsets = Mapping[TopicPartition, int | OffsetAndMetadata]
CommitCallback = Callable[[Mapping[TopicPartition, OffsetAndMetadata], KafkaError | None], None]


class Commits:
    """`on_starts_ended` is called after each attempt to commit starting positions, for which records wait."""

    def __init__(
        self,
        cluster: Cluster,
        config: ConsumerConfig,
        progress: Progress,
        last: LastRecords,
        on_starts_ended: Callable[[], None],
    ) -> None:
        self._cluster = cluster
        self._config = config
        self._clock = cluster.clock
        self._progress = progress
        self._last = last
        self._on_starts_ended = on_starts_ended
        #: None without group.id.
        self.coordinator = Coordinator(cluster, config.group_id) if config.group_id else None
        self.is_automatic = config.enable_auto_commit and self.coordinator is not None
        #: The membership in whose name offsets are committed, while the consumer has a subscription.
        self.session: GroupSession | None = None
        self._jobs: deque[Job] = deque()
        self._automatic: Job | None = None
        self.interval_ms = config.auto_commit_interval_ms
        self._last_automatic_ms: int | None = None
        #: The last offset that this consumer has committed or looked up, for each partition.
        self.offsets: dict[TopicPartition, int] = {}
        #: The metadata that the lookups have found. Whoever needs it takes it out.
        self.found_metadata: deque[str] = deque(maxlen=_FOUND_METADATA_MAX)
        #: When the last commit has succeeded.
        self.committed_ms: int | None = None
        self._outage = Outage()
        #: The error with which commits keep failing, and the time of the last failure.
        self._failure: tuple[KafkaError, int] | None = None

    def trouble(self, now_ms: int) -> KafkaError | None:
        """Return the error with which commits keep failing. Any thread may call it."""
        if (failed := self._failure) is None:
            return None
        # A program that commits only after new records may not try again, so an old failure proves nothing.
        retry_ms = self._config.max_poll_interval_ms + self._config.default_api_timeout_ms
        return failed[0] if self.is_automatic or now_ms - failed[1] <= retry_ms else None

    def on_subscribed(self, session: GroupSession) -> None:
        self.session = session
        self._last_automatic_ms = self._clock.now_ms()

    def require_coordinator(self) -> Coordinator:
        if self.coordinator is None:
            raise failure(ErrorCode.INVALID_GROUP_ID, "commit", "this consumer has no group.id")
        return self.coordinator

    def begin(self, offsets: Offsets | None) -> PendingCommit:
        """Begin a commit that the program requests. Raises TypeError or ValueError."""
        if offsets is not None:
            return self._progress.commit_named(offsets, self._progress.named_topic_ids)
        if self._last.is_rule_used:
            self._last.on_commit()
        return self._begin_default()

    async def send(self, commit: PendingCommit, deadline: Deadline) -> None:
        """Raises KafkaError. A single refusal, as during a rebalance, is no trouble."""
        coordinator, session = self.require_coordinator(), self.session
        self._outage.on_request(self._clock.now_ms())
        try:
            if session is None:
                identity = Identity(self._config.group_id)
                await coordinator.commit(lambda: identity, commit.offsets, deadline, topic_id=commit.topic_id)
            else:
                await coordinator.commit(
                    session.committer, commit.offsets, deadline, session.on_commit_rejected, commit.topic_id
                )
        except KafkaError as error:
            # The program gets `error`, whose traceback would then keep the program's objects alive.
            self._outage.on_failure(copy(error))
            if (trouble := self._outage.trouble("commit", now_ms := self._clock.now_ms())) is not None:
                self._failure = trouble, now_ms
            raise
        self._progress.on_committed(commit)
        self._outage.end()
        self._failure = None
        if offsets := commit.offsets():
            self.offsets |= {partition: each.offset for partition, each in offsets.items()}
            self.committed_ms = self._clock.now_ms()

    def send_in_background(self, commit: PendingCommit, callback: CommitCallback | None) -> None:
        requested = commit.offsets()

        async def send() -> None:
            error: KafkaError | None = None
            try:
                await self.send(commit, self._cluster.deadline())
            except KafkaError as commit_error:
                error = commit_error
            if callback is not None:
                asyncio.get_running_loop().call_soon(callback, requested, error)
            elif error is not None:
                self._log_failure(error)

        self._start(send)

    async def commit_automatically(self, deadline: Deadline | None = None) -> None:
        """Commit now if enable.auto.commit is set, and only log an error."""
        if self.is_automatic:
            await self._send_or_log(self._begin_default(), deadline or self._request_deadline())

    def start_due_commits(self) -> None:
        """Start the automatic commits that are due. Only a poll calls this."""
        if not self.is_automatic:
            return
        if (starts := self._progress.commit_starts()) is not None:
            self._start(partial(self._send_starts, starts))
        if self.time_to_automatic_ms() <= 0:
            self._last_automatic_ms = self._clock.now_ms()
            if self._automatic is None or self._automatic.has_ended:
                deadline = self._request_deadline()
                self._automatic = self._start(partial(self._send_or_log, self._begin_default(), deadline))

    def time_to_automatic_ms(self) -> int:
        """Return the time after which a poll starts the next automatic commit."""
        last_ms = self._last_automatic_ms
        return 0 if last_ms is None else last_ms + self.interval_ms - self._clock.now_ms()

    async def wait(self, deadline: Deadline) -> None:
        """Wait for the commits in the background."""
        with suppress(TimeoutError):
            async with asyncio.timeout(deadline.remaining_ms() / 1000):
                for job in list(self._jobs):
                    await job.wait()

    async def look_up(self, partitions: Collection[TopicPartition]) -> Mapping[TopicPartition, OffsetAndMetadata]:
        """Return the committed offsets at which newly assigned partitions start. Raises KafkaError."""
        identity = None
        if self.session is not None and isinstance(self.session.membership, ConsumerProtocolMembership):
            identity = self.session.membership.identity
        offsets = await self.require_coordinator().committed(
            partitions,
            self._request_deadline(),
            identity=identity,
            require_stable=self._config.isolation_level == "read_committed",
        )
        self.offsets |= {partition: each.offset for partition, each in offsets.items()}
        self.found_metadata.extend({each.metadata: None for each in offsets.values() if each.metadata})
        return offsets

    def _begin_default(self) -> PendingCommit:
        if self._progress.is_explicit:
            return self._progress.commit_acknowledged()
        if not self._config.enable_auto_offset_store:
            return self._progress.commit_stored()
        return self._progress.commit_returned()

    async def _send_starts(self, starts: PendingCommit) -> None:
        try:
            await self.send(starts, self._request_deadline())
        except KafkaError as error:
            text = f"the group's starting position is not committed, and records may have to wait for that: {error}"
            self._cluster.problems.warn(("start", error.code), text)
            await self._clock.sleep_ms(self._config.retry_backoff_ms)
            self._progress.on_starts_failed(starts)
        self._on_starts_ended()

    async def _send_or_log(self, commit: PendingCommit, deadline: Deadline) -> None:
        try:
            await self.send(commit, deadline)
        except KafkaError as error:
            self._log_failure(error)

    def _log_failure(self, error: KafkaError) -> None:
        self._cluster.problems.warn(
            ("commit", error.code), f"a commit has failed, so records may be read again: {error}"
        )

    def _start(self, commit: Callable[[], Coroutine[Any, Any, None]]) -> Job:
        while self._jobs and self._jobs[0].has_ended:
            self._jobs.popleft()
        self._jobs.append(self._cluster.background.start(commit, "consumer commit"))
        return self._jobs[-1]

    def _request_deadline(self) -> Deadline:
        return self._cluster.deadline(self._config.request_timeout_ms)
