"""Which groups should handle the dead letters that return to a topic, and when the user has to choose. No I/O.

Only `Consumer.run` passes over a record that names another group. No broker knows which client a group uses.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from client.wording import some_of


class Audience(StrEnum):
    FAILED_GROUP = "failed-group"
    ALL_GROUPS = "all-groups"


@dataclass(frozen=True, slots=True, kw_only=True)
class Readership:
    #: By origin, the groups whose dead letters wait. "" stands for the dead letters that name no group.
    failed: Mapping[str, Collection[str]] = field(default_factory=dict)
    #: By origin, the groups that have offsets in that topic, or a member that subscribes to it.
    readers: Mapping[str, frozenset[str]] = field(default_factory=dict)
    #: The readers that are share groups. Their members never pass over a record.
    share_groups: frozenset[str] = frozenset()
    #: Why `readers` may be incomplete.
    problem: str | None = None
    #: The origins in which a copy replaces its original. A group that is new or behind must not pass over that copy.
    compacted: frozenset[str] = frozenset()

    def describe_others(self) -> str | None:
        """Name the groups that would get a record that has not failed in them. Return None if there are none."""
        if self.problem is not None:
            return f"it is unknown which groups read {some_of(set(self.failed))}: {self.problem}"
        parts = []
        for topic, failed in sorted(self.failed.items()):
            readers, named = set(self.readers.get(topic, ())), set(filter(None, failed))
            if others := self._others(topic):
                parts.append(f"records of {topic} that failed in {some_of(named)} would also reach {some_of(others)}")
                if absent := named - readers:
                    parts.append(f"{some_of(absent)} may no longer read {topic}")
                if topic in self.compacted:
                    parts.append(f"{topic} is compacted, so its records can only be sent for all groups")
                elif queues := others & self.share_groups:
                    parts.append(f"share groups cannot pass over a record, so it always reaches {some_of(queues)}")
            if self._is_ambiguous(topic):
                parts.append(f"{topic} is read by {some_of(readers)}, and some dead letters name no group")
        return "; ".join(parts) or None

    def of_kind(self, topic: str, group: str) -> "Readership":
        """Return the readership of the dead letters of one origin and group."""
        return replace(self, failed={topic: {group}})

    def obstacle(self, topic: str, group: str) -> str | None:
        """Return why a dead letter of this origin cannot be sent for its group alone, or None if it can."""
        if not group:
            return "no header names the failed group" if self._is_ambiguous(topic) else None
        if topic in self.compacted and (self.problem is not None or self._others(topic)):
            return f"{topic} is compacted, so the copy replaces its original for every group"
        if (others := self.readers.get(topic, frozenset()) - {group}) and others <= self.share_groups:
            return f"share groups cannot pass over a record, so it would also reach {some_of(set(others))}"
        return None

    def _others(self, topic: str) -> set[str]:
        named = set(filter(None, self.failed.get(topic, ())))
        return {reader for reader in self.readers.get(topic, ()) if named - {reader}}

    def _is_ambiguous(self, topic: str) -> bool:
        """Return whether some dead letters of this origin name no group, and several groups may have failed."""
        return "" in self.failed.get(topic, ()) and (self.problem is not None or len(self.readers.get(topic, ())) > 1)
