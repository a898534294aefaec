"""Selects the topics of a backup, and the topics and groups of a mirror."""

from fnmatch import fnmatchcase
from typing import Final, NamedTuple


class Patterns(NamedTuple):
    """Selects names by shell patterns. Without `included`, all names that are not excluded are selected."""

    included: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()

    def matches(self, name: str) -> bool:
        is_included = not self.included or any(fnmatchcase(name, pattern) for pattern in self.included)
        return is_included and not any(fnmatchcase(name, pattern) for pattern in self.excluded)


ALL_NAMES: Final = Patterns()
