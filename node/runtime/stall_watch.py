"""Notices when a role's event loop is blocked, logs what it was doing, and counts the time for the metrics.

The loop marks the time with a timer. A thread sees that the mark is old, and takes the loop's stack.
"""

import asyncio
import logging
import sys
import threading
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Final

from cluster.host.clock import SystemClock
from cluster.metrics import Metric
from cluster.rate_limited_log import RateLimitedLog

log = logging.getLogger(__name__)

#: A timer that is this late is a stall.
STALL_S: Final = 0.25
#: A stall of this length is also logged while it lasts, because it may never end.
HANG_S: Final = 5.0
_INTERVAL_S: Final = 0.1
#: How many of the innermost calls are logged.
_FRAMES_MAX: Final = 5


class StallWatch:
    """Create this on the thread of the event loop."""

    def __init__(self, role: str, now_s: Callable[[], float] = time.monotonic) -> None:
        self._role = role
        self._now_s = now_s
        self._thread_id = threading.get_ident()
        self._warnings = RateLimitedLog(log, SystemClock())
        self._stalls = 0
        self._stalled_s = 0.0
        #: When the loop's timer is due, and the loop's processor time when that timer was set.
        self._due_s = now_s() + _INTERVAL_S
        self._processor_s = time.thread_time()
        #: What the thread saw, with the `_due_s` of that stall.
        self._sample = (0.0, "")
        self._hang_logged_for_s = 0.0

    def start(self) -> None:
        """Watch the running loop until the process ends."""
        self._due_s = self._now_s() + _INTERVAL_S
        self._tick(asyncio.get_running_loop())
        threading.Thread(target=self._watch, name="stall-watch", daemon=True).start()

    def metrics(self) -> Iterator[Metric]:
        for name, help, value in (
            ("stalls", f"Times that the role's event loop was blocked for {STALL_S} s or more.", self._stalls),
            ("stalled_seconds", "The total length of those stalls.", self._stalled_s),
        ):
            yield Metric(f"blumfeld_loop_{name}_total", "counter", help, ("role",), [(self._role, value)])

    def on_turn(self) -> None:
        """On the loop, at each interval: log the stall that has just ended, if there was one."""
        now_s, processor_s = self._now_s(), time.thread_time()
        if (late_s := now_s - self._due_s) >= STALL_S:
            self._stalls += 1
            self._stalled_s += late_s
            sampled_for_s, place = self._sample
            self._warnings.warn(
                f"the event loop stalled for {late_s:.2f} s, and used the processor for "
                f"{processor_s - self._processor_s:.2f} s; "
                + (f"it was in {place}" if sampled_for_s == self._due_s else "the whole process was paused or busy")
            )
        self._due_s, self._processor_s = now_s + _INTERVAL_S, processor_s

    def check(self) -> None:
        """On another thread: take the loop's stack if its timer is late."""
        due_s = self._due_s
        late_s = self._now_s() - due_s
        is_hung = late_s >= HANG_S and self._sample[0] == due_s and self._hang_logged_for_s != due_s
        if is_hung or (late_s >= STALL_S / 2 and self._sample[0] != due_s):
            self._sample = due_s, ", called by ".join(_calls(sys._current_frames().get(self._thread_id)))
        if is_hung:
            self._hang_logged_for_s = due_s
            log.warning("the event loop has been stalled for %.0f s; it is in %s", late_s, self._sample[1])

    def _tick(self, loop: asyncio.AbstractEventLoop) -> None:
        self.on_turn()
        loop.call_later(_INTERVAL_S, self._tick, loop)

    def _watch(self) -> None:
        while True:
            time.sleep(_INTERVAL_S)
            self.check()


def _calls(frame: FrameType | None) -> Iterator[str]:
    """Yield the innermost calls. The functions of compiled modules have no frames."""
    for _ in range(_FRAMES_MAX):
        if frame is None:
            return
        if frame.f_globals.get("__name__") == "asyncio.runners":
            yield "the event loop"
            return
        yield f"{frame.f_code.co_qualname} ({frame.f_code.co_filename.rpartition('/')[2]}:{frame.f_lineno})"
        frame = frame.f_back
