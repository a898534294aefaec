"""Reads expectations.toml, and compares the result of a test with what the file expects."""

import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import Path

from tests.kafka_suite.results import Result, Status

EXPECTATIONS_FILE = Path(__file__).with_name("expectations.toml")


class Kind(StrEnum):
    """The sections of expectations.toml, whose first lines describe them."""

    FAILED = "failed"
    DIFFERENCE = "difference"
    TIMING = "timing"
    NOT_STARTED = "not-started"
    NOT_APPLICABLE = "not-applicable"


@dataclass(frozen=True)
class Expectation:
    """Tests that do not pass, or not always, for one reason."""

    kind: Kind
    reason: str
    patterns: tuple[str, ...]
    #: A regular expression that the failure must contain, so that another failure of the same test is noticed.
    message: str = field(default="", compare=False)
    #: For tests that fail in different ways, the `message` of each pattern.
    messages: Mapping[str, str] = field(default_factory=dict, compare=False)
    #: False if the tests are not started.
    run: bool = True
    #: For a difference, what each system does.
    blumfeld: str = ""
    kafka: str = ""


def parse_expectations(text: str) -> list[Expectation]:
    """Raises ValueError, KeyError or TypeError for an unknown section, a missing key or an unknown key."""
    expectations = []
    for section, entries in tomllib.loads(text).items():
        for entry in entries:
            patterns = (*entry.pop("tests", "").split(), *entry.get("messages", ()))
            if entry.setdefault("run", section != Kind.NOT_STARTED):
                for pattern in patterns:
                    if not entry.get("messages", {}).get(pattern, entry.get("message")):
                        raise ValueError(f"{pattern} has no message, so any failure would do -> name its failure")
            expectations.append(Expectation(Kind(section), patterns=patterns, **entry))
    return expectations


def matching(pattern: str, tests: Sequence[str]) -> list[str]:
    """Return the tests that a pattern names: `Class`, `Class#method` or `Class#method-variant`, with `*` for any text.

    The class may be preceded by the end of its package.
    """
    rest = r"(-\d+)?" if "#" in pattern else "#.*"
    expression = re.compile("[:.]" + re.escape(pattern).replace(r"\*", r"\w*") + rest + "$")
    return [test for test in tests if expression.search(test)]


def assign(expectations: Sequence[Expectation], tests: Sequence[str]) -> dict[str, Expectation]:
    """Return the expectation of each test that has one. Raises ValueError for a stale or an ambiguous pattern."""
    assigned: dict[str, Expectation] = {}
    for expectation in expectations:
        for pattern in expectation.patterns:
            if not (matched := matching(pattern, tests)):
                raise ValueError(f"no test matches {pattern}")
            own = replace(expectation, message=expectation.messages.get(pattern, expectation.message))
            for test in matched:
                if (earlier := assigned.setdefault(test, own)) != expectation:
                    raise ValueError(f"{test} has two reasons: {earlier.reason!r} and {expectation.reason!r}")
    return assigned


def mismatch(expectation: Expectation | None, result: Result | None) -> str | None:
    """Return how a result differs from the expectation, or None. A test without an expectation must pass."""
    if expectation and not expectation.run:
        return None
    if result is None:
        return "no result"
    if result.status is Status.NODE_CRASHED:
        return f"a node crashed: {result.message}"
    if expectation is None:
        return None if result.status is Status.PASSED else f"{result.status}: {result.message}"
    if result.status is Status.PASSED:
        return None if expectation.kind is Kind.TIMING else f"passed, but is listed with: {expectation.reason}"
    expected = Status.NOT_APPLICABLE if expectation.kind is Kind.NOT_APPLICABLE else Status.FAILED
    if result.status is expected and re.search(expectation.message, result.message):
        return None
    return f"{result.status}, but not as listed ({expectation.reason}): {result.message}"
