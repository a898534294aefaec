"""A `Job` that consists of other jobs, each of which is started when the one before it is done."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from cluster.seams import Job, wait_ignoring_failure


class JobChain:
    """Runs `steps` on the event loop, and resumes it whenever the job that it has yielded is done.

    An OSError of `steps` is the error of the chain. The error of a yielded job is left to `steps`.
    """

    def __init__(self, steps: Iterator[Job[Any]]) -> None:
        self._steps = steps
        self._error: OSError | None = None
        self._callbacks: list[Callable[[], None]] = []
        #: None once the chain is done.
        self._job = self._next_job()

    def done(self) -> bool:
        return self._job is None

    def on_done(self, callback: Callable[[], None]) -> None:
        if self._job is None:
            asyncio.get_running_loop().call_soon(callback)
        else:
            self._callbacks.append(callback)

    def finish(self) -> None:
        while self._job is not None:
            with suppress(OSError):
                self._job.finish()
            self._advance()
        if self._error is not None:
            raise self._error

    async def wait(self) -> None:
        while self._job is not None:
            await wait_ignoring_failure(self._job)
            self._advance()
        self.finish()

    def _advance(self) -> None:
        if self._job is not None and self._job.done():
            self._job = self._next_job()
            while self._job is None and self._callbacks:
                self.on_done(self._callbacks.pop(0))

    def _next_job(self) -> Job[Any] | None:
        try:
            for job in self._steps:
                if not job.done():
                    job.on_done(self._advance)
                    return job
        except OSError as error:
            self._error = error
        return None
