"""The history of the controllers' decisions: its events, how they are stored, and how a broker queries them.

Each class here has a message with the same name and fields in `controller.proto`. The history itself is kept by
`controller/history/`.
"""

from enum import StrEnum
from typing import Final

from cluster.metadata.records import Cause
from cluster.structures.value_class import value_class
from cluster.wire.messages.history import EVENTS_PER_QUERY_MAX

#: Call to any controller: HistoryQuery -> HistoryPage.
QUERY_HISTORY: Final = "blumfeld.controller.Controller/QueryHistory"

# The values of `HistoryEvent.kind`.
CLUSTER: Final = "cluster"
CONTROLLER: Final = "controller"
BROKER: Final = "broker"
TOPIC: Final = "topic"
PARTITION: Final = "partition"
CONFIG: Final = "config"

#: The beginning of the cause of a controller's election.
ELECTED: Final = "a majority of the controllers elected it"


class Departure(StrEnum):
    """How a broker leaves the service. A stored event has no code for that, so these texts never change."""

    FENCED = "is fenced"
    SHUTTING_DOWN = "is shutting down"
    DISK_FULL = "has a full disk"

    def text(self, broker_id: int | None) -> str:
        return f"broker {broker_id} {self}"


def fencing_cause(broker_id: int | None, reason: str = "") -> str:
    return f"broker {broker_id} was fenced: {reason}"


@value_class(frozen=True, slots=True, kw_only=True)
class HistoryScope:
    """The unit of authorization for events: a topic or (if `topic` is None) the cluster, or the config of either."""

    topic: str | None
    is_config: bool


@value_class(frozen=True, slots=True, kw_only=True)
class HistoryEvent:
    """One change, described for a person. The last three fields are set only for changes of a partition."""

    kind: str
    text: str
    cause: Cause
    topic: str | None = None
    partition: int | None = None
    node_id: int | None = None
    #: The leader after the change; NO_LEADER if there is none.
    leader: int | None = None
    #: The leader before the change; None if the partition is new.
    previous_leader: int | None = None
    leader_epoch: int | None = None

    @property
    def scope(self) -> HistoryScope:
        return HistoryScope(topic=self.topic, is_config=self.kind == CONFIG)


@value_class(frozen=True, slots=True, kw_only=True)
class HistoryEntry:
    """Events of the metadata entry at `offset`, in record order."""

    offset: int
    timestamp_ms: int
    events: tuple[HistoryEvent, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class HistoryBlock:
    """A stored HistoryEntry, with what a query needs in order to skip it without decompressing it."""

    offset: int
    timestamp_ms: int
    event_count: int
    scopes: tuple[HistoryScope, ...]
    #: The encoded HistoryEntry, compressed with zlib.
    data: bytes


@value_class(frozen=True, slots=True, kw_only=True)
class HistoryQuery:
    """Selects the newest `limit` events that match all filters. A partition also matches the events of its topic."""

    topic: str | None = None
    partition: int | None = None
    node_id: int | None = None
    after_offset: int = -1
    until_ms: int | None = None
    limit: int = EVENTS_PER_QUERY_MAX
    hidden_scopes: tuple[HistoryScope, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class HistoryPage:
    """The result of a HistoryQuery."""

    #: Oldest first. Several entries may have the same offset.
    entries: tuple[HistoryEntry, ...]
    #: All scopes that have events after `after_offset`. A broker finds among them those to hide from its client.
    scopes: tuple[HistoryScope, ...]
