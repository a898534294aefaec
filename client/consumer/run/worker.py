"""Runs a handler for the records of a `Source`: reads, starts the jobs that the scheduler chooses, and reports on them.

The reading task never waits for a handler. Each handler runs in a slot, which is a task that takes jobs until none is
ready. A job whose handler has failed, or has sent records, takes that task with it, and a new one takes its place.
"""

import asyncio
import sys
from contextvars import ContextVar
from typing import Final

from client.consumer.run.handlers import Handler, UnusableHandler
from client.consumer.run.jobs import Job
from client.consumer.run.outcomes import Failure, failure_of
from client.consumer.run.scheduler import AfterFailure
from client.consumer.run.source import Member, NoDeadLetter, Source
from client.consumer.run.status import CHECK_MS
from client.network.problem_log import log
from client.producer.handler_sends import HandlerSends, handler_sends
from client.wording import count, describe_exception
from cluster.ids import TopicPartition
from cluster.seams import Timer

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
    AfterFailure.HOLD: "will be retried, because too many records in a row have failed",
    AfterFailure.SPLIT: "will be split",
    AfterFailure.DROP: "will be delivered again",
}
SLOW_HANDLER_ADVICE: Final = "give the handler's calls a timeout, or raise max.poll.interval.ms"

#: Set in the tasks and threads of handlers.
source_of_handler: Final[ContextVar[Source | None]] = ContextVar("source_of_handler", default=None)


class Worker:
    """Serves one call of `run`."""

    def __init__(self, source: Source, handler: Handler, member: Member) -> None:
        self._source = source
        self._scheduler = source.scheduler
        self._handler = handler
        self._member = member
        self._cluster = member.cluster
        self._clock = member.cluster.clock
        self._status = member.status
        self._loop = asyncio.get_running_loop()
        self._reading_task = asyncio.current_task()
        #: An ordered set, which keeps the simulation deterministic.
        self._slots: dict[asyncio.Task[None], None] = {}
        #: The timer for `Scheduler.on_time`, and its time.
        self._timer: tuple[Timer, int] | None = None
        #: From this time on, no job starts until the loop has had its turn.
        self._turn_due_ms = self._clock.now_ms() + _TURN_MS
        self._is_turn_scheduled = False
        #: Reads cannot drive the checks, because none ends while a listener or the end of the run waits.
        self._check_timer: Timer | None = None
        #: What `run` raises.
        self.failure: BaseException | None = None
        #: Whether the wait for the handlers is over. The outcome of a handler then counts for nothing.
        self._has_ended = False

    async def run(self) -> None:
        """Work until the consumer is stopped, this call is cancelled, or there is a `failure`."""
        try:
            self._check_health()
            await self._source.open()
            while not self._member.is_stopped and self.failure is None:
                await self._source.read()
                self._on_schedule_changed()
        except Exception as error:
            self._fail(error)
        finally:
            try:
                await self._end()
            finally:
                await self._source.close()

    def check_handlers_ended(self) -> None:
        """Raise RuntimeError if another run could overtake a handler of this one."""
        if (job := next(iter(self._scheduler.running), None)) is not None:
            raise RuntimeError(f"a handler of the last run() is still running, for {job.place}: wait for its end")

    # Slots.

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

    def _start_slots(self) -> None:
        scheduler = self._scheduler
        if scheduler.ready_count and self._may_start():
            free_count = scheduler.concurrency + len(scheduler.sending) - len(self._slots)
            for _ in range(min(scheduler.ready_count, free_count)):
                slot = self._loop.create_task(self._take_jobs(), name="consumer handler")
                self._slots[slot] = None
                slot.add_done_callback(self._on_slot_done)
        self._wake_if_room()

    def _wake_if_room(self) -> None:
        if self._scheduler.has_new_room:
            self._scheduler.has_new_room = False
            self._source.wakeup()

    def _on_slot_done(self, slot: "asyncio.Task[None]") -> None:
        del self._slots[slot]
        if not slot.cancelled() and (error := slot.exception()) is not None:
            self._fail(error)
        self._on_schedule_changed()

    def _may_start(self) -> bool:
        if self._clock.now_ms() < self._turn_due_ms:
            return not self._member.is_stopped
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

    # Jobs.

    async def _take_jobs(self) -> None:
        scheduler, call = self._scheduler, self._handler.call
        source_of_handler.set(self._source)
        self._turn_due_ms = min(self._turn_due_ms, self._clock.now_ms() + _TURN_MS)
        while self._may_start() and (job := scheduler.start_next()) is not None:
            handler_sends.set(sent := HandlerSends())
            try:
                await call(job.item)
                job.check_result()
            except GeneratorExit:
                raise
            except BaseException as error:
                # The task may be marked as cancelled, so the next job gets another.
                await self._conclude(job, sent, error)
                return
            if sent.sends or self._has_ended:
                await self._conclude(job, sent, None)
                return
            sent.is_open = False
            self._on_succeeded(job)

    async def _conclude(self, job: Job, sent: HandlerSends, error: BaseException | None) -> None:
        """Wait for the handler's sends, and act on the outcome of the attempt."""
        sent.is_open = False
        if sent.sends and not self._has_ended and isinstance(error, Exception | None):
            self._scheduler.on_sending(job)
            self._start_slots()
            try:
                await sent.wait()
            except asyncio.CancelledError as cancellation:
                error = cancellation
            self._scheduler.sending.remove(job)
            if error is None:
                error = sent.take_error()
        if self._has_ended:
            self._scheduler.finish(job, is_done=False)
        elif error is None:
            self._on_succeeded(job)
        else:
            await self._on_failed(job, error)

    def _on_succeeded(self, job: Job) -> None:
        self._status.totals.handled_records += len(job.records)
        if self._scheduler.on_succeeded(job):
            self._on_schedule_changed()
        elif self._scheduler.has_new_room:
            self._wake_if_room()

    async def _on_failed(self, job: Job, error: BaseException) -> None:
        failure = failure_of(error, job.records)
        if isinstance(error, asyncio.CancelledError):
            # A program that shuts down may cancel all its tasks, which says nothing about the record.
            if self._member.is_stopped or (self._reading_task is not None and self._reading_task.cancelling()):
                failure = Failure.OUTAGE
            cancellation, error = error, RuntimeError("the handler was cancelled")
            error.__cause__ = cancellation
        if isinstance(error, UnusableHandler) or not isinstance(error, Exception):
            self._fail(error)
            self._scheduler.finish(job, is_done=False)
            return
        cause, chance = describe_exception(error), self._cluster.rng.random()
        outcome = self._scheduler.on_failed(job, failure, cause, self._clock.now_ms(), chance)
        if outcome is AfterFailure.GIVE_UP:
            await self._give_up(job, error)
        else:
            self._warn_of_failure(job, error, _EFFECTS[outcome])

    async def _give_up(self, job: Job, error: Exception) -> None:
        try:
            whereabouts = await self._source.give_up(job, error)
        except NoDeadLetter as note:
            if not (job.is_revoked or self._has_ended or self.failure is not None):
                attempts = count(job.attempts, "attempt")
                error.add_note(f"run() has given up {job.place} after {attempts}, and has not committed that record")
                error.add_note(str(note))
                self._fail(error)
            self._scheduler.finish(job, is_done=False)
        else:
            self._warn_of_failure(job, error, whereabouts)
            self._scheduler.finish(job, is_done=not self._has_ended)

    def _warn_of_failure(self, job: Job, error: Exception, effect: str) -> None:
        self._cluster.problems.warn(
            ("handler", type(error), effect),
            f"attempt {job.attempts} has failed for {job.place}, which {effect}: {describe_exception(error)}",
        )

    # The end.

    def _fail(self, error: BaseException) -> None:
        """End the run. Only its first failure is raised."""
        if self.failure is None:
            self.failure = error
            self._scheduler.stop()
            self._source.wakeup()

    async def _end(self) -> None:
        """Drop the jobs that have not started, and wait for the others. A cancellation ends that wait."""
        self._scheduler.stop()
        try:
            await self._wait_for_handlers()
        finally:
            self._has_ended = True
            self._cancel_timer()
            if self._check_timer is not None:
                self._check_timer.cancel()
            for job in self._scheduler.running:
                text = "run() is ending while the handler is still running for %s, so the record will be read again"
                log.warning(text + " -> %s", job.place, SLOW_HANDLER_ADVICE)
            try:
                if self._handler.is_cancellable:
                    for slot in self._slots:
                        if slot is not self._member.closing_task:
                            slot.cancel()
                    await self._wait_for_slots(_CANCELLED_MS)
            finally:
                self._handler.close()

    async def _wait_for_handlers(self) -> None:
        deadline, notice = self._cluster.deadline(self._source.handler_wait_ms), self._cluster.deadline(_STOP_NOTICE_MS)
        while self._slots and not self._member.has_left:
            await self._wait_for_slots(deadline.cap(_STOP_CHECK_MS))
            if not deadline.remaining_ms():
                return
            if not notice.remaining_ms() and (job := next(iter(self._scheduler.running), None)):
                text = f"run() waits up to {deadline.remaining_ms() // 1000} s more for the handler of {job.place}"
                self._cluster.problems.warn("stop", f"{text} -> a second signal or cancellation ends the wait")

    async def _wait_for_slots(self, timeout_ms: int) -> None:
        if self._slots:
            await asyncio.wait(self._slots, timeout=timeout_ms / 1000)

    # Health.

    def _check_health(self) -> None:
        self._check_timer = self._clock.call_later_ms(CHECK_MS, self._check_health)
        self._status.on_checked(self._clock.now_ms(), self._source.stall_ms, self._source.standings(), self._explain)
        if (stall := self._status.stall) is not None:
            totals = self._status.totals
            counts = f"{count(totals.handled_records, 'record')} handled, {count(totals.dead_records, 'dead letter')}"
            self._cluster.problems.warn("stall", f"run() is stuck ({counts} so far): {stall}")

    def _explain(self, partition: TopicPartition | None) -> str:
        """Return the likely reason why a partition is stuck."""
        scheduler = self._scheduler
        if (known := self._source.known_cause(partition)) is not None:
            return str(known)
        if partition is None:
            return "the group has not assigned the partitions -> look for a member or a listener that hangs"
        if (job := scheduler.oldest_started(partition)) is None:
            return "records are waiting -> look for an open transaction, a listener that hangs, or busy handlers"
        if job.failures is not None:
            return f"the handler has failed for {job.place}: {job.failures.cause} -> {scheduler.failure_advice}"
        if job in scheduler.sending:
            return f"the sends for {job.place} are not acknowledged -> look at the producer's trouble"
        return f"the handler is still running for {job.place} -> give its calls a timeout, or raise stall_ms"
