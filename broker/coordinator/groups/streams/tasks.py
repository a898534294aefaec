"""Sets of tasks, and their wire format. No I/O."""

from collections.abc import Iterable
from itertools import groupby
from typing import NamedTuple

from cluster.wire.messages.streams_groups import AssignedTaskIds, TaskIds


class Task(NamedTuple):
    """The work on one partition of all input topics of a subtopology."""

    subtopology: str
    partition: int


class Tasks(NamedTuple):
    """The tasks of one member. It processes the active ones, and keeps a copy of the state of the standby ones."""

    active: frozenset[Task] = frozenset()
    standby: frozenset[Task] = frozenset()

    def is_within(self, other: "Tasks") -> bool:
        return self.active <= other.active and self.standby <= other.standby

    def overlaps(self, other: "Tasks") -> bool:
        return bool(self.active & other.active or self.standby & other.standby)

    def without(self, other: "Tasks") -> "Tasks":
        return Tasks(self.active - other.active, self.standby - other.standby)


def tasks_from_wire(rows: Iterable[TaskIds | AssignedTaskIds]) -> frozenset[Task]:
    return frozenset(Task(row.subtopology_id, partition) for row in rows for partition in row.partitions)


def tasks_to_wire(tasks: Iterable[Task]) -> list[TaskIds]:
    return [
        TaskIds(subtopology_id=subtopology, partitions=[task.partition for task in group])
        for subtopology, group in groupby(sorted(tasks), key=lambda task: task.subtopology)
    ]
