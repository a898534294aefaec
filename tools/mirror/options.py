"""What a mirror copies."""

from dataclasses import dataclass

from tools.copying.patterns import ALL_NAMES, Patterns


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorOptions:
    #: The bootstrap servers of the source.
    servers: str
    topics: Patterns = ALL_NAMES
    groups: Patterns = ALL_NAMES
    #: None keeps each topic's replication factor, as far as there are brokers.
    replicas: int | None = None
    #: 0 means no limit.
    bytes_per_second: int = 0
    skip_acls: bool = False
    skip_quotas: bool = False
    skip_schemas: bool = False
    skip_hidden_groups: bool = False
