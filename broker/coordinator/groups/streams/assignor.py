"""The sticky task assignor. No I/O.

The members' numbers of active tasks differ by at most one. Within that limit a task stays with its member, or else goes
to a member that has its state. No process gets a task twice, so a standby survives the loss of the active task's host.
"""

import heapq
from collections import defaultdict
from collections.abc import Collection, Mapping

from broker.coordinator.groups.streams.tasks import Task, Tasks


def assign(
    processes: Mapping[str, str],
    task_counts: Mapping[str, int],
    stateful: Collection[str],
    standby_replicas: int,
    previous: Mapping[str, Tasks],
) -> dict[str, Tasks]:
    """Return the tasks of each member. `processes` maps member ids to process ids, and `stateful` has subtopologies."""
    if not processes:
        return {}
    # Order by partition first, so that consecutive tasks belong to different subtopologies.
    tasks = sorted((Task(name, n) for name, count in task_counts.items() for n in range(count)), key=lambda t: t[::-1])
    previous_active: dict[Task, list[str]] = defaultdict(list)
    previous_standby: dict[Task, list[str]] = defaultdict(list)
    for member_id in sorted(processes.keys() & previous.keys()):
        for task in previous[member_id].active:
            previous_active[task].append(member_id)
        for task in previous[member_id].standby:
            previous_standby[task].append(member_id)

    assignment = _Assignment(processes)
    assignment.add_active(tasks, previous_active, previous_standby)
    copies = min(standby_replicas, len(set(processes.values())) - 1)
    standbys = [task for task in tasks if task.subtopology in stateful for _ in range(copies)]
    assignment.add_standby(standbys, {task: previous_standby[task] + previous_active[task] for task in standbys})
    return {each: Tasks(frozenset(assignment.active[each]), frozenset(assignment.standby[each])) for each in processes}


class _Assignment:
    """An assignment under construction."""

    def __init__(self, processes: Mapping[str, str]) -> None:
        self._processes = processes
        self.active: dict[str, list[Task]] = {member_id: [] for member_id in processes}
        self.standby: dict[str, list[Task]] = {member_id: [] for member_id in processes}
        #: The processes that have each task, in any role.
        self._hosts: dict[Task, set[str]] = defaultdict(set)

    def add_active(self, tasks: list[Task], *preferences: Mapping[Task, list[str]]) -> None:
        """Assign `tasks`. Each preference lists members for some of them, and earlier preferences come first."""
        quota, spare = divmod(len(tasks), len(self._processes))
        for preferred in preferences:
            # Fill all members up to the quota before any of them gets one of the spare tasks.
            for limit in (quota, quota + 1):
                for task in tasks:
                    for member_id in preferred.get(task, ()):
                        load = len(self.active[member_id])
                        if not self._hosts[task] and load < limit and (load < quota or spare):
                            spare -= load == quota
                            self._add(self.active, member_id, task)
        self._add_to_least_loaded(self.active, [task for task in tasks if not self._hosts[task]])

    def add_standby(self, tasks: list[Task], preferred: Mapping[Task, list[str]]) -> None:
        """Assign one standby for each entry of `tasks`, preferably to a member that has the task's state."""
        total = len(tasks) + sum(map(len, self.active.values()))
        quota = -(-total // len(self._processes))
        rest = []
        for task in tasks:
            members = (each for each in preferred[task] if self._load(each) < quota and self._may_have(each, task))
            if (member_id := next(members, None)) is None:
                rest.append(task)
            else:
                self._add(self.standby, member_id, task)
        self._add_to_least_loaded(self.standby, rest)

    def _add_to_least_loaded(self, role: dict[str, list[Task]], tasks: list[Task]) -> None:
        # One heap of (load, rank, member) per process, and a heap of the processes by their least loaded member. Equal
        # loads are ordered by the rank within the process, which spreads tasks over the processes.
        members: dict[str, list[tuple[int, int, str]]] = defaultdict(list)
        for member_id, process in sorted(self._processes.items()):
            heapq.heappush(members[process], (self._load(member_id), len(members[process]), member_id))
        processes = sorted((heap[0], process) for process, heap in members.items())
        for task in tasks:
            skipped = []
            while processes[0][1] in self._hosts[task]:
                skipped.append(heapq.heappop(processes))
            (load, rank, member_id), process = processes[0]
            self._add(role, member_id, task)
            heapq.heapreplace(members[process], (load + 1, rank, member_id))
            heapq.heapreplace(processes, (members[process][0], process))
            for entry in skipped:
                heapq.heappush(processes, entry)

    def _add(self, role: dict[str, list[Task]], member_id: str, task: Task) -> None:
        role[member_id].append(task)
        self._hosts[task].add(self._processes[member_id])

    def _load(self, member_id: str) -> int:
        return len(self.active[member_id]) + len(self.standby[member_id])

    def _may_have(self, member_id: str, task: Task) -> bool:
        return self._processes[member_id] not in self._hosts[task]
