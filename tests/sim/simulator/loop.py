"""An asyncio event loop in virtual time, on which processes can be killed and paused at any await.

A context variable holds the current process, so the tasks, timers and future callbacks that a process schedules belong
to it automatically. After `kill`, none of its steps runs, not even a `finally` block. While it is paused, its steps are
queued until it resumes. The loop never reads the real clock, and runs executor jobs itself instead of in threads.
"""

import asyncio
import contextvars
import functools
import zlib
from collections import deque
from collections.abc import Callable, Coroutine
from heapq import heapify, heappop, heappush
from typing import Any, Final

from mypy_extensions import mypyc_attr

from client.producer import exit_code

# The producers of a killed process are never closed, which must not fail the simulator's own exit.
exit_code.is_enabled = False

PROCESS: Final[contextvars.ContextVar["Process | None"]] = contextvars.ContextVar("process", default=None)

#: This many steps without time advancing count as a busy loop.
STEPS_AT_ONCE_MAX: Final = 200_000
#: Finished tasks are pruned when a process has this many tasks.
_TASKS_SWEEP: Final = 512
#: Cancelled timers are pruned after this many new timers.
_TIMERS_SWEEP: Final = 1024
#: The virtual duration of an executor job.
_THREAD_S: Final = 0.05


@mypyc_attr(native_class=False)  # mypyc cannot compile subclasses of these two exceptions.
class Violation(AssertionError):
    """An invariant does not hold. The message begins with the invariant's name."""


@mypyc_attr(native_class=False)
class ProcessExit(BaseException):
    """Ends the current process in the middle of a step. The process must have no further external effects."""


class Step:
    """A scheduled callback. It replaces asyncio's handles, which are several times slower."""

    __slots__ = ("arguments", "callback", "context")

    def __init__(self, callback: Any, arguments: Any, context: contextvars.Context | None) -> None:
        #: None once it is cancelled.
        self.callback = callback
        self.arguments = arguments
        self.context = contextvars.copy_context() if context is None else context

    def cancel(self) -> None:
        self.callback = self.arguments = None

    def cancelled(self) -> bool:
        return self.callback is None


class Process:
    """One incarnation of a process. `machine` is the name of the machine that it runs on."""

    def __init__(self, name: str, machine: str) -> None:
        self.name = name
        self.machine = machine
        self.alive = True
        self.paused = False
        self.held: deque[Step] = deque()
        #: Strong references, because collecting a killed coroutine would run its `finally` blocks.
        self.tasks: list[asyncio.Task[Any]] = []
        #: Called after each step of the process.
        self.on_step: Callable[[], None] | None = None
        #: Whether the process died in the middle of a step, leaving its changes half done.
        self.dies_in_step = False
        #: Callbacks that run once when the process dies.
        self.on_death: list[Callable[[], None]] = []
        #: Ends the process from within, in the middle of a step.
        self.crash: Callable[[], None] = lambda: None
        self._context = contextvars.Context()
        self._context.run(PROCESS.set, self)

    def __repr__(self) -> str:
        return self.name

    def context(self) -> contextvars.Context:
        """Return a context whose code belongs to this process."""
        return self._context.copy()


class SimLoop(asyncio.BaseEventLoop):
    """Time stands still while a step runs, and jumps to the next timer when no step is ready."""

    # Attributes of asyncio's base class.
    _stopping: bool

    def __init__(self) -> None:
        super().__init__()
        self._now_s = 0.0
        self.steps = 0
        #: A checksum of all noted events. Runs of the same seed have the same trace.
        self.trace = 0
        #: An exception that the loop raises before its next step.
        self.failure: BaseException | None = None
        #: Serves `create_server` and `create_connection`.
        self.tcp: Any = None
        self._steps_at_once = 0
        #: The steps of the next iteration.
        self._due: list[Step] = []
        #: (time, number, timer): timers of one instant run in the order in which they were set.
        self._timers: list[Any] = []
        self._timers_set = 0
        self._processes: list[Process] = []
        self.set_task_factory(self._make_task)

    def time(self) -> float:
        return self._now_s

    def note(self, *event: object) -> None:
        """Add `event` to the trace."""
        self.trace = zlib.crc32(repr((round(self._now_s, 9), *event)).encode(), self.trace)

    # Processes

    def new_process(self, name: str, machine: str) -> Process:
        process = Process(name, machine)
        self._processes.append(process)
        return process

    def spawn(self, process: Process, coroutine: Coroutine[Any, Any, Any], name: str) -> asyncio.Task[Any]:
        """Run `coroutine` as a task of `process`."""
        return self.create_task(coroutine, name=name, context=process.context())

    def kill(self, process: Process) -> None:
        """End `process` at once, without running any of its cleanup."""
        if process.alive:
            process.alive = False
            process.held.clear()
            process.on_step = None
            for callback in process.on_death:
                callback()

    def pause(self, process: Process) -> None:
        process.paused = True

    def resume(self, process: Process) -> None:
        process.paused = False
        self._due.extend(process.held)
        process.held.clear()

    def dispose(self) -> None:
        """Release everything after the run. Cleanup code in coroutines has no effect."""
        self.set_exception_handler(lambda _loop, _context: None)
        for process in self._processes:
            process.alive = False
            for task in process.tasks:
                _silence(task)
                coroutine = task.get_coro()
                if not task.done() and isinstance(coroutine, Coroutine):
                    _end(coroutine)
            process.tasks.clear()
        self._due.clear()
        self._timers.clear()
        self.close()

    def _make_task(
        self, loop: asyncio.AbstractEventLoop, coro: Any, *, context: contextvars.Context | None = None, **options: Any
    ) -> asyncio.Task[Any]:
        """Create a task. `options` depends on the Python version; it includes the name from 3.14 on."""
        task: asyncio.Task[Any] = asyncio.Task(coro, loop=loop, context=context, **options)
        process = PROCESS.get() if context is None else context.get(PROCESS)
        if process is not None:
            tasks = process.tasks
            tasks.append(task)
            if len(tasks) % _TASKS_SWEEP == 0:
                tasks[:] = [each for each in tasks if not each.done()]
        return task

    # The event loop interface of asyncio.

    def call_soon(self, callback: Any, *args: Any, context: contextvars.Context | None = None) -> Step:
        step = Step(callback, args, context)
        self._due.append(step)
        return step

    def call_soon_threadsafe(self, callback: Any, *args: Any, context: contextvars.Context | None = None) -> Step:
        return self.call_soon(callback, *args, context=context)

    def call_later(self, delay: float, callback: Any, *args: Any, context: contextvars.Context | None = None) -> Step:
        return self._set_timer(self._now_s + delay, Step(callback, args, context))

    def call_at(self, when: float, callback: Any, *args: Any, context: contextvars.Context | None = None) -> Step:
        return self._set_timer(when, Step(callback, args, context))

    def create_future(self) -> "asyncio.Future[Any]":
        return asyncio.Future(loop=self)

    def get_debug(self) -> bool:
        return False

    def _set_timer(self, at_s: float, step: Step) -> Step:
        self._timers_set += 1
        if self._timers_set % _TIMERS_SWEEP == 0:
            self._timers = [timer for timer in self._timers if not timer[2].cancelled()]
            heapify(self._timers)
        heappush(self._timers, (at_s, self._timers_set, step))
        return step

    def _run_once(self) -> None:
        """Run all iterations until the loop is stopped, since there are no sockets to poll between them."""
        while True:
            if self.failure is not None:
                raise self.failure
            self._take_timers()
            due, self._due = self._due, []
            for step in due:
                self._run(step)
            if self._stopping:
                return

    def _take_timers(self) -> None:
        """Schedule the timers that are due. If no step is ready, advance time to the first timer."""
        timers, due = self._timers, self._due
        while timers:
            at_s: float = timers[0][0]
            if due and at_s > self._now_s:
                return
            step: Step = heappop(timers)[2]
            if step.callback is not None:
                due.append(step)
                if at_s > self._now_s:
                    self._now_s = at_s
                    self._steps_at_once = 0
        if not due:
            raise Violation("deadlock: no step is ready and no timer is set")

    def _run(self, step: Step) -> None:
        callback = step.callback
        if callback is None:
            return
        process = step.context.get(PROCESS)
        if process is not None:
            if not process.alive:
                return
            if process.paused:
                process.held.append(step)
                return
        self.steps += 1
        self._steps_at_once += 1
        if self._steps_at_once > STEPS_AT_ONCE_MAX:
            raise Violation(f"livelock: {STEPS_AT_ONCE_MAX} steps at {self._now_s:.6f} s")
        try:
            if step.arguments:
                step.context.run(callback, *step.arguments)
            else:
                step.context.run(callback)
        except (SystemExit, KeyboardInterrupt):
            raise
        except BaseException as error:
            self.call_exception_handler({"message": f"Exception in callback {callback!r}", "exception": error})
        if process is not None and process.on_step is not None:
            process.on_step()
        if self.failure is not None:
            raise self.failure

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *arguments: Any) -> Any:
        """Run `func` at once, which is safe as its data is not shared, and deliver the result later as a thread
        would.
        """
        done = self.create_future()
        try:
            deliver = functools.partial(done.set_result, func(*arguments))
        except Exception as error:
            deliver = functools.partial(done.set_exception, error)
        self.call_later(_THREAD_S, lambda: done.cancelled() or deliver())
        return done

    async def create_server(self, *arguments: Any, **options: Any) -> Any:
        return await self.tcp.create_server(*arguments, **options)

    async def getaddrinfo(self, host: Any, port: Any, **_options: Any) -> Any:
        """A machine's name is its only address."""
        return [(0, 0, 0, "", (host, port))]

    async def create_connection(self, *arguments: Any, **options: Any) -> Any:
        return await self.tcp.create_connection(*arguments, **options)


def _silence(task: Any) -> None:
    task._log_destroy_pending = False
    task._log_traceback = False


def _end(coroutine: Coroutine[Any, Any, Any]) -> None:
    try:
        coroutine.close()
    except BaseException:
        # Ignore a failure in the `finally` block of a killed process.
        pass
