"""The background thread in which a blocking client runs its event loop, and the calls from other threads into it."""

import asyncio
import os
import queue
import selectors
import socket
import sys
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import ContextVar
from functools import cache, partial
from typing import Any, Final, Generic, TypeAlias, TypeVar

from client.errors import closed_error
from client.network.problem_log import log
from client.sync.log_relay import muted, relay, relay_calling_handlers, relay_client_loggers
from client.threads import start_on
from cluster.host.steady_clock import SteadyEventLoop
from cluster.net.failures import discard_outcome

ItemT = TypeVar("ItemT")
ResultT = TypeVar("ResultT")

EXIT_IN_CALLBACK: Final = "a callback cannot end the program -> let it set a flag that the main thread reads"

ThreadQueue: TypeAlias = "queue.SimpleQueue[ItemT] | queue.Queue[ItemT]"
#: The functions that the waiting caller of the current task must run. None ends its wait.
_Mailbox: TypeAlias = "ThreadQueue[Callable[[], None] | None]"
_mailbox: Final[ContextVar[_Mailbox]] = ContextVar("mailbox")


class _Loop(SteadyEventLoop):
    async def getaddrinfo(self, *args: Any, **kwargs: Any) -> Any:
        try:
            return await super().getaddrinfo(*args, **kwargs)
        except RuntimeError:
            # Executors take no work once the interpreter is exiting, but the last records must still be sent.
            return socket.getaddrinfo(*args, **kwargs)


def _run(loop: _Loop) -> None:
    """Run the loop until it is stopped. If a callback could end this thread, every later call would wait for ever."""
    relay().loop_threads.add(threading.get_ident())
    while True:
        try:
            loop.run_forever()
            break
        except (SystemExit, KeyboardInterrupt):
            log.exception(EXIT_IN_CALLBACK)
    relay().loop_threads.discard(threading.get_ident())


def _start(name: str, selector: selectors.BaseSelector | None = None) -> tuple[_Loop, threading.Thread]:
    relay_client_loggers()
    with muted():
        loop = _Loop(selector)
    thread = threading.Thread(target=_run, args=[loop], name=name, daemon=True)
    thread.start()
    return loop, thread


@cache
def _start_shared(process_id: int) -> tuple[_Loop, threading.Thread]:
    """Greenlets share one system thread, and asyncio runs only one loop in a system thread."""

    # The class is made here, because gevent and eventlet replace DefaultSelector.
    class Selector(selectors.DefaultSelector):
        def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
            ready = super().select(timeout)
            if os.getpid() != process_id:
                # Unlike a thread, a greenlet survives a fork. It must never again use the parent's sockets.
                threading.Event().wait()
            return ready

    return _start("blumfeld clients", Selector())


def _threads_are_greenlets() -> bool:
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    return bool(
        (gevent and gevent.is_module_patched("threading")) or (eventlet and eventlet.is_monkey_patched("thread"))
    )


def new_queue() -> "ThreadQueue[ItemT]":
    """SimpleQueue is faster, but waits in C, which would stop all greenlets."""
    return queue.Queue() if _threads_are_greenlets() else queue.SimpleQueue()


class _Call(Generic[ResultT]):
    """A coroutine for which a thread waits. It has no lock, which an interrupt of that thread could leave held."""

    def __init__(self, work: Coroutine[Any, Any, ResultT], mailbox: _Mailbox) -> None:
        self._work = work
        self.mailbox = mailbox
        self.task: asyncio.Task[ResultT] | None = None

    def start(self) -> None:
        _mailbox.set(self.mailbox)
        self.task = asyncio.create_task(self._work)
        self.task.add_done_callback(self._on_done)

    def _on_done(self, task: "asyncio.Task[ResultT]") -> None:
        # The thread may have stopped waiting.
        discard_outcome(task)
        self.mailbox.put(None)

    def cancel(self) -> None:
        if self.task is None:
            self._work.close()
        else:
            self.task.cancel()


class LoopThread:
    """`client` names the owner in errors. After `stop`, every call raises ValueError."""

    def __init__(self, client: str) -> None:
        self._client = client
        self._process_id = os.getpid()
        self._is_shared = _threads_are_greenlets()
        self.loop, self._thread = _start_shared(self._process_id) if self._is_shared else _start(f"{client} client")
        self._calls: set[_Call[Any]] = set()
        self.is_stopped = False
        #: The thread that runs a producer's callbacks, for which `flush`, `commit` and `close` wait.
        self.callback_thread_id: int | None = None

    @property
    def is_current(self) -> bool:
        """Whether the caller runs on the loop."""
        return self._thread.ident == threading.get_ident()

    @property
    def is_in_callback(self) -> bool:
        return threading.get_ident() in (self._thread.ident, self.callback_thread_id)

    def check_may_block(self, call: str) -> None:
        """Raise RuntimeError if the caller would wait for ever."""
        if os.getpid() != self._process_id:
            raise RuntimeError(f"{call} was inherited through a fork: only the parent process can wait for it")
        if self.is_in_callback:
            raise RuntimeError(
                f"{call} cannot wait inside a callback, because the {self._client} may be waiting for that callback: "
                "pass the work to another thread, for example through a queue.Queue"
            )

    def wait(self, work: Coroutine[Any, Any, ResultT]) -> ResultT:
        """Run a coroutine on the loop and return its result. An interrupt of the calling thread cancels it."""
        if self.is_stopped or self.is_current:
            work.close()
            if not self.is_stopped:
                self.check_may_block("a blocking call")
            raise closed_error(self._client)
        relay_calling_handlers()
        call = _Call(work, new_queue())
        try:
            self._calls.add(call)
            # The task gets a copy of this thread's context.
            self.call_soon(call.start)
            while not self.is_stopped and (job := call.mailbox.get()) is not None:
                job()
            if call.task is None or not call.task.done() or call.task.cancelled():
                raise closed_error(self._client)
        except BaseException:
            self.call_soon(call.cancel)
            if call.task is None and self.loop.is_closed():
                work.close()
            raise
        finally:
            self._calls.discard(call)
        return call.task.result()

    def call(self, work: Callable[[], ResultT]) -> ResultT:
        """Run a function that does not wait on the loop, and return its result."""

        async def call() -> ResultT:
            return work()

        return work() if self.is_current else self.wait(call())

    def call_soon(self, work: Callable[[], None]) -> None:
        """Run a function on the loop without waiting for it. Do nothing if the loop is closed."""
        with suppress(RuntimeError):
            self.loop.call_soon_threadsafe(work)

    def stop(self) -> None:
        """End the calls of other threads, and the thread. Idempotent."""
        if self.is_stopped:
            return
        self.is_stopped = True
        for call in self._calls.copy():
            call.mailbox.put(None)
        if not self._is_shared:
            start_on(self.loop, _end_loop())
            self._thread.join()
            self.loop.close()


async def _end_loop() -> None:
    if others := asyncio.all_tasks() - {asyncio.current_task()}:
        for task in others:
            task.cancel()
        await asyncio.wait(others, timeout=1)
    asyncio.get_running_loop().stop()


async def in_calling_thread(work: Callable[[], ResultT]) -> ResultT:
    """Run a function in the thread that waits for the current task in `LoopThread.wait`. It may call `wait` too."""
    loop = asyncio.get_running_loop()
    outcome: asyncio.Future[ResultT] = loop.create_future()

    def job() -> None:
        if outcome.done():
            return
        try:
            report = partial(outcome.set_result, work())
        except Exception as error:
            report = partial(outcome.set_exception, error)
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(lambda: outcome.done() or report())

    _mailbox.get().put(job)
    return await outcome
