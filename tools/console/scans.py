"""Scans that take longer than a request. The page asks for each step, so a scan stops when its page is closed."""

import asyncio
import secrets
import time
from collections.abc import AsyncGenerator
from typing import Any, Final
from weakref import WeakValueDictionary

from tools.http.arguments import Arguments, BadRequest

#: Each step yields progress, and gets the arguments of the request for the next step. The last one has `is_done`.
Steps = AsyncGenerator[dict[str, Any], Arguments | None]

#: Each scan holds a consumer, and may hold counts or a table.
SCANS_MAX: Final = 4
IDLE_S = 20.0
STEP_S = 0.4


class StepTimer:
    """Tells a scan when to report its progress."""

    def __init__(self) -> None:
        self.restart()

    def restart(self) -> None:
        self._due_s = time.monotonic() + STEP_S

    @property
    def is_due(self) -> bool:
        return time.monotonic() >= self._due_s


class Scans:
    """Its methods raise BadRequest, and what the steps raise."""

    def __init__(self) -> None:
        #: The scans between two steps, each with the timer that ends it.
        self._waiting: dict[str, tuple[Steps, asyncio.TimerHandle]] = {}
        self._running = 0
        self._closing: set[asyncio.Task[None]] = set()
        #: An entry lasts as long as the steps that wait for its event.
        self._interrupts: WeakValueDictionary[str, asyncio.Event] = WeakValueDictionary()

    async def start(self, steps: Steps, interrupted: asyncio.Event | None = None) -> dict[str, Any]:
        """Return the first step. Unless that is the last, `scan` names the scan for the other methods."""
        if len(self._waiting) + self._running >= SCANS_MAX:
            raise BadRequest(f"{SCANS_MAX} scans are running -> stop one, or try again in {IDLE_S:.0f} s")
        name = secrets.token_hex(16)
        if interrupted is not None:
            self._interrupts[name] = interrupted
        return await self._step(name, steps, None)

    async def advance(self, name: str, arguments: Arguments | None = None) -> dict[str, Any]:
        if name not in self._waiting:
            raise BadRequest("the scan has ended, because the page did not continue it -> start it again")
        steps, timer = self._waiting.pop(name)
        timer.cancel()
        return await self._step(name, steps, arguments)

    def interrupt(self, name: str) -> None:
        """Ask the running or the next step to end early. A scan that was started without an event finishes its step."""
        if (interrupted := self._interrupts.get(name)) is not None:
            interrupted.set()

    def stop(self, name: str) -> None:
        if name in self._waiting:
            steps, timer = self._waiting.pop(name)
            timer.cancel()
            self._closing.add(task := asyncio.ensure_future(steps.aclose()))
            task.add_done_callback(self._closing.discard)

    async def close(self) -> None:
        for name in list(self._waiting):
            self.stop(name)
        await asyncio.gather(*self._closing)

    async def _step(self, name: str, steps: Steps, arguments: Arguments | None) -> dict[str, Any]:
        self._running += 1
        try:
            result = await steps.asend(arguments)
            if result.get("is_done"):
                await steps.aclose()
                return result
        finally:
            self._running -= 1
        self._waiting[name] = steps, asyncio.get_running_loop().call_later(IDLE_S, self.stop, name)
        return result | {"scan": name, "is_done": False}
