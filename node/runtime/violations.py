"""Logs and counts the violated invariants of a role's process."""

import logging
from typing import Final

from cluster.diagnostics.metrics import Metric
from cluster.diagnostics.printable import one_line

log = logging.getLogger(__name__)

#: After this many violations, only those whose number is a power of two are logged.
_LOGGED_MAX: Final = 16


class Violations:
    """`on_violation` is a listener of `cluster.diagnostics.invariants`."""

    def __init__(self, role: str) -> None:
        self._role = role
        self._count = 0

    def on_violation(self, description: str) -> None:
        self._count += 1
        if self._count <= _LOGGED_MAX or self._count.bit_count() == 1:
            log.error(
                "an invariant is violated (%d so far): %s. This is a bug in Blumfeld -> report it with this log",
                self._count,
                one_line(description),
            )

    def metric(self) -> Metric:
        description = "The violated invariants that the role has found. Each one is a bug."
        return Metric(
            "blumfeld_invariant_violations_total", "counter", description, ("role",), [(self._role, self._count)]
        )
