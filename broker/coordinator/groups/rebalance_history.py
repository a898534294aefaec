"""A short, readable history of why a group rebalanced.

Similar causes are merged into one line, and only the latest lines are kept. The history is informational and is not
persisted.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from broker.coordinator.effects import Now
from cluster.wire.messages.groups import RebalanceHistoryEntry

#: The lines kept for each group. Beyond this the oldest is dropped.
HISTORY_LINES_MAX: Final = 16
#: The first line for a group that was loaded, as the previous coordinator's history is lost.
LOADED: Final = "the group was loaded from the log when this broker became its coordinator"
#: How many members are named when many have the same cause.
_NAMED_MAX: Final = 4
#: Names and causes are truncated to this many characters.
_TEXT_MAX: Final = 500
#: The same cause for several members within this time is merged into one line.
_MERGE_WINDOW_MS: Final = 60_000


class Cause(NamedTuple):
    """An event of a member, or of the whole group if `member_id` is empty."""

    reason: str
    member_id: str = ""

    def __str__(self) -> str:
        return f"member {self.member_id} {self.reason}" if self.member_id else self.reason


class HistoryEntry(NamedTuple):
    """One line of a group's history."""

    #: The time at which the cause last occurred.
    wall_ms: int
    #: The group's generation or epoch at that time.
    generation: int
    text: str


@dataclass(slots=True)
class _Line:
    reason: str
    since_ms: int
    wall_ms: int
    generation: int
    #: The first members that it affected. Empty for an event of the whole group.
    member_ids: list[str] = field(default_factory=list)
    count: int = 0

    @property
    def text(self) -> str:
        if not self.member_ids:
            return self.reason
        if self.count == 1:
            return f"member {self.member_ids[0]} {self.reason}"
        others = self.count - len(self.member_ids)
        names = [*self.member_ids, _others(others)] if others else self.member_ids
        span_s = (self.wall_ms - self.since_ms) // 1000
        within = f" within {span_s} s" if span_s > 0 else ""
        return f"members {', '.join(names[:-1])} and {names[-1]} {self.reason}{within}"


class RebalanceHistory:
    """The recent history of one group. Iterates over `HistoryEntry`, oldest first."""

    __slots__ = ("_lines",)

    def __init__(self) -> None:
        self._lines: deque[_Line] = deque(maxlen=HISTORY_LINES_MAX)

    def __iter__(self) -> Iterator[HistoryEntry]:
        return (HistoryEntry(line.wall_ms, line.generation, line.text) for line in self._lines)

    def __len__(self) -> int:
        return len(self._lines)

    def record_cause(self, now: Now, generation: int, cause: Cause) -> None:
        """Add a cause. Repeats, and the same cause for consecutive members, are merged into one line."""
        cause = Cause(_sanitized(cause.reason), cause.member_id)
        line = self._lines[-1] if self._lines else None
        if line is None or not _can_merge(line, now, cause):
            line = _Line(cause.reason, now.wall_ms, now.wall_ms, generation)
            self._lines.append(line)
        line.wall_ms, line.generation = now.wall_ms, generation
        name = _sanitized(cause.member_id)
        if name and name not in line.member_ids:
            line.count += 1
            if len(line.member_ids) < _NAMED_MAX:
                line.member_ids.append(name)

    def prepend(self, earlier: "RebalanceHistory") -> None:
        """Prepend the history of the group that this one was converted from."""
        self._lines.extendleft(reversed(earlier._lines))

    def to_wire(self) -> list[RebalanceHistoryEntry]:
        """Return the history in its wire format."""
        return [
            RebalanceHistoryEntry(wall_ms=each.wall_ms, generation=each.generation, text=each.text) for each in self
        ]


def format_log_line(group_id: str, change: str, causes: Sequence[Cause]) -> str:
    """Return a log line about a change in a group, with its causes if they are known."""
    suffix = ""
    if causes:
        first, rest = Cause(_sanitized(causes[0].reason), _sanitized(causes[0].member_id)), len(causes) - 1
        suffix = f": {first}, and {_others(rest)} at the same time" if rest else f": {first}"
    return f"group {_sanitized(group_id)}: {change}{suffix}"


def _sanitized(text: str) -> str:
    """Truncate a client's text and replace unprintable characters, so that it cannot break a log line."""
    if len(text) > _TEXT_MAX:
        text = f"{text[:_TEXT_MAX]}..."
    return text if text.isprintable() else "".join(each if each.isprintable() else "?" for each in text)


def _can_merge(line: _Line, now: Now, cause: Cause) -> bool:
    if line.reason != cause.reason or bool(line.member_ids) != bool(cause.member_id):
        return False
    return not cause.member_id or abs(now.wall_ms - line.wall_ms) <= _MERGE_WINDOW_MS


def _others(count: int) -> str:
    return "1 other" if count == 1 else f"{count} others"
