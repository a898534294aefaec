"""Runs the callbacks of a blocking producer in a thread of their own, in order.

On the loop, a callback that waits for a lock of the sending thread would stop the sends that this thread waits for.
Queued callbacks keep their share of buffer.memory, which limits the queue.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from functools import partial

from client.network.problem_log import log
from client.producer.delivery import ON_DELIVERY_BYTES
from client.producer.sender import Sender
from client.sync.log_relay import relay
from client.sync.loop_thread import EXIT_IN_CALLBACK, LoopThread, ThreadQueue, new_queue


class CallbackThread:
    """A `CallbackRunner`. Its thread starts with the first callback."""

    def __init__(self, loop_thread: LoopThread, sender: Sender) -> None:
        self.loop_thread = loop_thread
        self.sender = sender
        #: Each entry has the work and the number of its callbacks. None ends the thread.
        self._queue: ThreadQueue[tuple[Callable[[], object], int] | None] = new_queue()
        #: One future for each entry that has not been run.
        self._unfinished: deque[asyncio.Future[None]] = deque()
        self._thread: threading.Thread | None = None

    def submit(self, work: Callable[[], object], callback_count: int) -> None:
        """On the loop."""
        if self._thread is None and not self._start():
            work()
            return
        self.sender.take_memory(callback_count * ON_DELIVERY_BYTES)
        self._unfinished.append(self.loop_thread.loop.create_future())
        self._queue.put((work, callback_count))

    def unfinished(self) -> "list[asyncio.Future[None]]":
        """On the loop."""
        return list(self._unfinished)

    def stop(self) -> None:
        """Run the remaining callbacks, and end the thread. The loop must have stopped."""
        if (thread := self._thread) is not None:
            self._queue.put(None)
            if thread is not threading.current_thread():
                thread.join()

    def _start(self) -> bool:
        thread = threading.Thread(target=self._serve, name="producer callbacks", daemon=True)
        try:
            thread.start()
        except RuntimeError:
            # No thread starts while the interpreter is exiting.
            return False
        self._thread = thread
        return True

    def _serve(self) -> None:
        self.loop_thread.callback_thread_id = threading.get_ident()
        # A logging handler may hold its lock while it waits in `flush` for a callback that logs.
        relay().loop_threads.add(threading.get_ident())
        while self._run_next():
            pass
        relay().loop_threads.discard(threading.get_ident())
        self.loop_thread.callback_thread_id = None

    def _run_next(self) -> bool:
        if (entry := self._queue.get()) is None:
            return False
        work, callback_count = entry
        try:
            work()
        except (SystemExit, KeyboardInterrupt):
            log.exception(EXIT_IN_CALLBACK)
        except BaseException:
            log.exception("a callback of a send has failed")
        self.loop_thread.call_soon(partial(self._on_finished, callback_count))
        return True

    def _on_finished(self, callback_count: int) -> None:
        self.sender.release_memory(callback_count * ON_DELIVERY_BYTES)
        self._unfinished.popleft().set_result(None)
