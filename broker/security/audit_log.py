"""Logs denied operations. It has its own logger, so that operators can route these lines separately.

The rate is limited: a repeated denial is logged once per interval, and one client cannot crowd out the others.
"""

import logging
from collections import Counter
from typing import Final

from broker.security.recent_denials import RecentDenials
from cluster.diagnostics.denials import publish_denial
from cluster.seams import Clock
from cluster.security.acls import Access, AclOperation, AclResourceType

#: The documented name of this logger is `broker.refusals`.
log = logging.getLogger(__name__.removesuffix("security.audit_log") + "refusals")

INTERVAL_MS: Final = 10_000
#: The most lines per interval: for one client, and in total.
CLIENT_LINES_MAX: Final = 10
LINES_MAX: Final = 100
#: Longer names are truncated, because clients choose them.
_NAME_CHARS_MAX: Final = 250


class AuditLog:
    """The audit log of one broker."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.recent = RecentDenials()
        self._until_ms = 0
        #: The lines logged in this interval.
        self._logged: set[str] = set()
        self._lines_by_client: Counter[tuple[str, str]] = Counter()
        #: The number of lines suppressed since the last logged one.
        self._suppressed = 0

    def log_denial(self, principal: str, host: str, operation: AclOperation, kind: AclResourceType, name: str) -> None:
        """Log that `principal` was denied an operation."""
        access = Access(principal, host, operation, kind, name)
        self.recent.add(access, self._clock.wall_ms())
        publish_denial(access)
        now_ms = self._clock.now_ms()
        if now_ms >= self._until_ms:
            self._until_ms = now_ms + INTERVAL_MS
            self._logged.clear()
            self._lines_by_client.clear()
        line = (
            f"refused: principal={_quoted(principal)} host={_quoted(host)} operation={operation.name} "
            f"resource={kind.name}:{_quoted(name)}"
        )
        if line in self._logged:
            return
        client = (principal, host)
        if self._lines_by_client[client] >= CLIENT_LINES_MAX or len(self._logged) >= LINES_MAX:
            self._suppressed += 1
            return
        self._logged.add(line)
        self._lines_by_client[client] += 1
        more = f" ({self._suppressed} other refusals were left out)" if self._suppressed else ""
        self._suppressed = 0
        log.info("%s%s", line, more)


def _quoted(name: str) -> str:
    """Return `name` quoted and escaped, so that it cannot be mistaken for other parts of the line."""
    return repr(name if len(name) <= _NAME_CHARS_MAX else name[:_NAME_CHARS_MAX] + "...")
