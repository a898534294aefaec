"""A bounded timeline of a cluster's events. No I/O.

Events come from the controllers' history of decisions, which has their causes. A cluster without that history, such as
Apache Kafka, gets events from the differences between snapshots.
"""

from bisect import insort
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import groupby
from typing import Final

from client.admin.history import Decision
from client.monitor.snapshot import Snapshot

EVENTS_MAX: Final = 300
#: One event lists at most this many changes.
CHANGES_MAX: Final = 20


class Source(StrEnum):
    #: A decision of the controller.
    DECISION = "decision"
    #: A difference between two snapshots.
    OBSERVATION = "observation"
    #: An action of the user.
    ACTION = "action"
    #: Something that the clients of the test load experienced.
    CLIENT = "client"
    #: A loss of records that the test load found.
    LOSS = "loss"


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """One effect of an event, with the rule that the controller applied and the candidates that it passed over."""

    text: str
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """Something that happened, with its effects. `omitted` counts the effects that are not in `changes`."""

    time_ms: int
    source: Source
    title: str
    changes: tuple[Change, ...] = ()
    omitted: int = 0


class Timeline:
    """The latest events, oldest first."""

    def __init__(self) -> None:
        self.events: list[Event] = []

    def add(self, time_ms: int, source: Source, title: str, changes: Sequence[Change] = ()) -> None:
        shown = tuple(changes[:CHANGES_MAX])
        event = Event(time_ms=time_ms, source=source, title=title, changes=shown, omitted=len(changes) - len(shown))
        insort(self.events, event, key=lambda each: each.time_ms)
        del self.events[:-EVENTS_MAX]

    def add_decisions(self, decisions: Iterable[Decision]) -> None:
        """Add one event per metadata entry. Its title is the first cause, and new leaders are listed first."""
        for _, group in groupby(decisions, key=lambda decision: decision.offset):
            entry = list(group)
            title = entry[0].cause
            entry.sort(key=_display_order)
            changes = [Change(text=decision.text, reason=_reason(decision)) for decision in entry]
            self.add(entry[0].timestamp_ms, Source.DECISION, title, changes)

    def add_differences(self, before: Snapshot, after: Snapshot) -> None:
        """Add the changes of nodes and partitions between two snapshots."""
        for title in _node_differences(before, after):
            self.add(after.time_ms, Source.OBSERVATION, title)
        if changes := [Change(text=text) for text in _partition_differences(before, after)]:
            self.add(after.time_ms, Source.OBSERVATION, "partitions changed", changes)


def _display_order(decision: Decision) -> tuple[bool, bool]:
    """Sort internal topics last, and partitions that keep their leader after the other changes."""
    keeps_leader = decision.partition is not None and decision.leader == decision.previous_leader
    return (decision.topic or "").startswith("__"), keeps_leader


def _reason(decision: Decision) -> str:
    """Return why a leader was chosen. Other changes are explained by the cause of their event."""
    if decision.leader == decision.previous_leader or not decision.leader_epoch:
        return ""
    passed_over = (f"not {node_id}: {reason}" for node_id, reason in decision.rejected)
    return "; ".join(filter(None, (decision.rule, *passed_over)))


def _node_differences(before: Snapshot, after: Snapshot) -> Iterator[str]:
    brokers = {node.id: node.broker for node in before.nodes}
    for node in after.nodes:
        if node.broker is not None and node.broker != brokers.get(node.id):
            yield f"broker {node.id} is {node.broker}"
    if (active := after.health.active_controller) not in (-1, before.health.active_controller):
        yield f"controller {active} is active"


def _partition_differences(before: Snapshot, after: Snapshot) -> Iterator[str]:
    earlier = {topic.name: topic for topic in before.health.topics}
    for topic in sorted(after.health.topics, key=lambda topic: topic.is_internal):
        old_topic = earlier.pop(topic.name, None)
        if old_topic is None:
            yield f"{topic.name} was created"
            continue
        for number, partition in topic.partitions.items():
            old = old_topic.partitions.get(number)
            if old is None or (old.leader_id, set(old.isr)) != (partition.leader_id, set(partition.isr)):
                leader = "no leader" if partition.leader_id < 0 else f"leader {partition.leader_id}"
                yield f"{topic.name}/{number}: {leader}, in sync {', '.join(map(str, sorted(partition.isr))) or 'none'}"
    yield from (f"{name} was deleted" for name in earlier)
