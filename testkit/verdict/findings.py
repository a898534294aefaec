"""The verdicts, and the finding that gives one with its reason."""

from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple

from testkit.verdict.fields import Output


class Undecided(Exception):
    """The error that ends a scenario without a verdict. The message gives the cause and a fix."""


class NotStarted(Undecided):
    """The error for a program that does not get as far as its work."""


class Verdict(StrEnum):
    """What a scenario has shown about the program's output."""

    RIGHT = "right"
    LOST = "lost"
    DOUBLED = "doubled"
    UNDECIDED = "undecided"
    #: The scenario is about something that the program does not use.
    SKIPPED = "skipped"


class Finding(NamedTuple):
    """A verdict with its reason, and the records that show it."""

    verdict: Verdict
    reason: str = ""
    records: Sequence[Output] = ()

    @property
    def is_whole(self) -> bool:
        return self.verdict in (Verdict.RIGHT, Verdict.DOUBLED)

    def passes(self, *, exactly_once: bool) -> bool:
        return self.verdict is Verdict.RIGHT or (self.is_whole and not exactly_once)
