"""The warnings of a client about problems that it retries or works around, and therefore does not raise.

They go to the logger `blumfeld.client`. If a program has not configured logging, Python prints them to standard error.
"""

import logging
from collections.abc import Hashable
from functools import lru_cache
from typing import Final

from cluster.diagnostics.rate_limited_log import RateLimitedLog
from cluster.seams import Clock

log: Final = logging.getLogger("blumfeld.client")
_address_log: Final = log.getChild("addresses")

#: A problem that lasts is logged again after this time.
REPEAT_MS: Final = 60_000
_PROBLEMS_MAX: Final = 1000


class ProblemLog:
    """Logs each problem at most once in `REPEAT_MS`, and limits the rate of all lines together."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lines = RateLimitedLog(log, clock)
        self._logged_ms: dict[Hashable, int] = {}

    def warn(self, problem: Hashable, text: str) -> None:
        """Log `text`, unless an equal `problem` was logged recently."""
        now_ms = self._clock.now_ms()
        if problem in self._logged_ms and now_ms < self._logged_ms[problem] + REPEAT_MS:
            return
        if len(self._logged_ms) >= _PROBLEMS_MAX:
            self._logged_ms.clear()
        self._logged_ms[problem] = now_ms
        self._lines.warn(text)


@lru_cache(maxsize=_PROBLEMS_MAX)
def warn_of_address(text: str) -> None:
    """Log once, for all clients of this process, that an advertised address is not used."""
    _address_log.warning("%s", "".join(each if each.isprintable() else "?" for each in text))


def silence(*, except_addresses: bool = False) -> None:
    """Keep Python from printing the warnings. Handlers that the program configures still get them."""
    if except_addresses and logging.lastResort and not logging.root.handlers:
        _address_log.addHandler(logging.lastResort)
    if not log.handlers:
        log.addHandler(logging.NullHandler())
