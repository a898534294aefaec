"""Notices when a role's event loop is blocked, logs what it was doing, and counts the time for the metrics.

The loop marks the time with a timer. A thread sees that the mark is old, and takes the loop's stack. If that
thread did not run either, and the process used no processor time, the whole process was paused and no code is to blame.
"""

import asyncio
import logging
import sys
import threading
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Final, NamedTuple

from cluster.diagnostics.metrics import Metric
from cluster.diagnostics.rate_limited_log import WARNING_CHARS_MAX, RateLimitedLog
from cluster.host.clock import SystemClock

log = logging.getLogger(__name__)

#: A timer that is this late is a stall.
STALL_S: Final = 0.25
#: A stall of this length is also logged while it lasts, because it may never end.
HANG_S: Final = 5.0
#: The timer's interval. It is longer after one in which the loop has used less than `_IDLE_SHARE` of a processor.
_INTERVAL_S: Final = 0.1
_IDLE_INTERVAL_S: Final = 0.5
_IDLE_SHARE: Final = 0.05
#: The part of a line that is left for the calls.
_PLACE_CHARS_MAX: Final = WARNING_CHARS_MAX - 85


class _Check(NamedTuple):
    """One look of the watching thread at the loop's timer."""

    time_s: float
    #: When the thread looks again: as soon as the timer could be late enough for a sample.
    next_s: float
    #: The processor time of all threads.
    process_s: float
    due_s: float
    #: For how long since `due_s` no thread has run.
    paused_s: float


class StallWatch:
    """Create this on the thread of the event loop."""

    def __init__(self, role: str, now_s: Callable[[], float] = time.monotonic) -> None:
        self._role = role
        self._now_s = now_s
        self._thread_id = threading.get_ident()
        self._warnings = RateLimitedLog(log, SystemClock())
        self._stalls = 0
        self._stalled_s = 0.0
        #: When the loop's timer was set and is due, and the loop's processor time when that timer was set.
        self._turn_s = now_s()
        self._due_s = self._turn_s + _INTERVAL_S
        self._processor_s = time.thread_time()
        #: What the thread saw, with the `_due_s` of that stall.
        self._sample = (0.0, "")
        self._hang_logged_for_s = 0.0
        self._last_check = _Check(self._turn_s, self._due_s, time.process_time(), self._due_s, 0.0)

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

    def on_turn(self) -> float:
        """On the loop: log the stall that has just ended, if there was one. Return the time until the next call."""
        now_s, processor_s = self._now_s(), time.thread_time()
        if (late_s := now_s - self._due_s) >= STALL_S:
            self._stalls += 1
            self._stalled_s += late_s
            self._warnings.warn(
                f"the event loop stalled for {late_s:.2f} s, and used the CPU for "
                f"{processor_s - self._processor_s:.2f} s; {self._cause(late_s)}"
            )
        is_idle = late_s < STALL_S and processor_s - self._processor_s < _IDLE_SHARE * (now_s - self._turn_s)
        interval_s = _IDLE_INTERVAL_S if is_idle else _INTERVAL_S
        self._turn_s, self._due_s, self._processor_s = now_s, now_s + interval_s, processor_s
        return interval_s

    def check(self) -> float:
        """On another thread: take the loop's stack if its timer is late. Return the time until the next call."""
        due_s = self._due_s
        self._last_check = check = self._check_now(due_s)
        late_s = check.time_s - due_s - check.paused_s
        is_hung = late_s >= HANG_S and self._sample[0] == due_s and self._hang_logged_for_s != due_s
        if is_hung or (late_s >= STALL_S / 2 and self._sample[0] != due_s):
            self._sample = due_s, _place(sys._current_frames().get(self._thread_id))
        if is_hung:
            self._hang_logged_for_s = due_s
            log.warning("the event loop has been stalled for %.0f s; it is in %s", late_s, self._sample[1])
        return check.next_s - check.time_s

    def _check_now(self, due_s: float) -> _Check:
        last, now_s, process_s = self._last_check, self._now_s(), time.process_time()
        unwatched_s = now_s - max(last.next_s, due_s)
        paused_s = max(0.0, unwatched_s - (process_s - last.process_s))
        next_s = max(now_s + _INTERVAL_S, due_s + STALL_S / 2)
        return _Check(now_s, next_s, process_s, due_s, paused_s + (last.paused_s if last.due_s == due_s else 0.0))

    def _cause(self, late_s: float) -> str:
        if self._check_now(self._due_s).paused_s >= late_s / 2:
            return "the whole process was paused, as by SIGSTOP, a suspended or overloaded machine, or swapping"
        sampled_for_s, place = self._sample
        return f"it was in {place}" if sampled_for_s == self._due_s else "the whole process was busy"

    def _tick(self, loop: asyncio.AbstractEventLoop) -> None:
        loop.call_later(self.on_turn(), self._tick, loop)

    def _watch(self) -> None:
        while True:
            time.sleep(self.check())


def _place(frame: FrameType | None) -> str:
    """Name the innermost call and its callers. A long stack is cut in the middle, so that the operation is shown."""
    frames = list(_frames(frame))
    if not frames:
        return "the event loop"
    names = [each.f_code.co_qualname.rpartition("<locals>.")[2] for each in frames]
    place = f"{names[0]} ({frames[0].f_code.co_filename.rpartition('/')[2]}:{frames[0].f_lineno})"
    if len(names) == 1:
        return place
    room = _PLACE_CHARS_MAX - len(f"{place}, called by {names[1]} < ...")
    outer: list[str] = []
    for name in reversed(names[2:]):
        room -= len(f" < {name}")
        if room < 0:
            outer.append("...")
            break
        outer.append(name)
    return f"{place}, called by {' < '.join([names[1], *reversed(outer)])}"


def _frames(frame: FrameType | None) -> Iterator[FrameType]:
    """Yield the calls that the event loop has made, innermost first. Functions of compiled modules have no frames."""
    while frame is not None and frame.f_globals.get("__name__") != "asyncio.runners":
        yield frame
        frame = frame.f_back
