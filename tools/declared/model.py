"""What a file declares. Whatever is None or missing here is left as it is in the cluster. No I/O."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, NamedTuple

from cluster.security.acls import Acl
from cluster.security.scram import ScramMechanism

#: The keys at the top of a file, and the fields of `Declaration`.
SECTIONS: Final = ("topics", "services", "queues", "subjects")
_MIN_INSYNC: Final = "min.insync.replicas"


@dataclass(frozen=True, slots=True, kw_only=True)
class Topic:
    partitions: int | None = None
    replicas: int | None = None
    configs: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Password:
    """Where a user's password is: in an environment variable, or in a file."""

    source: str | Path
    mechanisms: Sequence[ScramMechanism] = tuple(ScramMechanism)


@dataclass(frozen=True, slots=True, kw_only=True)
class Service:
    #: All entries of the principal. `apply` removes its other entries.
    acls: frozenset[Acl] = frozenset()
    #: None for a service that authenticates without SCRAM.
    password: Password | None = None
    quotas: Mapping[str, float] = field(default_factory=dict)


class Reference(NamedTuple):
    """A declared schema: its subject, and its index in `Subject.schemas`."""

    subject: str
    position: int


@dataclass(frozen=True, slots=True, kw_only=True)
class SchemaFile:
    #: As the file names it.
    name: str
    #: The key under which the file has that name: "file" or "model".
    key: str = "file"
    schema_type: str
    text: str
    #: By the name under which the text imports each schema.
    references: Mapping[str, Reference] = field(default_factory=dict)
    #: Whether the schema may be incompatible with the earlier versions.
    is_breaking: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Subject:
    compatibility: str | None = None
    #: Oldest first.
    schemas: Sequence[SchemaFile] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Declaration:
    topics: Mapping[str, Topic] = field(default_factory=dict)
    services: Mapping[str, Service] = field(default_factory=dict)
    #: The configs of each group.
    queues: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    #: Each subject follows those that its schemas import.
    subjects: Mapping[str, Subject] = field(default_factory=dict)

    def without(self, sections: Collection[str]) -> "Declaration":
        return replace(self, **{section: {} for section in sections})

    def for_brokers(self, count: int) -> "Declaration":
        """Return the declaration for a local cluster, which may have fewer brokers than a topic has replicas."""

        def fitted(topic: Topic) -> Topic:
            needed = topic.configs.get(_MIN_INSYNC, "")
            lowered = {_MIN_INSYNC: str(count)} if needed.isdecimal() and int(needed) > count else {}
            replicas = topic.replicas and min(topic.replicas, count)
            return replace(topic, replicas=replicas, configs={**topic.configs, **lowered})

        return replace(self, topics={name: fitted(topic) for name, topic in self.topics.items()})
