"""Runs a handler for the records of a consumer: polls, starts the jobs that `Scheduler` chooses, and reports on them.

The polling task never waits for a handler. Each handler runs in a slot, which is a task that takes jobs until none is
ready. The consumer asks the worker, as its `RecordHolder`, before it returns records and gives up partitions.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextvars import ContextVar
from itertools import islice
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, Protocol

from client.config import ConsumerConfig
from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.batch_scheduler import BatchScheduler
from client.consumer.run.handlers import Handler, UnusableHandler
from client.consumer.run.jobs import Job
from client.consumer.run.options import RunOptions
from client.consumer.run.outcomes import Failure, failure_of
from client.consumer.run.record_scheduler import RecordScheduler
from client.consumer.run.scheduler import AfterFailure, Scheduler
from client.consumer.run.stalls import CHECK_MS, Stalls
from client.errors import timed_out
from client.network.client import Cluster
from client.network.problem_log import log
from client.offsets import OffsetAndMetadata
from client.replay_headers import is_for_other_group
from client.wording import count, describe_exception
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.seams import Timer

if TYPE_CHECKING:
    from client.consumer.run.dead_letters import DeadLetters

_POLL_MS: Final = 1000
#: While enough jobs are ready, polls are so far apart. A full window would otherwise cost a poll for each record.
_BACKLOG_MS: Final = 20
#: For batches, a poll takes the records of so many, because it costs more than its records do.
_POLLS_AT_ONCE: Final = 4
_OVERDUE_WARNINGS_MAX: Final = 10
#: Handlers that never wait may keep the event loop for so long. Heartbeats and fetches then get these iterations.
_TURN_MS: Final = 100
_ITERATIONS_PER_TURN: Final = 10
#: How long a stop waits for the handlers that it has cancelled.
_CANCELLED_MS: Final = 1000
#: How often a stop looks whether the consumer has closed.
_STOP_CHECK_MS: Final = 100
#: A stop that takes longer logs what it waits for.
_STOP_NOTICE_MS: Final = 5000
_EFFECTS: Final = {
    AfterFailure.RETRY: "will be retried",
    AfterFailure.HOLD: "will be retried until a record succeeds, because too many in a row have failed",
    AfterFailure.SPLIT: "will be split",
    AfterFailure.DROP: "will be read again",
}
_HOLDING_ADVICE: Final = (
    "no more records are given up until one succeeds: repair the dependency, or if these records are bad, "
    "let the handler raise BadRecord, or raise dead_letters_in_a_row"
)

#: Set in the tasks and threads of handlers.
worker_of_handler: Final[ContextVar["Worker | None"]] = ContextVar("worker_of_handler", default=None)


class Polled(Protocol):
    """The methods of `Consumer` that a worker calls."""

    @property
    def is_stopped(self) -> bool: ...
    @property
    def assignment(self) -> frozenset[TopicPartition]: ...
    def poll(self, timeout_ms: int, *, max_records: int = ...) -> Awaitable[list[ConsumerRecord[Any, Any]]]: ...
    def wakeup(self) -> None: ...
    def consumed(self) -> dict[TopicPartition, OffsetAndMetadata]: ...
    def commit_async(self, offsets: None, callback: Callable[..., None]) -> None: ...


class Worker:
    """Serves one call of `run`. The consumer must return its records with tickets, and not deserialized."""

    def __init__(
        self,
        consumer: Polled,
        cluster: Cluster,
        config: ConsumerConfig,
        handler: Handler,
        options: RunOptions,
        stalls: Stalls,
        has_backlog: Callable[[], bool | None],
    ) -> None:
        self._consumer = consumer
        self._cluster = cluster
        self._clock = cluster.clock
        self._config = config
        self._handler = handler
        self._options = options
        self._stalls = stalls
        self._has_backlog = has_backlog
        self._totals = totals = stalls.totals
        self.takes_batches = (batching := options.batching) is not None
        self._scheduler: Scheduler = (
            RecordScheduler(options, totals)
            if batching is None
            else BatchScheduler(options, totals, batching, config.acknowledgement_window_records)
        )
        self._stall_ms = options.stall_ms + (0 if batching is None else batching.max_wait_ms)
        self._dead_letters: DeadLetters | None = None
        self._loop = asyncio.get_running_loop()
        #: An ordered set, which keeps the simulation deterministic.
        self._slots: dict[asyncio.Task[None], None] = {}
        #: The timer for `Scheduler.on_time`, and its time.
        self._timer: tuple[Timer, int] | None = None
        #: From this time on, no job starts until the loop has had its turn.
        self._turn_due_ms = self._clock.now_ms() + _TURN_MS
        self._is_turn_scheduled = False
        #: Polls cannot drive the reports, because none ends while a rebalance or the end of the run waits.
        self._report_timer: Timer | None = None
        #: The offsets at the last report without a job.
        self._consumed: dict[TopicPartition, OffsetAndMetadata] = {}
        #: The only task that may poll.
        self.task = asyncio.current_task()
        #: The task that is closing the consumer. If it is a handler's, cancelling it would lose the last commit.
        self.closing_task: asyncio.Task[Any] | None = None
        #: Once the consumer has left its group, waiting for the handlers protects nothing.
        self.is_consumer_closed = False
        #: What `run` raises.
        self.failure: BaseException | None = None
        #: Whether the wait for the handlers is over. The outcome of a handler then counts for nothing.
        self.has_ended = False

    async def run(self) -> None:
        """Work until the consumer is stopped, this call is cancelled, or there is a `failure`."""
        try:
            self._report()
            if (topic := self._options.dead_letter_topic) is not None:
                # Imported late because it loads the producer.
                from client.consumer.run.dead_letters import DeadLetters

                self._dead_letters = DeadLetters(self._cluster, self._config, topic)
                await self._dead_letters.check_topic()
            while not self._consumer.is_stopped and self.failure is None:
                await self._read()
        except Exception as error:
            self._fail(error)
        finally:
            await self._end()

    @property
    def trouble(self) -> KafkaError | None:
        """What shows that records do not get done. Any thread may read it."""
        return self._stall() or next((error for _, error in self._overdue_jobs()), None)

    def check_handlers_ended(self) -> None:
        """Raise RuntimeError if another run could overtake a handler of this one."""
        for job in self._scheduler.running:
            raise RuntimeError(f"a handler of the last run() is still running, for {job.place}: wait for its end")

    # The methods of `RecordHolder`.

    def room(self, partition: TopicPartition) -> int:
        return sys.maxsize if self._scheduler.has_room(partition) else 0

    def holds_records(self, partition: TopicPartition) -> bool:
        return self._scheduler.has_jobs(partition)

    def on_revoked(self, partitions: Collection[TopicPartition]) -> None:
        self._scheduler.revoke(partitions)
        self._loop.call_soon(self._on_jobs_dropped)

    def has_records_in_flight(self, partitions: Collection[TopicPartition]) -> bool:
        return not self.has_ended and any(job.is_in(partitions) for job in self._scheduler.running)

    def on_given_up(self, partitions: Collection[TopicPartition]) -> None:
        for job in () if self.has_ended else self._scheduler.running:
            if job.is_in(partitions):
                self._cluster.problems.warn(
                    ("running", job.partition),
                    f"the handler is still running for {job.place}, whose partition this consumer has given up, so "
                    f"the record will be read again -> {self._advice_for_more_time}",
                )

    # Jobs.

    async def _read(self) -> None:
        if self.takes_batches:
            records = await self._consumer.poll(_POLL_MS, max_records=_POLLS_AT_ONCE * self._config.max_poll_records)
        else:
            records = await self._consumer.poll(_POLL_MS)
        self._on_polled(records)
        ready_count, polled_count = self._scheduler.ready_count, len(records)
        # Records that outlive the next poll cost the garbage collector more than their reading.
        del records
        if ready_count > 2 * self._options.concurrency and polled_count < self._config.max_poll_records:
            await self._clock.sleep_ms(_BACKLOG_MS)
        elif ready_count and self.takes_batches:
            await asyncio.sleep(0)

    def _on_polled(self, records: list[ConsumerRecord]) -> None:
        assignment = self._consumer.assignment
        self._scheduler.partition_count = max(1, len(assignment))
        if (letters := self._dead_letters) is not None and any(each.topic == letters.topic for each in assignment):
            raise ValueError(f"dead_letter_topic is {letters.topic}, which this consumer reads: choose another topic")
        self._scheduler.add(records, self._replayed_for_others(records), self._clock.now_ms())
        self._on_schedule_changed()

    def _replayed_for_others(self, records: list[ConsumerRecord]) -> list[ConsumerRecord]:
        return [
            record
            for record in filter(attrgetter("headers"), records)
            if is_for_other_group(self._config.group_id, record.topic, record.key, record.value, record.headers)
        ]

    def _on_jobs_dropped(self) -> None:
        self._start_slots()
        self._wake_if_room()

    def _start_slots(self) -> None:
        if self._scheduler.ready_count and self._may_start(self._clock.now_ms()):
            for _ in range(min(self._scheduler.ready_count, self._options.concurrency - len(self._slots))):
                slot = self._loop.create_task(self._take_jobs(), name="consumer handler")
                self._slots[slot] = None
                slot.add_done_callback(self._on_slot_done)

    def _on_slot_done(self, slot: "asyncio.Task[None]") -> None:
        del self._slots[slot]
        if not slot.cancelled() and (error := slot.exception()) is not None:
            self._fail(error)
        self._start_slots()

    def _may_start(self, now_ms: int) -> bool:
        if now_ms < self._turn_due_ms:
            return not self._consumer.is_stopped
        if not self._is_turn_scheduled:
            self._is_turn_scheduled = True
            self._loop.call_soon(self._count_down_turn, _ITERATIONS_PER_TURN)
        return False

    def _count_down_turn(self, iterations: int) -> None:
        if iterations:
            self._loop.call_soon(self._count_down_turn, iterations - 1)
        else:
            # The turn begins with its first slot, because other tasks may keep the loop for longer than a turn.
            self._turn_due_ms, self._is_turn_scheduled = sys.maxsize, False
            self._start_slots()

    async def _take_jobs(self) -> None:
        scheduler, call, read_clock, totals = self._scheduler, self._handler.call, self._clock.now_ms, self._totals
        worker_of_handler.set(self)
        self._turn_due_ms = min(self._turn_due_ms, read_clock() + _TURN_MS)
        while self._may_start(now_ms := read_clock()) and (job := scheduler.start_next(now_ms)) is not None:
            try:
                await call(job.item)
            except GeneratorExit:
                raise
            except BaseException as error:
                await self._on_failed(job, error)
                # The task may be marked as cancelled, so the next job gets another.
                return
            if self.has_ended:
                self._finish(job, is_done=False)
                return
            totals.handled_records += len(job.item) if self.takes_batches else 1
            if scheduler.on_succeeded(job):
                self._on_schedule_changed()
            if scheduler.has_new_room:
                self._wake_if_room()

    def _finish(self, job: Job, *, is_done: bool) -> None:
        self._scheduler.finish(job, is_done=is_done and not self.has_ended)
        self._wake_if_room()

    async def _on_failed(self, job: Job, error: BaseException) -> None:
        failure = failure_of(error, job)
        if isinstance(error, asyncio.CancelledError):
            # A program that shuts down may cancel all its tasks, which says nothing about the record.
            if self._consumer.is_stopped or (self.task is not None and self.task.cancelling()):
                failure = Failure.OUTAGE
            cancellation, error = error, RuntimeError("the handler was cancelled")
            error.__cause__ = cancellation
        if self.has_ended:
            self._finish(job, is_done=False)
        elif isinstance(error, UnusableHandler) or not isinstance(error, Exception):
            self._fail(error)
            self._finish(job, is_done=False)
        else:
            now_ms = self._clock.now_ms()
            outcome = self._scheduler.on_failed(job, failure, now_ms, self._cluster.rng.random())
            is_given_up = outcome is AfterFailure.GIVE_UP
            cause, retry_ms = f"{job.place}: {describe_exception(error)}", job.failures.retry_ms if job.failures else 0
            self._stalls.on_failure(now_ms, retry_ms, cause, is_given_up=is_given_up)
            if is_given_up:
                await self._give_up(job, error)
                if failure is Failure.UNEXPLAINED and self._totals.dead_letters_in_a_row:
                    self._commit_now()
            else:
                self._warn_of_failure(job, error, _EFFECTS[outcome])
                self._on_schedule_changed()
                self._wake_if_room()

    async def _give_up(self, job: Job, error: Exception) -> None:
        is_written, note = False, "-> fix the handler, or pass dead_letter_topic to continue after such records"
        if self._dead_letters is not None:
            try:
                await self._dead_letters.write(job.records[0], error, job.attempts)
                self._totals.dead_records += 1
                is_written = True
                self._warn_of_failure(job, error, f"is now in the dead-letter topic {self._dead_letters.topic}")
            except (Exception, asyncio.CancelledError) as write_error:
                note = f"its dead letter could not be written: {describe_exception(write_error)}"
        if not (is_written or job.is_revoked or self.has_ended or self.failure is not None):
            attempts = count(job.attempts, "attempt")
            error.add_note(f"run() has given up {job.place} after {attempts}, and has not committed that record")
            error.add_note(note)
            self._fail(error)
        self._finish(job, is_done=is_written)

    def _commit_now(self) -> None:
        """Even a killed process must leave its number of dead letters in a row. Automatic commits retry this."""
        if not (self._scheduler.is_stopped or self._consumer.is_stopped):
            self._consumer.commit_async(None, lambda *_: None)

    def _on_schedule_changed(self) -> None:
        """A timer that is too early stays, because it does no harm."""
        if (due_ms := self._scheduler.next_due_ms) is not None and (self._timer is None or due_ms < self._timer[1]):
            self._cancel_timer()
            self._timer = self._clock.call_later_ms(max(0, due_ms - self._clock.now_ms()), self._on_due), due_ms
        self._start_slots()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer[0].cancel()
            self._timer = None

    def _on_due(self) -> None:
        self._timer = None
        self._scheduler.on_time(self._clock.now_ms())
        self._on_schedule_changed()

    def _wake_if_room(self) -> None:
        if self._scheduler.has_new_room:
            self._scheduler.has_new_room = False
            self._consumer.wakeup()

    # The end.

    def _fail(self, error: BaseException) -> None:
        """End the run. Only its first failure is raised."""
        if self.failure is None:
            self.failure = error
            self._scheduler.stop()
            self._consumer.wakeup()

    async def _end(self) -> None:
        """Drop the jobs that have not started, and wait for the others. A cancellation ends that wait."""
        self._scheduler.stop()
        self._cancel_timer()
        try:
            await self._wait_for_handlers()
        finally:
            self.has_ended = True
            if self._report_timer is not None:
                self._report_timer.cancel()
            self._stalls.on_run_ended(self._clock.now_ms())
            for job in self._scheduler.running:
                log.warning(
                    "run() is ending while the handler is still running for %s, so the record will be read again -> %s",
                    job.place,
                    self._advice_for_more_time,
                )
            try:
                if self._handler.is_cancellable:
                    for slot in self._slots:
                        if slot is not self.closing_task:
                            slot.cancel()
                    await self._wait_for_slots(_CANCELLED_MS)
            finally:
                self._handler.close()
                if self._dead_letters is not None:
                    await self._dead_letters.close()

    async def _wait_for_handlers(self) -> None:
        deadline, notice = self._cluster.deadline(self._config.handler_wait_ms), self._cluster.deadline(_STOP_NOTICE_MS)
        while self._slots and not self.is_consumer_closed:
            await self._wait_for_slots(deadline.cap(_STOP_CHECK_MS))
            if not deadline.remaining_ms():
                return
            if not notice.remaining_ms() and (job := next(iter(self._scheduler.running), None)):
                text = f"run() waits up to {deadline.remaining_ms() // 1000} s more for the handler of {job.place}"
                self._cluster.problems.warn("stop", f"{text} -> a second signal or cancellation ends the wait")

    async def _wait_for_slots(self, timeout_ms: int) -> None:
        if self._slots:
            await asyncio.wait(self._slots, timeout=timeout_ms / 1000)

    # Reports.

    @property
    def _advice_for_more_time(self) -> str:
        if self._config.names_acknowledgement_wait:
            return "if handlers need more time, raise or remove acknowledgement.wait.ms"
        return "give the handler's calls a timeout, or raise max.poll.interval.ms"

    def _report(self) -> None:
        self._report_timer = self._clock.call_later_ms(CHECK_MS, self._report)
        has_jobs = bool(self._scheduler.size_bytes or self._scheduler.running)
        self._stalls.on_checked(self._clock.now_ms(), is_waiting=has_jobs or self._is_reading_stuck())
        if (stall := self._stall()) is not None:
            totals = self._totals
            counts = f"{count(totals.handled_records, 'record')} handled, {count(totals.dead_records, 'dead letter')}"
            self._cluster.problems.warn("stall", f"run() makes no progress ({counts} so far): {stall}")
        # In an outage, thousands of records are overdue.
        for job, error in islice(self._overdue_jobs(), _OVERDUE_WARNINGS_MAX):
            self._cluster.problems.warn(("overdue", job.number), str(error))

    def _is_reading_stuck(self) -> bool | None:
        """Reading past aborted records, or past those that were replayed for other groups, is progress too."""
        before, self._consumed = self._consumed, self._consumer.consumed()
        if any(at.offset != before.get(partition, at).offset for partition, at in self._consumed.items()):
            return False
        return self._has_backlog()

    def _stall(self) -> KafkaError | None:
        advice = _HOLDING_ADVICE if self._scheduler.is_holding else "fix the cause of that exception"
        is_retrying = bool(self._scheduler.failing)
        return self._stalls.trouble(self._clock.now_ms(), self._stall_ms, is_retrying=is_retrying, advice=advice)

    def _overdue_jobs(self) -> Iterator[tuple[Job, KafkaError]]:
        """Other records may succeed meanwhile, for example because they do not need the dependency that is down."""
        now_ms, interval_ms = self._clock.now_ms(), self._config.max_poll_interval_ms
        for job in self._scheduler.started_by(now_ms - min(interval_ms, self._stall_ms)):
            if now_ms - job.started_ms < interval_ms and not (job.failures and job.failures.is_unlimited):
                continue
            if self._scheduler.is_recovering(job, now_ms - interval_ms):
                continue
            if job.attempts == 1 and job in self._scheduler.running:
                state, advice = "running", "give its calls a timeout, or raise max.poll.interval.ms"
            else:
                state, advice = "retried", "fix the cause of its failures, or let the handler raise BadRecord"
            reason = f"the handler has been {state} for {(now_ms - job.started_ms) // 1000} s, and commits wait for it"
            yield job, timed_out(job.place, reason, advice)

    def _warn_of_failure(self, job: Job, error: Exception, effect: str) -> None:
        self._cluster.problems.warn(
            ("handler", type(error), effect),
            f"attempt {job.attempts} has failed for {job.place}, which {effect}: {describe_exception(error)}",
        )
