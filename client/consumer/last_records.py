"""Decides whether `close` leaves out the last records returned, and warns where a commit may skip records.

Whether work is done cannot be read from a task. So the state of a worker never moves a running consumer.
"""

import asyncio
from typing import Any, Final

from client.consumer.progress import Progress
from client.consumer.ready_records import ReadyRecords
from client.consumer.workers import Caller, Raised, State, Worker
from client.network.problem_log import ProblemLog

_STORE: Final = "set enable.auto.offset.store=false, and call store_offsets after the work"
_INTERRUPTED: Final = (
    "a task has failed or was cancelled after it got records, and the consumer goes on after those records "
    "-> if they may be unhandled, call rewind() before the next poll or commit"
)
_SHARED: Final = (
    "a task asks for records while another may still work on earlier ones, which automatic commits now include "
    f"-> read in one task, or {_STORE}"
)
_LEFT_OUT: Final = (
    "the last records returned are not committed, and will be read again, because {} "
    "-> if they are handled, call commit() before the consumer closes"
)
_INCLUDED: Final = (
    "the last records returned are committed, although {} "
    f"-> if they are handled, call commit() first; otherwise call rewind() first, or {_STORE}"
)


class LastRecords:
    """`commits_returned` says whether automatic commits include records that the program has not marked."""

    def __init__(
        self, progress: Progress, ready: ReadyRecords, problems: ProblemLog, *, commits_returned: bool
    ) -> None:
        self._progress = progress
        self._ready = ready
        self._problems = problems
        self._commits_returned = commits_returned
        #: The worker of `ready.in_hand`.
        self.worker = Worker(Caller(None, Raised()))
        self._by_task: dict[asyncio.Task[Any], Worker] = {}
        #: The warning about the end of reading. It is logged only if a commit of the positions follows.
        self._end_warning = ""

    def on_request(self, asker: Caller) -> None:
        """`asker` wants more records, so all earlier ones count as handled."""
        task, former = asker.identity, self.worker
        if self._ready.in_hand and task is not former.identity:
            self.warn_if_interrupted()
            former.is_overtaken = isinstance(former.identity, asyncio.Task) and former.state is State.RUNNING
            if former.is_overtaken and self._commits_returned:
                self._warn(_SHARED)
        self.worker, self._ready.in_hand, self._end_warning = Worker(asker), (), ""
        if isinstance(task, asyncio.Task):
            if task not in self._by_task:
                task.add_done_callback(self._on_task_ended)
            self._by_task[task] = self.worker

    def _on_task_ended(self, task: "asyncio.Task[Any]") -> None:
        if (worker := self._by_task.pop(task, None)) is not None:
            worker.release_task()
            if worker.is_overtaken and worker.state is State.INTERRUPTED:
                self._warn(_INTERRUPTED)

    def warn_if_interrupted(self) -> None:
        if self.worker.state is State.INTERRUPTED and self._progress.unfinished():
            self._warn(_INTERRUPTED)

    def on_positions_committed(self) -> None:
        if self._end_warning:
            self._warn(self._end_warning)

    def on_block_left(self, handling: Raised) -> None:
        if handling.failure_id:
            self.leave_out("an exception has left the consumer's block")

    def on_end(self, closer: Caller, *, is_stopped: bool) -> None:
        """The program gives up all partitions."""
        state, is_other = self.worker.state, closer.identity is not self.worker.identity
        # A program may do all its reading inside the handler of an earlier exception.
        has_failed = closer.raised.failure_id not in (0, self.worker.failure_id)
        if is_other and state is State.RUNNING:
            self.leave_out("the task or thread that got them is still running")
        elif is_other and state is State.INTERRUPTED:
            self.leave_out("the task that got them has failed or was cancelled")
        elif has_failed and not (is_stopped and state is State.ENDED):
            self.leave_out("the program is handling an exception")
        elif has_failed or closer.raised.is_normal_exit or state is State.INTERRUPTED:
            self._include("sys.exit, an exception or a cancellation may have ended their work")
        elif state is State.RETURNED:
            self._include("the task or thread that got them may have returned them to another")
        self._ready.in_hand = ()
        while self._by_task:
            self._by_task.popitem()[0].remove_done_callback(self._on_task_ended)
        self.worker.release_task()

    def leave_out(self, reason: str) -> None:
        if self._progress.rewind():
            self._end_warning = _LEFT_OUT.format(reason)

    def _include(self, doubt: str) -> None:
        if self._progress.unfinished():
            self._end_warning = _INCLUDED.format(doubt)

    def _warn(self, text: str) -> None:
        self._problems.warn(text, text)
