"""An asyncio event loop in virtual time."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any
from unittest.mock import patch

from cluster.host.jobs import Threads, run_now


class VirtualLoop(asyncio.SelectorEventLoop):
    """Time stands still while there is work, and jumps to the next timer when there is none."""

    def __init__(self) -> None:
        super().__init__()
        self._now = 1000.0

    def time(self) -> float:
        return self._now

    def _run_once(self) -> None:
        ready: Any = getattr(self, "_ready")  # noqa: B009 - private to asyncio, and unknown to the type checker
        scheduled: Any = getattr(self, "_scheduled")  # noqa: B009
        if not ready and (live := [handle.when() for handle in scheduled if not handle.cancelled()]):
            self._now = max(self._now, min(live))
        getattr(super(), "_run_once")()  # noqa: B009


def run(scenario: Callable[[], Awaitable[None]], limit_s: float = 600, loop_factory: Any = VirtualLoop) -> None:
    """Run `scenario` in virtual time, and fail if it takes longer than `limit_s` virtual seconds.

    The jobs of a real disk run at once, because virtual time would race ahead of their threads.
    """

    async def main() -> None:
        async with asyncio.timeout(limit_s):
            await scenario()

    at_once = patch.object(Threads, "start", lambda _threads, work: run_now(work))
    with at_once, asyncio.Runner(loop_factory=loop_factory) as runner:
        runner.run(main())
