"""The warning that a node logs while there is no active controller, and the schedule for repeating it. No I/O.

The warning says which controllers are reachable, why the others are not, and how many are needed.
"""

from collections.abc import Mapping
from typing import Final

from cluster.ids import Endpoint

#: The result of `describe_outage` starts with one of these prefixes.
NO_MAJORITY: Final = "no majority of the controllers for"
NO_LEADER: Final = "no leader among the controllers for"
#: These words mark a broker's notice of a link to another broker that is blocked.
BLOCKED_LINK: Final = "cannot reach broker"

#: Delay before the first warning. A normal election after a failure takes less time.
FIRST_WARNING_MS: Final = 3000
#: Interval between warnings. It doubles after each warning, up to the maximum.
WARNING_INTERVAL_MS: Final = 15_000
WARNING_INTERVAL_MS_MAX: Final = 10 * 60_000


class WarningSchedule:
    """Schedules warnings about an ongoing problem: the first after a few seconds, then at growing intervals."""

    def __init__(self, first_ms: int = FIRST_WARNING_MS) -> None:
        self._first_ms = first_ms
        self._since_ms: int | None = None
        self._next_ms = 0
        self._interval_ms = WARNING_INTERVAL_MS

    def due(self, has_problem: bool, now_ms: int) -> int | None:
        """Return how many ms the problem has lasted if a warning is due now, otherwise None."""
        if not has_problem:
            self._since_ms = None
            return None
        if self._since_ms is None:
            self._since_ms = now_ms
            self._next_ms = now_ms + self._first_ms
            self._interval_ms = WARNING_INTERVAL_MS
        if now_ms < self._next_ms:
            return None
        self._next_ms = now_ms + self._interval_ms
        self._interval_ms = min(2 * self._interval_ms, WARNING_INTERVAL_MS_MAX)
        return now_ms - self._since_ms


def majority(voters: int) -> int:
    return voters // 2 + 1


def describe_outage(voters: Mapping[int, Endpoint], unreached: Mapping[int, str], duration_ms: int) -> str:
    """Return the text of the warning. `unreached` maps each unreachable controller to the reason."""
    reached = [f"{voter}@{endpoint}" for voter, endpoint in voters.items() if voter not in unreached]
    needed = majority(len(voters))
    prefix = NO_MAJORITY if len(reached) < needed else NO_LEADER
    missing = [f"{voter}@{voters[voter]} ({_reason(reason, voters[voter])})" for voter, reason in unreached.items()]
    return (
        f"{prefix} {duration_ms // 1000} s: {needed} of {len(voters)} must run and reach each other; "
        f"from here {', '.join(reached) or 'none'} can be reached" + (f", not {', '.join(missing)}" if missing else "")
    )


def _reason(text: str, endpoint: Endpoint) -> str:
    """Return the error `text` without the address, which the warning already contains."""
    return text.rpartition(f"{endpoint}: ")[2]
