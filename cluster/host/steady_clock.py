"""A monotonic clock that tests cannot freeze, for the client and the helpers that run inside an application's tests.

freezegun and time-machine replace `time.monotonic`, so that no timer would fire and no deadline pass.
"""

import asyncio
import sys
import time
from functools import partial

from cluster.host.clock import SystemClock

# These are the clocks behind `time.monotonic`.
_CLOCK_ID = getattr(time, "CLOCK_UPTIME_RAW" if sys.platform == "darwin" else "CLOCK_MONOTONIC", None)
if _CLOCK_ID is not None:
    steady_ns = partial(time.clock_gettime_ns, _CLOCK_ID)
else:
    # Windows. freezegun replaces the attributes of modules, but not what a `partial` holds.
    steady_ns = partial(getattr(sys.modules.get("freezegun.api"), "real_monotonic_ns", time.monotonic_ns))


def steady_s() -> float:
    return steady_ns() / 1e9


class SteadyClock(SystemClock):
    """A `Clock` with steady durations. Its wall time follows a frozen clock, as a test expects of timestamps."""

    def now_ms(self) -> int:
        return steady_ns() // 1_000_000


class SteadyEventLoop(asyncio.SelectorEventLoop):
    """An event loop whose timers follow the steady clock."""

    def time(self) -> float:
        return steady_s()
