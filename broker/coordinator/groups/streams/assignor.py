"""The sticky task assignor. No I/O.

The members' numbers of active tasks differ by at most one: of each subtopology, of all stateful ones, and of all.
Within these limits a task stays with its member, or else goes to a member that has its state. No process gets a task
twice, so a standby survives the loss of the active task's host.
"""

import heapq
from collections import Counter, defaultdict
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
    shares = _Shares(processes, task_counts, previous_active, previous_standby)
    shares.share_out(sorted(name for name in task_counts if name in stateful))
    shares.share_out(sorted(name for name in task_counts if name not in stateful))
    assignment.add_active(tasks, shares, previous_active, previous_standby)
    copies = min(standby_replicas, len(set(processes.values())) - 1)
    standbys = [task for task in tasks if task.subtopology in stateful for _ in range(copies)]
    assignment.add_standby(standbys, {task: previous_standby[task] + previous_active[task] for task in standbys})
    return {each: Tasks(frozenset(assignment.active[each]), frozenset(assignment.standby[each])) for each in processes}


class _Shares:
    """How many active tasks of each subtopology each member gets.

    All members get the same number, and some get one of the *spare* tasks that the division leaves over.
    """

    def __init__(
        self,
        processes: Mapping[str, str],
        task_counts: Mapping[str, int],
        previous_active: Mapping[Task, list[str]],
        previous_standby: Mapping[Task, list[str]],
    ) -> None:
        self._task_counts = task_counts
        #: The first members of all processes come first, which spreads tasks over the processes.
        self._members = _interleaved(processes)
        #: For each member, the subtopologies of which it gets a spare task.
        self._spares: dict[str, set[str]] = {member_id: set() for member_id in self._members}
        #: By subtopology and member: the tasks that it runs, and its standbys of the tasks that nobody runs.
        self._running: dict[str, Counter[str]] = defaultdict(Counter)
        self._ready: dict[str, Counter[str]] = defaultdict(Counter)
        for task, members in previous_active.items():
            self._running[task.subtopology].update(members)
        for task, members in previous_standby.items():
            if task not in previous_active:
                self._ready[task.subtopology].update(members)

    def of(self, name: str) -> dict[str, int]:
        """Return the number of tasks of a subtopology for each member."""
        even = self._task_counts[name] // len(self._members)
        return {member_id: even + (name in self._spares[member_id]) for member_id in self._members}

    def share_out(self, names: list[str]) -> None:
        """Give out the spare tasks of these subtopologies, so that the members' totals stay within one."""
        spares = self._spares
        for name in names:
            count = self._task_counts[name] % len(self._members)
            costs = {member_id: (self._cost(name, member_id), len(spares[member_id])) for member_id in self._members}
            for member_id in heapq.nsmallest(count, costs, key=costs.__getitem__):
                spares[member_id].add(name)
        # The totals were within one before this call. So a member that now has two more than another has a spare task
        # of a subtopology in `names` of which the other has none.
        while True:
            most = max(reversed(self._members), key=lambda member_id: len(spares[member_id]))
            fewest = min(self._members, key=lambda member_id: len(spares[member_id]))
            if len(spares[most]) - len(spares[fewest]) <= 1:
                return
            movable = (spares[most] - spares[fewest]).intersection(names)
            _, name = min((self._cost(each, fewest) - self._cost(each, most), each) for each in movable)
            spares[most].remove(name)
            spares[fewest].add(name)

    def _cost(self, name: str, member_id: str) -> int:
        """Return 0 if a spare task would be one that the member runs, 1 if one that it has a standby of, or else 2."""
        even, running = self._task_counts[name] // len(self._members), self._running[name].get(member_id, 0)
        if running > even:
            return 0
        return 1 if running + self._ready[name].get(member_id, 0) > even else 2


def _interleaved(processes: Mapping[str, str]) -> list[str]:
    """Return the members, sorted by their rank within their process."""
    counts: Counter[str] = Counter()
    ranks = {}
    for member_id, process in sorted(processes.items()):
        ranks[member_id] = counts[process]
        counts[process] += 1
    return sorted(ranks, key=ranks.__getitem__)


class _Assignment:
    """An assignment under construction."""

    def __init__(self, processes: Mapping[str, str]) -> None:
        self._processes = processes
        self.active: dict[str, list[Task]] = {member_id: [] for member_id in processes}
        self.standby: dict[str, list[Task]] = {member_id: [] for member_id in processes}
        #: The processes that have each task, in any role.
        self._hosts: dict[Task, set[str]] = defaultdict(set)

    def add_active(self, tasks: list[Task], shares: _Shares, *preferences: Mapping[Task, list[str]]) -> None:
        """Assign `tasks`. Each preference lists members for some of them, and earlier preferences come first."""
        by_subtopology: dict[str, list[Task]] = defaultdict(list)
        for task in tasks:
            by_subtopology[task.subtopology].append(task)
        for name, own_tasks in by_subtopology.items():
            room = shares.of(name)
            for preferred in preferences:
                for task in own_tasks:
                    for member_id in preferred.get(task, ()):
                        if room[member_id] and not self._hosts[task]:
                            room[member_id] -= 1
                            self._add(self.active, member_id, task)
            rest = [task for task in own_tasks if not self._hosts[task]]
            places = [member_id for member_id, count in room.items() for _ in range(count)]
            for member_id, task in zip(places, rest, strict=True):
                self._add(self.active, member_id, task)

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
        self._add_standby_to_least_loaded(rest)

    def _add_standby_to_least_loaded(self, tasks: list[Task]) -> None:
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
            self._add(self.standby, member_id, task)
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
