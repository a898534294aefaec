"""A bounded timeline of a cluster's events. No I/O.

Events come from the controllers' history of decisions, which has their causes. A cluster without that history, such as
Apache Kafka, gets events from the differences between snapshots.
"""

from bisect import insort
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import groupby
from typing import Final

from client.admin.history import Decision
from cluster.metadata.history import ELECTED, Departure, fencing_cause
from tools.monitor.snapshot import Snapshot

EVENTS_MAX: Final = 300
#: One event lists at most this many changes.
CHANGES_MAX: Final = 20
_INCIDENTS_MAX: Final = 20
#: A broker leaves the service at most this long after a fault.
_CONSEQUENCE_MS: Final = 15_000
#: An election takes less time than this. Without an active controller for longer, the cluster has an outage.
_OUTAGE_MS: Final = 5000
#: After a longer time without a sample, it is unknown when an outage has ended.
_SAMPLE_GAP_MS_MAX: Final = 30_000
#: The decisions with which a broker leaves the service, and their words in an incident.
_DEPARTURES: Final = {
    Departure.FENCED: "failed",
    Departure.SHUTTING_DOWN: "shut down",
    Departure.DISK_FULL: "ran out of disk space",
}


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


@dataclass(frozen=True, slots=True, kw_only=True)
class Incident:
    """A broker left the service, and the partitions that it led got other leaders or none."""

    time_ms: int
    node_id: int
    #: Such as "node 1 failed" or "you killed node 1".
    cause: str
    successors: tuple[int, ...]
    moved: int
    leaderless: int


class Timeline:
    """The latest events and incidents, oldest first."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self._incidents: deque[Incident] = deque(maxlen=_INCIDENTS_MAX)
        #: By broker, the shutdowns that have begun. The fencing that ends one is no incident of its own.
        self._shutdowns: dict[int, Incident] = {}
        #: The time, node and title of each fault that the user caused.
        self._faults: deque[tuple[int, int, str]] = deque(maxlen=_INCIDENTS_MAX)
        #: When each outage began and ended.
        self._outages: deque[tuple[int, int]] = deque(maxlen=_INCIDENTS_MAX)
        #: Since when no active controller has been seen, and whether an event reports that.
        self._lost_ms: int | None = None
        self._is_loss_reported = False
        #: When the latest outage ended, until the decisions from before that time have been added.
        self._recovered_ms = 0
        self._sampled_ms = 0

    @property
    def incidents(self) -> list[Incident]:
        """A fault of the user is the cause of its node's next incident, if that follows soon.

        Without a quorum, the controllers decide nothing. An incident that has waited for one gets its fault's time.
        """
        incidents = list(self._incidents)
        for time_ms, node_id, title in self._faults:
            found = next((each for each in incidents if each.node_id == node_id and each.time_ms >= time_ms), None)
            if found is None:
                continue
            recoveries = (end for start, end in self._outages if start - _CONSEQUENCE_MS <= time_ms <= end)
            if any(0 <= found.time_ms - end <= _CONSEQUENCE_MS for end in recoveries):
                incidents[incidents.index(found)] = replace(found, cause=title, time_ms=time_ms)
            elif found.time_ms - time_ms <= _CONSEQUENCE_MS:
                incidents[incidents.index(found)] = replace(found, cause=title)
        return sorted(incidents, key=lambda each: each.time_ms)

    def add_fault(self, time_ms: int, node_id: int, title: str) -> None:
        self._faults.append((time_ms, node_id, title))

    def note_quorum(self, time_ms: int, *, is_lost: bool) -> None:
        """Take the result of one sample. An outage gets an event for its beginning, and one for its end."""
        is_continuous, self._sampled_ms = time_ms - self._sampled_ms <= _SAMPLE_GAP_MS_MAX, time_ms
        if is_lost:
            if self._lost_ms is None:
                self._lost_ms = time_ms
            elif time_ms - self._lost_ms >= _OUTAGE_MS and not self._is_loss_reported:
                title = "the controllers have lost their quorum, so no leader can change"
                self.add(self._lost_ms, Source.OBSERVATION, title)
                self._is_loss_reported = True
            return
        if self._lost_ms is not None and self._is_loss_reported:
            self._outages.append((self._lost_ms, time_ms))
            after = f"{round((time_ms - self._lost_ms) / 1000):,} s" if is_continuous else "an unknown time"
            self.add(time_ms, Source.OBSERVATION, f"the controllers have a quorum again, after {after}")
            # Without an earlier decision, the next decisions are the whole history from before the outage.
            if is_continuous and any(each.source is Source.DECISION for each in self.events):
                self._recovered_ms = time_ms
        self._lost_ms, self._is_loss_reported = None, False

    def add(self, time_ms: int, source: Source, title: str, changes: Sequence[Change] = ()) -> None:
        shown = tuple(changes[:CHANGES_MAX])
        event = Event(time_ms=time_ms, source=source, title=title, changes=shown, omitted=len(changes) - len(shown))
        insort(self.events, event, key=lambda each: each.time_ms)
        del self.events[:-EVENTS_MAX]

    def add_decisions(self, decisions: Iterable[Decision]) -> None:
        """Add one event per metadata entry. Its title is the first cause, and new leaders are listed first.

        A decision has the time of its proposal. One that is first seen after an outage has waited for the quorum, and
        gets the time at which the outage ended.
        """
        recovered_ms, self._recovered_ms = self._recovered_ms, 0
        for _, group in groupby(decisions, key=lambda decision: decision.offset):
            entry = [replace(each, timestamp_ms=max(each.timestamp_ms, recovered_ms)) for each in group]
            title = _title(entry[0])
            self._find_incident(entry)
            entry.sort(key=_display_order)
            is_fencing = any(title.startswith(fencing_cause(each.node_id)) for each in entry)
            changes = [
                Change(text=decision.text, reason=_reason(decision))
                for decision in entry
                if not (is_fencing and _departure(decision) is Departure.FENCED)
            ]
            self.add(entry[0].timestamp_ms, Source.DECISION, title, changes)

    def add_gap(self, time_ms: int) -> None:
        """Note that decisions up to this time are missing."""
        advice = Change(text="There were too many decisions at once. blumfeld explain TOPIC lists those of one topic.")
        self.add(time_ms, Source.OBSERVATION, "some decisions up to here are not shown", [advice])

    def add_differences(self, before: Snapshot, after: Snapshot) -> None:
        """Add the changes of nodes and partitions between two snapshots."""
        for title in _node_differences(before, after):
            self.add(after.time_ms, Source.OBSERVATION, title)
        if changes := [Change(text=text) for text in _partition_differences(before, after)]:
            self.add(after.time_ms, Source.OBSERVATION, "partitions changed", changes)
        was_up = {node.id for node in before.nodes if node.broker not in (None, "down")}
        for node_id in (node.id for node in after.nodes if node.broker == "down" and node.id in was_up):
            led = {(row.topic, row.partition) for row in before.partitions if row.leader == node_id}
            leaders = [row.leader for row in after.partitions if (row.topic, row.partition) in led]
            self._add_incident(after.time_ms, node_id, "went down", [None if each < 0 else each for each in leaders])

    def _find_incident(self, entry: Sequence[Decision]) -> None:
        for decision in entry:
            departure = _departure(decision)
            if departure is None or decision.node_id is None:
                continue
            leaders = [each.leader for each in entry if each.previous_leader == decision.node_id]
            earlier = self._shutdowns.pop(decision.node_id, None)
            if departure is not Departure.SHUTTING_DOWN and earlier is not None and earlier in self._incidents:
                leaderless = earlier.leaderless + leaders.count(None)
                self._incidents[self._incidents.index(earlier)] = replace(earlier, leaderless=leaderless)
                continue
            self._add_incident(decision.timestamp_ms, decision.node_id, _DEPARTURES[departure], leaders)
            if departure is Departure.SHUTTING_DOWN:
                self._shutdowns[decision.node_id] = self._incidents[-1]

    def _add_incident(self, time_ms: int, node_id: int, verb: str, leaders: Sequence[int | None]) -> None:
        """`leaders` has the next leader of each partition that the broker led."""
        successors = [each for each in leaders if each is not None and each != node_id]
        self._incidents.append(
            Incident(
                time_ms=time_ms,
                node_id=node_id,
                cause=f"node {node_id} {verb}",
                successors=tuple(sorted(set(successors))),
                moved=len(successors),
                leaderless=leaders.count(None),
            )
        )


def _departure(decision: Decision) -> Departure | None:
    return next((each for each in Departure if decision.text == each.text(decision.node_id)), None)


def _title(decision: Decision) -> str:
    """Return the cause. That of a controller's election says "it", and a title has nothing before it."""
    return decision.cause.replace(ELECTED, f"a majority of the controllers elected controller {decision.node_id}")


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
