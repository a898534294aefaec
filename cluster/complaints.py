"""Warnings about what clients and other nodes do, at a bounded rate: a peer must not be able to flood the log."""

import logging
from collections import deque
from typing import Final

from cluster.seams import Clock

#: At most this many lines are logged in any span of this length; the rest are counted.
COMPLAINTS_MAX: Final = 10
COMPLAINT_SPAN_MS: Final = 10_000
#: The longest line. Part of a line is text that the peer sent.
COMPLAINT_CHARS_MAX: Final = 400


class Complaints:
    """Writes to `log`."""

    def __init__(self, log: logging.Logger, clock: Clock) -> None:
        self._log = log
        self._clock = clock
        self._logged_ms: deque[int] = deque()
        self._dropped = 0

    def complain(self, text: str) -> None:
        """Log `text` as one printable line, unless too many lines were logged lately."""
        now_ms = self._clock.now_ms()
        logged = self._logged_ms
        while logged and logged[0] <= now_ms - COMPLAINT_SPAN_MS:
            logged.popleft()
        if len(logged) >= COMPLAINTS_MAX:
            self._dropped += 1
            return
        logged.append(now_ms)
        more = f" ({self._dropped} lines like this were left out)" if self._dropped else ""
        self._dropped = 0
        shown = "".join(char if char.isprintable() else "?" for char in text[:COMPLAINT_CHARS_MAX])
        self._log.warning("%s%s", shown, more)
