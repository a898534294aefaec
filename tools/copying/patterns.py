"""Selects the topics of a backup, and the topics and groups of a mirror."""

from collections.abc import Collection, Iterable
from fnmatch import fnmatchcase
from typing import Final, NamedTuple


class Patterns(NamedTuple):
    """Selects names by shell patterns. Without `included`, all names that are not excluded are selected."""

    included: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()

    @property
    def names(self) -> list[str] | None:
        """All selected names, or None if wildcards leave them open."""
        if "*" in self.excluded:
            return []
        is_open = not self.included or any(sign in pattern for pattern in self.included for sign in "*?[")
        return None if is_open else list(filter(self.matches, self.included))

    def matches(self, name: str) -> bool:
        is_included = not self.included or any(fnmatchcase(name, pattern) for pattern in self.included)
        return is_included and not any(fnmatchcase(name, pattern) for pattern in self.excluded)


ALL_NAMES: Final = Patterns()


def unmatched(patterns: Iterable[str], names: Collection[str]) -> list[str]:
    """Return the patterns that match none of `names`."""
    return [pattern for pattern in patterns if not any(fnmatchcase(name, pattern) for name in names)]


def describe_unmatched(option: str, pattern: str, noun: str) -> str:
    """Return a sentence with its fix, for a pattern of `option` that matches no `noun`."""
    fix = "correct or remove that option; a pattern may contain * and ?, but is not a regular expression"
    if "," in pattern:
        fix = f"repeat the option for each name: {' '.join(f'{option} {each.strip()}' for each in pattern.split(','))}"
    return f"{option} {pattern} matches no {noun} -> {fix}"
