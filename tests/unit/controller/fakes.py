"""Small, deterministic in-memory fakes for the controller: a task spawner and a quorum."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from cluster.metadata.releases import CURRENT
from cluster.seams import NotLeader, StateMachine, Task, UnknownOutcome, VoterState

LATENCY_MS = 1


class Spawner:
    """Spawns tasks and records their exceptions."""

    def __init__(self) -> None:
        self._tasks: list[asyncio.Task[None]] = []
        self.failures: list[BaseException] = []

    def spawn(self, coroutine: Coroutine[Any, Any, None], name: str) -> Task:
        task = asyncio.get_running_loop().create_task(coroutine, name=name)
        self._tasks.append(task)
        task.add_done_callback(self._on_done)
        return task

    async def cancel_all(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _on_done(self, task: asyncio.Task[None]) -> None:
        error = None if task.cancelled() else task.exception()
        if error is not None:
            self.failures.append(error)


class Group:
    """A quorum whose members agree at once, and whose leader is chosen by the test."""

    def __init__(self) -> None:
        self.members: dict[int, FakeQuorum] = {}
        self.log: list[tuple[int, bytes]] = []
        self.term = 0
        self.leader_id: int | None = None
        #: The number of upcoming proposals that are committed without the caller learning the outcome.
        self.outcomes_to_lose = 0

    def join(self, node_id: int, machine: StateMachine) -> "FakeQuorum":
        self.members[node_id] = FakeQuorum(self, node_id, machine)
        return self.members[node_id]

    def elect(self, node_id: int | None) -> None:
        self.leader_id = node_id
        self.term += 1
        for member in self.members.values():
            member.tell()

    def append(self, command: bytes) -> tuple[int, bytes]:
        self.log.append((self.term, command))
        index = len(self.log)
        results = [member.machine.apply(index, self.term, command) for member in self.members.values()]
        assert len(set(results)) == 1, "the voters disagree"
        return index, results[0]


class FakeQuorum:
    is_joining = False

    def __init__(self, group: Group, node_id: int, machine: StateMachine) -> None:
        self._group = group
        self.node_id = node_id
        self.machine = machine
        self._callbacks: list[Callable[[], None]] = []

    @property
    def term(self) -> int:
        return self._group.term

    @property
    def leader_id(self) -> int | None:
        return self._group.leader_id

    @property
    def is_leader(self) -> bool:
        return self._group.leader_id == self.node_id

    @property
    def applied_index(self) -> int:
        return len(self._group.log)

    @property
    def voter_ids(self):
        return (self.node_id,)

    @property
    def stored_voters(self):
        return {}

    def addresses(self):
        return {}

    def announced_address(self, node_id):
        return None

    def refuses_unclean_elections(self, node_id):
        return False

    def set_faster_nodes(self, node_ids):
        pass

    def has_hung_up(self, node_id):
        return False

    def announced_rules(self, node_id):
        return CURRENT.rules

    def set_contacts(self, contacts):
        pass

    def voter_states(self) -> tuple[VoterState, ...]:
        if not self.is_leader:
            return ()
        own = VoterState(voter_id=self.node_id, last_index=self.applied_index, silent_ms=0, behind_ms=0)
        return (own, VoterState(voter_id=self.node_id + 1, last_index=None, silent_ms=None, behind_ms=None))

    def on_role_change(self, callback: Callable[[], None]) -> None:
        self._callbacks.append(callback)

    def tell(self) -> None:
        for callback in self._callbacks:
            callback()

    async def start(self) -> None:
        self.tell()

    async def stop(self) -> None:
        if self.is_leader:
            self._group.elect(None)

    async def propose(self, command: bytes, timeout_ms: int) -> tuple[int, bytes]:
        self._check()
        await asyncio.sleep(LATENCY_MS / 1000)
        self._check()
        response = self._group.append(command)
        if self._group.outcomes_to_lose > 0:
            self._group.outcomes_to_lose -= 1
            raise UnknownOutcome
        return response

    async def barrier(self, timeout_ms: int) -> int:
        self._check()
        await asyncio.sleep(LATENCY_MS / 1000)
        self._check()
        return self.applied_index

    def _check(self) -> None:
        if not self.is_leader:
            raise NotLeader(self.leader_id)
