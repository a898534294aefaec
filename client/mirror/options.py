"""What a mirror copies."""

from dataclasses import dataclass
from fnmatch import fnmatchcase


@dataclass(frozen=True, slots=True)
class Patterns:
    """Selects names by shell patterns. Without `included`, all names that are not excluded are selected."""

    included: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()

    def matches(self, name: str) -> bool:
        is_included = not self.included or any(fnmatchcase(name, pattern) for pattern in self.included)
        return is_included and not any(fnmatchcase(name, pattern) for pattern in self.excluded)


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorOptions:
    #: The bootstrap servers of the source.
    servers: str
    topics: Patterns = Patterns()
    groups: Patterns = Patterns()
    #: None keeps each topic's replication factor, as far as there are brokers.
    replicas: int | None = None
    #: 0 means no limit.
    bytes_per_second: int = 0
    skip_acls: bool = False
    skip_quotas: bool = False
    skip_schemas: bool = False
