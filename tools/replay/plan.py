"""What a replay would send, grouped by destination, error and failed group. No I/O."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from client.consumer.record_reader import ConsumerRecord
from client.network.metadata import TopicMetadata
from tools.replay.ledger import LEDGER_TOPIC

GROUPS_MAX = 500
_OWN_TOPICS: Final = ("_schemas", LEDGER_TOPIC)
_IN_DOUBT: Final = (
    f"these records may have been sent before: {LEDGER_TOPIC} has lost entries, or has them for an earlier topic of "
    "this name -> look at the destination, and run the command with --in-doubt send or --in-doubt skip"
)


class Kind(NamedTuple):
    """The destination is empty for a record that names none, and the error is None for all beyond `GROUPS_MAX`."""

    destination: str
    error: str | None
    #: The group or the connector that has failed, if a header names one.
    group: str = ""


@dataclass(slots=True, kw_only=True)
class Group:
    kind: Kind
    #: Why these records cannot be sent, with the cure.
    obstacle: str | None
    waiting: int = 0
    sent: int = 0
    #: Of those that wait: the dead letters whose originals are known to be deleted, and the records that would replace
    #: a newer value.
    gone: int = 0
    superseded: int = 0
    #: The partition and the offset of the first record that waits.
    first: tuple[int, int] | None = None

    @property
    def sendable(self) -> int:
        return 0 if self.obstacle else self.waiting - self.gone - self.superseded


class Plan:
    """`topics` are all topics that the user can see."""

    def __init__(self, source: str, topics: Mapping[str, TopicMetadata]) -> None:
        self._source, self._topics = source, topics
        #: By their kind, and by whether their records are in doubt.
        self._groups: dict[tuple[Kind, bool], Group] = {}

    @property
    def groups(self) -> list[Group]:
        """The largest first."""
        return sorted(self._groups.values(), key=lambda each: (-each.waiting, -each.sent, str(each.kind)))

    @property
    def sendable(self) -> int:
        return sum(each.sendable for each in self._groups.values())

    @property
    def unblocked(self) -> int:
        """The records that `send` either sends or reports."""
        return sum(each.waiting for each in self._groups.values() if each.obstacle is None)

    @property
    def blocked(self) -> int:
        return sum(each.waiting for each in self._groups.values() if each.obstacle is not None)

    def add(
        self, record: ConsumerRecord, kind: Kind, *, is_sent: bool, is_in_doubt: bool = False, number: int = 1
    ) -> None:
        """Count `number` records, of which `record` is the first."""
        group = self.group_of(kind, is_in_doubt=is_in_doubt)
        if is_sent:
            group.sent += number
        else:
            group.waiting += number
            group.first = group.first or (record.partition, record.offset)

    def group_of(self, kind: Kind, *, is_in_doubt: bool = False) -> Group:
        if (kind, is_in_doubt) not in self._groups and len(self._groups) >= GROUPS_MAX:
            kind = Kind(kind.destination if kind.destination in self._topics else "", None)
        if (group := self._groups.get((kind, is_in_doubt))) is None:
            obstacle = self.obstacle(kind.destination) or (_IN_DOUBT if is_in_doubt else None)
            group = self._groups[kind, is_in_doubt] = Group(kind=kind, obstacle=obstacle)
        return group

    def obstacle(self, destination: str) -> str | None:
        if not destination:
            return "no header names an origin -> copy these records to a topic of your choice"
        if destination not in self._topics:
            return f"the topic {destination} is missing or hidden from this user -> create it, or choose another topic"
        if self._topics[destination].is_internal or destination in _OWN_TOPICS:
            return f"the topic {destination} holds the cluster's own state -> choose another topic"
        if destination == self._source:
            return "each run would send the copies of the run before -> choose another topic than the source"
        return None
