"""Small, deterministic in-memory fakes for the controller: a network and a quorum."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from cluster.ids import Endpoint
from cluster.metadata.releases import CURRENT
from cluster.seams import (
    CallHandler,
    NotLeader,
    Refused,
    StateMachine,
    Stream,
    StreamBroken,
    StreamHandler,
    Task,
    Unavailable,
    UnknownOutcome,
    VoterState,
)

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


class Pipe(Stream):
    """One side of a stream; `other` is the other side."""

    other: "Pipe"

    def __init__(self) -> None:
        self._inbox: asyncio.Queue[bytes | None] = asyncio.Queue()
        self.broken = False
        self.muted = False

    async def send(self, message: bytes) -> None:
        if self.broken:
            raise StreamBroken("broken")
        await asyncio.sleep(LATENCY_MS / 1000)
        if self.broken:
            raise StreamBroken("broken")
        if not self.muted:
            self.other._inbox.put_nowait(message)

    async def recv(self) -> bytes:
        message = None if self.broken and self._inbox.empty() else await self._inbox.get()
        if message is None:
            raise StreamBroken("broken")
        return message

    def abort(self) -> None:
        """Break the stream. The other side is notified unless the stream is muted."""
        for side in (self,) if self.muted else (self, self.other):
            if not side.broken:
                side.broken = True
                side._inbox.put_nowait(None)


class Hub:
    """The fake network's registry of listeners. It can kill and mute them."""

    def __init__(self) -> None:
        self.nets: dict[Endpoint, FakeNet] = {}

    def kill(self, net: "FakeNet") -> None:
        """Close the port of `net` and break its streams, as with kill -9."""
        self.nets = {endpoint: other for endpoint, other in self.nets.items() if other is not net}
        net.kill()

    def mute(self, net: "FakeNet") -> None:
        """Drop all traffic to and from `net` without breaking its streams, as with an unplugged cable."""
        net.muted = True
        for pipe in net.pipes:
            pipe.muted = pipe.other.muted = True

    def unmute(self, net: "FakeNet") -> None:
        """Restore the traffic of `net` and break its earlier streams."""
        net.muted = False
        for pipe in net.pipes:
            if pipe.muted:
                pipe.muted = pipe.other.muted = False
                pipe.abort()


class FakeNet:
    max_message_bytes = 2**26

    def __init__(self, hub: Hub, name: str) -> None:
        self._hub = hub
        self._name = name
        self._calls: dict[str, CallHandler] = {}
        self._streams: dict[str, StreamHandler] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self.pipes: list[Pipe] = []
        self.muted = False
        self.dead = False

    async def call(self, peer: Endpoint, method: str, request: bytes, timeout_ms: int, *, receiver: str = "") -> bytes:
        async def ask() -> bytes:
            await asyncio.sleep(LATENCY_MS / 1000)
            server = self._server(peer)
            if server.muted or self.muted:
                await asyncio.Event().wait()
            if method not in server._calls:
                raise Unavailable(f"no {method}")
            response = await server._calls[method](self._name, request)
            await asyncio.sleep(LATENCY_MS / 1000)
            if server.dead or self.dead:
                raise Unavailable("died")
            return response

        try:
            async with asyncio.timeout(timeout_ms / 1000):
                return await ask()
        except TimeoutError:
            raise Unavailable("timed out") from None
        except ValueError as error:
            raise Unavailable(str(error)) from None

    async def open(self, peer: Endpoint, method: str, timeout_ms: int, *, receiver: str = "") -> Stream:
        await asyncio.sleep(LATENCY_MS / 1000)
        server = self._server(peer)
        if server.muted or self.muted:
            await asyncio.sleep(timeout_ms / 1000)
            raise Unavailable("timed out")
        ours, theirs = Pipe(), Pipe()
        ours.other, theirs.other = theirs, ours
        self.pipes.append(ours)
        server.pipes.append(theirs)
        server._tasks.append(asyncio.get_running_loop().create_task(server._serve(method, self._name, theirs)))
        return ours

    def serve_call(self, method: str, handler: CallHandler) -> None:
        self._calls[method] = handler

    def serve_stream(self, method: str, handler: StreamHandler) -> None:
        self._streams[method] = handler

    async def start(self, listen: Endpoint) -> Endpoint:
        self._hub.nets[listen] = self
        return listen

    async def stop(self) -> None:
        self._hub.kill(self)
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def kill(self) -> None:
        self.dead = True
        for pipe in self.pipes:
            pipe.abort()

    def _server(self, peer: Endpoint) -> "FakeNet":
        server = self._hub.nets.get(peer)
        if server is None or self.dead:
            raise Refused(f"nobody listens at {peer}")
        return server

    async def _serve(self, method: str, peer: str, stream: Pipe) -> None:
        try:
            await self._streams[method](peer, stream)
        finally:
            stream.abort()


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
