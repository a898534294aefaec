"""The real `Spawner`: it runs asyncio tasks and stops the process when one of them raises."""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from typing import Any

from cluster.seams import ExpectedFatalError

log = logging.getLogger(__name__)


class TaskSpawner:
    """Runs tasks and calls `on_failure` for each task that raises. That callback logs the error and ends the process.

    For an unexpected error, this class logs the traceback first.
    """

    def __init__(self, on_failure: Callable[[str, BaseException], None]) -> None:
        self._on_failure = on_failure
        self._tasks: set[asyncio.Task[None]] = set()

    def spawn(self, coroutine: Coroutine[Any, Any, None], name: str) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(coroutine, name=name)
        self._tasks.add(task)
        task.add_done_callback(self._on_done)
        return task

    async def cancel_all(self) -> None:
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _on_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if task.cancelled():
            return
        error = task.exception()
        if error is not None:
            if not isinstance(error, ExpectedFatalError):
                log.critical("task %s failed", task.get_name(), exc_info=error)
            self._on_failure(task.get_name(), error)
