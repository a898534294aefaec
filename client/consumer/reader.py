"""The parts of one consumer, and the loop that drives them while somebody waits for records.

The asyncio `Consumer`, the blocking one and `GroupSource` all read through this class. `Progress` decides what may be
committed, `Commits` sends it, and `Rebalances` moves partitions. Background jobs prefetch records (`FetchLoop`) and
maintain group membership (`GroupSession`).

Source: KIP-41 (max.poll.records), KIP-62 (max.poll.interval.ms).
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from client.arguments import check_integer
from client.config import ConsumerConfig
from client.consumer.acknowledgements import Acknowledgements
from client.consumer.commits import Commits
from client.consumer.decoder import RecordDecoder
from client.consumer.end_offsets import EndOffsets
from client.consumer.fetch_loop import FetchLoop
from client.consumer.fetcher import RESET_TARGETS, Fetcher, FetcherSettings
from client.consumer.health import ConsumerHealth, HealthReporter, PollActivity, health_of_closed
from client.consumer.last_records import LastRecords
from client.consumer.open_records import OpenRecords
from client.consumer.progress import Progress, RecordHolder
from client.consumer.ready_records import ReadyRecords, group_by_partition
from client.consumer.rebalances import Rebalances
from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.status import RunStatus
from client.consumer.subscription import listener_error
from client.errors import closed_error
from client.group.membership import Callback
from client.network.client import Cluster
from client.network.retry import Deadline
from client.offsets import READ_COMMITTED, READ_UNCOMMITTED
from client.signals import StopSignals
from cluster.ids import TopicPartition

#: Iteration does the work of a poll after this time, or after a hundredth of max.poll.interval.ms if that is less.
_ITERATION_POLL_MS: Final = 100
_CLOSE_MS: Final = 30_000
_UNCOMMITTED: Final = (
    "the last records returned are not committed, and will be read again "
    "-> if they are processed, call commit() before the consumer closes"
)


class Reader:
    def __init__(self, config: ConsumerConfig, cluster: Cluster, decoder: RecordDecoder) -> None:
        self.config, self.cluster, self.decoder = config, cluster, decoder
        self.clock, self.group_id = cluster.clock, config.group_id
        self.isolation_level = READ_COMMITTED if config.isolation_level == "read_committed" else READ_UNCOMMITTED
        self.fetcher = fetcher = Fetcher(_fetcher_settings(config, self.isolation_level))
        #: Set when there may be something new to return.
        self.changed = asyncio.Event()
        self.ready = ReadyRecords(decoder, self.clock)
        stores_offsets = not config.enable_auto_offset_store
        # With `earliest`, the next member starts at the same record anyway.
        may_skip = stores_offsets and config.reset_policy != "earliest"
        self.progress = progress = Progress(fetcher, self.ready, commits_starts=may_skip, stores_offsets=stores_offsets)
        self._open_records = OpenRecords(cluster, config, progress)
        self.last = LastRecords(self.ready, config)
        if config.acknowledgement_mode == "explicit":
            self._track_records()
        cluster.subscribe(self._on_metadata)
        self.commits = Commits(cluster, config, progress, self.last, self.changed.set)
        committed = self.commits.look_up if config.group_id else None
        self.fetch_loop = FetchLoop(
            cluster, config, fetcher, self.isolation_level, committed, self.changed.set, progress.on_reset
        )
        self.rebalances = Rebalances(
            cluster,
            config,
            progress,
            self.commits,
            self._open_records,
            wake_poll=self.changed.set,
            wake_fetches=self.fetch_loop.wake,
        )
        self._polls = PollActivity()
        self.end_offsets = EndOffsets(cluster, config, fetcher)
        self.status = RunStatus()
        self.reporter = HealthReporter(
            self.clock,
            config,
            fetcher,
            self.ready,
            progress,
            self.commits,
            self._open_records,
            self.rebalances.missing_topics,
            self._polls,
            self.end_offsets,
            self.status,
        )
        #: The loop of the last poll.
        self._loop: asyncio.AbstractEventLoop | None = None
        #: From this time on, iteration must call `fill` though records are ready: to stay a member, and to commit.
        self.poll_due_ms = 0
        self._wakeup_requested = False
        self.signals = StopSignals(self.stop)
        self.is_stopped = False
        #: A close has begun, in this task, and has given up the partitions.
        self.is_closed = self.has_left = False
        self.closing_task: asyncio.Task[Any] | None = None
        self._close_ended = asyncio.Event()

    def _track_records(self) -> None:
        window_records, reports = self.config.acknowledgement_window_records, self._open_records
        self.progress.make_explicit(
            Acknowledgements(window_records, reports.on_window_full, self._wake_poll, reports.on_skipped)
        )
        self.last.is_rule_used = False

    def start(self) -> None:
        """The consumer is about to get something to read."""
        if self.rebalances.session is None and not self.fetcher.assignment:
            self._polls.last_ms = self.clock.now_ms()
        self.fetch_loop.start()
        self.end_offsets.start()

    def hand_over(self, holder: RecordHolder | None) -> None:
        """Let `holder`, or else the program's polls, have the records from the oldest unacknowledged ones on."""
        if not self.progress.is_explicit:
            self._track_records()
        self.rewind()
        self.progress.give_back(self.fetcher.assignment)
        self.progress.holder = holder

    def health(self) -> ConsumerHealth:
        return health_of_closed(self.status) if self._close_ended.is_set() else self.reporter.report()

    # Stopping.

    def wakeup(self) -> None:
        self._wakeup_requested = True
        self.changed.set()

    def stop(self) -> None:
        """Any thread may call it."""
        self.is_stopped = self._wakeup_requested = True
        self._wake_poll()

    def _wake_poll(self) -> None:
        """Any thread may call it."""
        if self._loop is not None:
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self.changed.set)

    async def close(self, timeout_ms: int | None) -> None:
        if self.is_closed:
            if self.rebalances.listening_task is not asyncio.current_task():
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._close_ended.wait(), None if timeout_ms is None else timeout_ms / 1000)
            return
        self.check_not_in_listener("close")
        deadline = self.cluster.deadline(_CLOSE_MS if timeout_ms is None else timeout_ms)
        self.is_closed = self.is_stopped = True
        self.closing_task = asyncio.current_task()
        self.leave_out_last()
        self.changed.set()
        try:
            await self.rebalances.close(deadline, after_handlers=timeout_ms is None)
        finally:
            self.progress.on_closed()
            self.has_left = True
            self.signals.restore()
            try:
                await self.cluster.close()
            finally:
                self._close_ended.set()

    def leave_out_last(self) -> None:
        """Go back to the last records, so that neither the last commit nor one of the listener covers them."""
        if self.progress.leave_out() and self.last.is_automatic:
            self.cluster.problems.warn(_UNCOMMITTED, _UNCOMMITTED)

    # Reading.

    @property
    def has_polled(self) -> bool:
        return self._loop is not None

    async def fill(self, timeout_ms: int | None, max_records: int | None, *, was_stopped: bool) -> int:
        """Do all that `poll` does, but leave the records in `ready`. Return how many of them may be taken."""

        def load() -> bool:
            self._check_no_holder()
            if not self.ready.records:
                self.progress.load(records_max)
            return bool(self.ready.records)

        self._check_no_holder()
        self.status.end = None
        records_max = check_integer("max_records", max_records or self.config.max_poll_records, 1)
        await self.wait_for(load, lambda _: True, self.cluster.deadline(timeout_ms), was_stopped=was_stopped)
        if self.is_closed:
            return 0
        self.poll_due_ms = self.clock.now_ms() + min(_ITERATION_POLL_MS, self.config.max_poll_interval_ms // 100)
        return records_max

    async def wait_for(
        self, load: Callable[[], bool], may_start: Callable[[Callback], bool], deadline: Deadline, *, was_stopped: bool
    ) -> None:
        """Stay a member, and commit, until `load` has found records. Each rebalance callback needs `may_start`."""
        self._loop = asyncio.get_running_loop()
        if self.rebalances.session is not None:
            self.rebalances.session.begin_poll()
        try:
            while True:
                self._polls.last_ms = self.clock.now_ms()
                self.changed.clear()
                if not self.is_closed:
                    await self._run_pending_work(may_start)
                if self.is_closed:
                    return
                has_records = load()
                # Taking records may have freed buffer space for prefetching.
                self.fetch_loop.wake()
                is_woken = self._wakeup_requested or (self.is_stopped and not was_stopped)
                if has_records or deadline.remaining_ms() == 0 or is_woken:
                    self._wakeup_requested = False
                    return
                self._polls.waiting_count += 1
                try:
                    await self.wait(self._next_wakeup(deadline))
                finally:
                    self._polls.last_ms = self.clock.now_ms()
                    self._polls.waiting_count -= 1
        finally:
            self._polls.last_ms = self.clock.now_ms()
            if self.rebalances.session is not None:
                self.rebalances.session.end_poll()

    async def _run_pending_work(self, may_start: Callable[[Callback], bool]) -> None:
        """Raise errors from background tasks, run pending rebalance callbacks, and auto-commit if due."""

        def on_callback_due(callback: Callback) -> bool:
            # Iteration must take no records during the callback.
            self.poll_due_ms = 0
            return not self.is_closed and may_start(callback)

        self.cluster.background.check()
        if (auth_error := self.cluster.take_auth_error()) is not None:
            raise auth_error
        await self.rebalances.run_callbacks(on_callback_due)
        self.commits.start_due_commits()
        self._open_records.check()

    def _next_wakeup(self, deadline: Deadline) -> Deadline:
        """Without fetches, no response ends the wait of a poll in time for its next automatic commit."""
        if not (self.commits.is_automatic and self.fetcher.is_idle):
            return deadline
        return Deadline(self.clock, deadline.cap(max(_ITERATION_POLL_MS, self.commits.time_to_automatic_ms())))

    async def wait(self, deadline: Deadline) -> bool:
        """Wait until there may be something new to return. Return False if the deadline passes first."""
        try:
            async with asyncio.timeout(deadline.remaining_ms() / 1000):
                await self.changed.wait()
        except TimeoutError:
            return False
        return True

    def take_list(self, records_max: int) -> list[ConsumerRecord[Any, Any]]:
        records = self.ready.take(records_max)
        return self.last.watch([records])[0] if records else records

    def take_by_partition(self, records_max: int) -> dict[TopicPartition, list[ConsumerRecord[Any, Any]]]:
        by_partition = group_by_partition(self.ready.take(records_max))
        return dict(zip(by_partition, self.last.watch(list(by_partition.values())), strict=True))

    # Positions.

    def rewind(self) -> None:
        self.progress.rewind()
        self.on_positions_changed()

    def on_positions_changed(self, *partitions: TopicPartition) -> None:
        """Wake up the fetch loop and `poll`, and discard the ready records of `partitions`."""
        self.progress.on_moved(partitions)
        self.fetch_loop.wake()
        self.changed.set()

    def _on_metadata(self) -> None:
        self.progress.on_topics(self.cluster.metadata.topics)
        # A waiting poll raises the failure of an authentication or a background job.
        self.changed.set()

    # Checks.

    def check_open(self) -> None:
        if self.is_closed:
            raise closed_error("consumer")
        self.cluster.check_loop()

    def check_not_in_listener(self, method: str) -> None:
        if self.rebalances.listening_task is not None and self.rebalances.listening_task is asyncio.current_task():
            raise listener_error(method)

    def _check_no_holder(self) -> None:
        if self.progress.holder is not None:
            raise RuntimeError("poll cannot be called during run(), which gives every record to its handler")


def _fetcher_settings(config: ConsumerConfig, isolation_level: int) -> FetcherSettings:
    return FetcherSettings(
        auto_offset_reset=RESET_TARGETS[config.reset_policy],
        isolation_level=isolation_level,
        fetch_min_bytes=config.fetch_min_bytes,
        fetch_max_wait_ms=config.fetch_max_wait_ms,
        fetch_max_bytes=config.fetch_max_bytes,
        max_partition_fetch_bytes=config.max_partition_fetch_bytes,
        check_crcs=config.check_crcs,
        client_rack=config.client_rack,
        retry_backoff_ms=config.retry_backoff_ms,
        preferred_replica_ms=config.metadata_max_age_ms,
    )
