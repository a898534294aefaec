"""Rate-limited warnings about clients and other nodes, so that a peer cannot flood the log."""

import logging
from collections import deque
from typing import Final

from cluster.seams import Clock

#: At most COMPLAINTS_MAX lines are logged in any window of COMPLAINT_SPAN_MS. Further lines are only counted.
WARNINGS_MAX: Final = 10
WARNING_WINDOW_MS: Final = 10_000
#: Maximum length of a line, which may contain text that the peer sent.
WARNING_CHARS_MAX: Final = 400


class RateLimitedLog:
    """Writes rate-limited warnings to `log`."""

    def __init__(self, log: logging.Logger, clock: Clock) -> None:
        self._log = log
        self._clock = clock
        self._logged_ms: deque[int] = deque()
        self._dropped = 0

    def warn(self, text: str) -> None:
        """Log `text` as one printable line, unless the rate limit has been reached."""
        now_ms = self._clock.now_ms()
        logged = self._logged_ms
        while logged and logged[0] <= now_ms - WARNING_WINDOW_MS:
            logged.popleft()
        if len(logged) >= WARNINGS_MAX:
            self._dropped += 1
            return
        logged.append(now_ms)
        more = f" ({self._dropped} similar lines were suppressed)" if self._dropped else ""
        self._dropped = 0
        shown = "".join(char if char.isprintable() else "?" for char in text[:WARNING_CHARS_MAX])
        self._log.warning("%s%s", shown, more)
