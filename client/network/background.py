"""The owner of a client's background tasks.

A program may cancel every task of its loop, as `asyncio.run` does at its end, and then use the client in a `finally`
clause. So a `Job` ends only when its function returns or the client stops it. A cancelled job runs again. A job that
has raised runs again once a call has reported its exception.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any, Final

from cluster.seams import Clock, Timer

#: A cancelled job waits so long, so that a program that is about to close its loop finds no new task.
_RESTART_MS: Final = 20
#: A task may start others while it ends, as the producer does for its last records.
_END_ROUNDS_MAX: Final = 3
#: A request and its response take several iterations of the event loop.
_ITERATIONS_PER_REQUEST: Final = 10
#: A program that has kept the loop for so long may have delayed a heartbeat.
_BUSY_MS: Final = 50


class Job:
    """Background work. Its function must be able to start again after a cancellation at any await."""

    def __init__(self, owner: "Background", run: Callable[[], Awaitable[None]], name: str) -> None:
        self._owner = owner
        self._run = run
        self._name = name
        self._task: asyncio.Task[None] | None = None
        self._restart: Timer | None = None
        self._has_begun = False
        self._ended = asyncio.Event()

    @property
    def has_ended(self) -> bool:
        return self._ended.is_set()

    def start(self) -> None:
        """Run the job now, unless it is running, has ended, or has an unreported exception."""
        owner = self._owner
        if (self._task is not None and not self._task.done()) or self.has_ended or self in owner._failures:
            return
        if owner._is_closed:
            self.stop()
            return
        self._has_begun = False
        owner._jobs[self] = None
        self._task = owner.own(asyncio.create_task(self._attempt(), name=self._name))
        self._task.add_done_callback(self._on_done)

    def stop(self) -> None:
        """End the job for good. Idempotent."""
        self._end()
        if self._task is not None:
            self._task.cancel()

    async def wait(self) -> None:
        """Wait until the job has ended."""
        self.start()
        await self._ended.wait()

    async def _attempt(self) -> None:
        if asyncio.current_task() is not self._task:
            # An eager task runs inside `start`, whose caller may be in the middle of a change.
            await asyncio.sleep(0)
        self._has_begun = True
        await self._owner._watch_loop()
        try:
            await self._run()
        except Exception as error:
            self._owner._failures[self] = error
            self._owner._on_failure()
        else:
            self._end()

    def _end(self) -> None:
        self._ended.set()
        self._owner._jobs.pop(self, None)
        self._cancel_restart()

    def _on_done(self, task: "asyncio.Task[None]") -> None:
        if task is self._task and not self.has_ended:
            if self._has_begun:
                self._start_later()
            else:
                self.start()

    def _start_later(self) -> None:
        self._cancel_restart()
        self._restart = self._owner._clock.call_later_ms(_RESTART_MS, self.start)

    def _cancel_restart(self) -> None:
        if self._restart is not None:
            self._restart.cancel()
            self._restart = None


class Background:
    """`on_failure` is called when a job has raised, so that waiting calls can `check`."""

    def __init__(self, clock: Clock, on_failure: Callable[[], None]) -> None:
        self._clock = clock
        self._on_failure = on_failure
        # These are ordered sets, which keep the simulation deterministic.
        self._jobs: dict[Job, None] = {}
        self._tasks: dict[asyncio.Task[Any], None] = {}
        self._failures: dict[Job, Exception] = {}
        self._loop_watch: AsyncGenerator[None, None] | None = None
        self._yielded_ms = 0
        self._is_closed = False

    def job(self, run: Callable[[], Awaitable[None]], name: str) -> Job:
        """Return a job that has not started. This needs no running loop."""
        return Job(self, run, name)

    def start(self, run: Callable[[], Awaitable[None]], name: str) -> Job:
        job = Job(self, run, name)
        job.start()
        return job

    def own(self, task: "asyncio.Task[Any]") -> "asyncio.Task[Any]":
        """End `task` with the client. A caller that awaits it must handle its cancellation and its exception."""
        self._tasks[task] = None
        task.add_done_callback(self._tasks.pop)
        return task

    @property
    def is_in_use(self) -> bool:
        return bool(self._jobs)

    @property
    def failure(self) -> Exception | None:
        """The exception that `check` would raise."""
        return next(iter(self._failures.values()), None)

    def check(self) -> None:
        """Raise the exception of a job, once."""
        if self._failures:
            job = next(iter(self._failures))
            job._start_later()
            raise self._failures.pop(job)

    async def let_run(self) -> None:
        """Give the jobs their turn, because the program may never wait for anything else."""
        is_busy = self._clock.now_ms() - self._yielded_ms >= _BUSY_MS
        for _ in range(_ITERATIONS_PER_REQUEST if is_busy else 1):
            await asyncio.sleep(0)
        self._yielded_ms = self._clock.now_ms()

    async def close(self) -> None:
        """End everything. That takes effect before the first await, so a cancellation cannot prevent it."""
        self._is_closed = True
        for job in list(self._jobs):
            job._end()
        if self._loop_watch is not None and not self._loop_watch.ag_running:  # type: ignore[attr-defined]
            await self._loop_watch.aclose()
        await self._end_tasks()

    async def _end_tasks(self) -> None:
        for _ in range(_END_ROUNDS_MAX):
            if tasks := [task for task in self._tasks if task.cancel()]:
                await asyncio.wait(tasks)

    async def _watch_loop(self) -> None:
        if self._loop_watch is None:
            self._loop_watch = self._until_loop_ends()
            await anext(self._loop_watch)

    async def _until_loop_ends(self) -> AsyncGenerator[None, None]:
        """End the tasks that have started since `asyncio.run` cancelled all. It closes generators after that."""
        try:
            yield
        finally:
            if not self._is_closed:
                await self._end_tasks()
                for job in self._jobs:
                    job._cancel_restart()
