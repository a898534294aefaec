"""The log of what clients wanted to do and may not: a logger of its own, so that it can be kept apart from all others.

Owns the limits of it. A client that asks again and again is named once in a while, and one that asks for many things
does not hide what others are refused.
"""

import logging
from collections import Counter
from typing import Final

from cluster.seams import Clock
from cluster.security.acls import AclOperation, AclResourceType

#: The documented name of this logger is `broker.refusals`.
log = logging.getLogger(__name__.removesuffix("security.audit_log") + "refusals")

SPAN_MS: Final = 10_000
#: Lines in any such span: of one client, and of all.
CLIENT_LINES_MAX: Final = 10
LINES_MAX: Final = 100
#: Of each name: clients choose them.
_NAME_CHARS_MAX: Final = 250


class Refusals:
    """One per broker."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._until_ms = 0
        #: What was told in this span.
        self._told: set[str] = set()
        self._of_client: Counter[tuple[str, str]] = Counter()
        #: Lines that were left out since the last one.
        self._untold = 0

    def tell(self, principal: str, host: str, operation: AclOperation, kind: AclResourceType, name: str) -> None:
        """Somebody was refused an operation."""
        now_ms = self._clock.now_ms()
        if now_ms >= self._until_ms:
            self._until_ms = now_ms + SPAN_MS
            self._told.clear()
            self._of_client.clear()
        line = (
            f"refused: principal={_shown(principal)} host={_shown(host)} operation={operation.name} "
            f"resource={kind.name}:{_shown(name)}"
        )
        if line in self._told:
            return
        client = (principal, host)
        if self._of_client[client] >= CLIENT_LINES_MAX or len(self._told) >= LINES_MAX:
            self._untold += 1
            return
        self._told.add(line)
        self._of_client[client] += 1
        more = f" ({self._untold} other refusals were left out)" if self._untold else ""
        self._untold = 0
        log.info("%s%s", line, more)


def _shown(name: str) -> str:
    """In quotes, with an escape for whatever could be taken for something else."""
    return repr(name if len(name) <= _NAME_CHARS_MAX else name[:_NAME_CHARS_MAX] + "...")
