"""Why a group did what it did lately, in words, for people.

Owns how causes are told: which of them are one line, and how many lines are kept. Never decides anything, and nothing
is decided by it; it is lost with the broker, as nobody's offsets depend on it.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from broker.coordinator.effects import Now
from cluster.wire.messages.groups import ToldHappening

#: Lines of one group; the oldest makes way.
HAPPENINGS_MAX: Final = 16
#: What is told first of a group that was loaded: what an earlier coordinator knew is gone.
LOADED: Final = "the group was loaded from the log: its coordinator began here"
#: Members that are called by name when the same happens to many.
_NAMED_MAX: Final = 4
#: Of a name or a sentence, in characters.
_TEXT_MAX: Final = 500
#: The same happens to another member within so long: it is told in one line.
_TOGETHER_MS: Final = 60_000


class Cause(NamedTuple):
    """What happened, to a member, or to the group as a whole where there is no `member_id`."""

    what: str
    member_id: str = ""

    def __str__(self) -> str:
        return f"member {self.member_id} {self.what}" if self.member_id else self.what


class Happening(NamedTuple):
    """Why something changed in a group."""

    #: When it happened last.
    wall_ms: int
    #: The generation, or the group epoch, that it ended or prevented.
    generation: int
    text: str


@dataclass(slots=True)
class _Line:
    what: str
    since_ms: int
    wall_ms: int
    generation: int
    #: The first members that it happened to; empty where it happened to the group.
    named: list[str] = field(default_factory=list)
    count: int = 0

    @property
    def text(self) -> str:
        if not self.named:
            return self.what
        if self.count == 1:
            return f"member {self.named[0]} {self.what}"
        others = self.count - len(self.named)
        names = [*self.named, _others(others)] if others else self.named
        span_s = (self.wall_ms - self.since_ms) // 1000
        within = f" within {span_s} s" if span_s > 0 else ""
        return f"members {', '.join(names[:-1])} and {names[-1]} {self.what}{within}"


class Happenings:
    """The latest of one group. Iterates over `Happening`, oldest first."""

    __slots__ = ("_lines",)

    def __init__(self) -> None:
        self._lines: deque[_Line] = deque(maxlen=HAPPENINGS_MAX)

    def __iter__(self) -> Iterator[Happening]:
        return (Happening(line.wall_ms, line.generation, line.text) for line in self._lines)

    def __len__(self) -> int:
        return len(self._lines)

    def tell(self, now: Now, generation: int, cause: Cause) -> None:
        """What happens again and again is one line, and so is what happens to many members one after the other."""
        cause = Cause(_shown(cause.what), cause.member_id)
        line = self._lines[-1] if self._lines else None
        if line is None or not _continues(line, now, cause):
            line = _Line(cause.what, now.wall_ms, now.wall_ms, generation)
            self._lines.append(line)
        line.wall_ms, line.generation = now.wall_ms, generation
        name = _shown(cause.member_id)
        if name and name not in line.named:
            line.count += 1
            if len(line.named) < _NAMED_MAX:
                line.named.append(name)

    def follow(self, earlier: "Happenings") -> None:
        """Begin with what is told of the group that this one was."""
        self._lines.extendleft(reversed(earlier._lines))

    def told(self) -> list[ToldHappening]:
        """As clients are told."""
        return [ToldHappening(wall_ms=each.wall_ms, generation=each.generation, text=each.text) for each in self]


def news(group_id: str, change: str, causes: Sequence[Cause]) -> str:
    """A line for operators: what changes in a group, and why, if that is known."""
    why = ""
    if causes:
        first, rest = Cause(_shown(causes[0].what), _shown(causes[0].member_id)), len(causes) - 1
        why = f": {first}, and {_others(rest)} at the same time" if rest else f": {first}"
    return f"group {_shown(group_id)}: {change}{why}"


def _shown(text: str) -> str:
    """Names and reasons are made by clients: what is told of them is a part of a line, and no more."""
    if len(text) > _TEXT_MAX:
        text = f"{text[:_TEXT_MAX]}..."
    return text if text.isprintable() else "".join(each if each.isprintable() else "?" for each in text)


def _continues(line: _Line, now: Now, cause: Cause) -> bool:
    if line.what != cause.what or bool(line.named) != bool(cause.member_id):
        return False
    return not cause.member_id or abs(now.wall_ms - line.wall_ms) <= _TOGETHER_MS


def _others(count: int) -> str:
    return "1 other" if count == 1 else f"{count} others"
