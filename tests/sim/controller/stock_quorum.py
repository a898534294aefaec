"""Runs the unmodified PySyncObj library through the same fault storms as our quorum, for comparison.

The voters are plain `SyncObj`s on an in-memory transport. Their conditions are easier than ours: journals are perfect,
power cuts lose nothing, and disks are never replaced. This needs a second copy of the library, because importing our
quorum patches the first.
"""

import importlib
import pickle
import random
import shutil
import socket
import sys
import tempfile
import zlib
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from cluster.rpc.raft_pb2 import Message
from controller.raft.journal import VoterMembership
from controller.raft.settings import RaftSettings
from controller.raft.voter import Connected, Disconnected
from tests.unit.controller.raft.rig import Call, Checker, Rig, Violation

TICK_MS: Final = 10
#: Each clock read advances time by this much, because the library's loops poll the clock to know when to stop.
_CLOCK_READ_S: Final = 5e-5
#: The maximum number of clock reads in one step of one voter.
_CLOCK_READS_MAX: Final = 20_000


def pristine_library() -> ModuleType:
    """Import a fresh copy of `pysyncobj` and its submodules, without affecting the shared copy."""
    kept = {name: sys.modules.pop(name) for name in list(sys.modules) if name.partition(".")[0] == "pysyncobj"}
    # The library replaces this function when it is imported.
    inet_ntop = socket.inet_ntop
    try:
        return importlib.import_module("pysyncobj")
    finally:
        for name in [name for name in sys.modules if name.partition(".")[0] == "pysyncobj"]:
            del sys.modules[name]
        sys.modules.update(kept)
        socket.inet_ntop = inet_ntop


_library: Any = pristine_library()
_node_class: Any = _library.node.Node
_transport_class: Any = _library.transport.Transport
_journal_class: Any = _library.journal.MemoryJournal


class _Clock:
    """A clock in seconds. The rig sets it, and each read advances it slightly."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self._reads = 0

    def set(self, now_ms: int) -> None:
        self.now_s = max(self.now_s, now_ms / 1000)
        self._reads = 0

    def __call__(self) -> float:
        self.now_s += _CLOCK_READ_S
        self._reads += 1
        if self._reads > _CLOCK_READS_MAX:
            raise Violation("a voter is in a busy loop")
        return self.now_s


class _Peer(_node_class):  # type: ignore[misc]
    """A node with the same hash in every process, so that set order is deterministic."""

    def __hash__(self) -> int:
        return zlib.crc32(self.id.encode())

    def __reduce__(self) -> tuple[Any, ...]:
        return _Peer, (self.id,)


class _Journal(_journal_class):  # type: ignore[misc]
    """A journal that survives restarts and never loses data."""

    def __init__(self) -> None:
        super().__init__()
        self._commit_index = 1

    def setRaftCommitIndex(self, index: int) -> None:  # noqa: N802
        self._commit_index = index

    def getRaftCommitIndex(self) -> int:  # noqa: N802
        return self._commit_index


class _Transport(_transport_class):  # type: ignore[misc]
    def __init__(self, rig: "StockRig", node_id: int) -> None:
        super().__init__(None, None, [])
        self._rig = rig
        self._node_id = node_id
        self.peers = {each: _Peer(str(each)) for each in rig.ids}

    def send(self, node: Any, message: Any) -> bool:
        return self._rig.send_stock(self._node_id, int(node.id), message)


class _Voter(_library.SyncObj):  # type: ignore[misc]
    """A voter that records the commands in the order applied."""

    def __init__(self, checker: Checker, node_id: int, transport: _Transport, options: Any) -> None:
        # Set attributes before the library's constructor, which then excludes them from its snapshots.
        self._checker = checker
        self._node_id = node_id
        own = transport.peers[node_id]
        super().__init__(own, [peer for peer in transport.peers.values() if peer != own], options, transport=transport)
        self.commands: list[bytes] = []

    @property
    def role(self) -> str:
        return f"term {self.raftCurrentTerm}, applied {self.raftLastApplied}, leads: {self._isLeader()}"

    @_library.replicated  # type: ignore[untyped-decorator]
    def put(self, command: bytes) -> int:
        self._checker.on_applied(self._node_id, self.raftLastApplied + 1, 0, command)
        self.commands.append(command)
        return len(self.commands)


class StockNode:
    def __init__(self, voter: Any, transport: _Transport) -> None:
        self.voter = voter
        self.transport = transport
        self.is_alive = True

    @property
    def machine(self) -> Any:
        return self.voter


class StockRig(Rig):
    """Must be closed. Only one may exist at a time, because the library's clock and random source are globals."""

    def __init__(self, seed: int, size: int, settings: RaftSettings, *, is_synced: bool = True) -> None:
        self._folder = Path(tempfile.mkdtemp())
        self._stock_clock = _Clock()
        self._journals = {node_id: _Journal() for node_id in range(1, size + 1)}
        library: Any = _library.syncobj
        library.monotonicTime = self._stock_clock
        library.random = random.Random(seed)
        library.createJournal = lambda journal: journal
        super().__init__(seed, size, settings, is_synced=is_synced)

    def close(self) -> None:
        shutil.rmtree(self._folder)

    def start(self, node_id: int, settings: RaftSettings | None = None) -> None:
        limits = self.settings
        self._stock_clock.set(self.clock.time_ms)
        options = _library.SyncObjConf(
            autoTick=False,
            appendEntriesPeriod=0.05,
            raftMinTimeout=0.3,
            raftMaxTimeout=0.6,
            leaderFallbackTimeout=0.6,
            commandsWaitLeader=False,
            journalFile=self._journals[node_id],
            fullDumpFile=str(self._folder / f"{node_id}.dump"),
            useFork=False,
            appendEntriesBatchSizeBytes=limits.batch_bytes_max,
            logCompactionMinEntries=limits.snapshot_entries,
            logCompactionMinTime=10**9,
            logCompactionBatchSize=max(100, limits.snapshot_chunk_bytes),
        )
        transport = _Transport(self, node_id)
        node: Any = StockNode(_Voter(self.checker, node_id, transport, options), transport)
        self.nodes[node_id] = node
        for peer in self.ids:
            if peer != node_id and peer in self.nodes:
                self.connect(node_id, peer)
        self._at(self.clock.time_ms + 1, lambda: self._tick(node_id, node))

    def _tick(self, node_id: int, node: Any) -> None:
        if not node.is_alive:
            return
        self._stock_clock.set(self.clock.time_ms)
        node.voter.doTick(0)
        if node.voter._isLeader():
            term = node.voter.raftCurrentTerm
            if self.checker.leaders.setdefault(term, node_id) != node_id:
                raise Violation(f"term {term} is led by {self.checker.leaders[term]} and {node_id}")
        self._at(self.clock.time_ms + TICK_MS, lambda: self._tick(node_id, node))

    def crash(self, node_id: int, *, power: bool = False) -> None:
        for peer in self.ids:
            if peer != node_id:
                self.disconnect(node_id, peer)
        self.nodes.pop(node_id).is_alive = False

    def wipe(self, node_id: int) -> None:
        """Do nothing, because the library cannot handle a wiped disk."""

    def membership(self, node_id: int) -> VoterMembership:
        return VoterMembership.VOTER

    def leader(self) -> int | None:
        voters: list[tuple[int, Any]] = [(node_id, node.voter) for node_id, node in self.nodes.items()]
        leading = [(voter.raftCurrentTerm, node_id) for node_id, voter in voters if voter._isLeader()]
        return max(leading)[1] if leading else None

    def is_converged(self) -> bool:
        voters: list[Any] = [node.voter for node in self.nodes.values()]
        states = {(voter.raftLastApplied, len(voter.commands)) for voter in voters}
        leader = self.leader()
        return leader is not None and len(states) == 1 and self._is_settled(self.nodes[leader].voter)

    @staticmethod
    def _is_settled(voter: Any) -> bool:
        return bool(voter.raftCommitIndex == voter._SyncObj__raftLog[-1][1] == voter.raftLastApplied)

    def propose(self, node_id: int, command: bytes) -> Call:
        call = Call(command)
        self.calls.append(call)

        def done(_result: object, error: int) -> None:
            call.outcome = "ok" if error == 0 else "unknown"

        voter: Any = self.nodes[node_id].voter
        voter.put(command, callback=done)
        return call

    # The network

    def _event(self, node_id: int, event: Any) -> None:
        node: Any = self.nodes.get(node_id)
        if node is not None and isinstance(event, Connected):
            node.transport._onNodeConnected(node.transport.peers[event.peer])
        elif node is not None and isinstance(event, Disconnected):
            node.transport._onNodeDisconnected(node.transport.peers[event.peer])

    def send_stock(self, source: int, target: int, message: Any) -> bool:
        """Send a message, and return whether the network accepted it."""
        if not self._links[source, target].is_up:
            return False
        self.sent_messages += 1
        self._carry(source, target, pickle.dumps(message))
        return True

    def _deliver_frame(self, source: int, target: int, frame: bytes) -> None:
        node: Any = self.nodes.get(target)
        if node is not None:
            self._stock_clock.set(self.clock.time_ms)
            node.transport._onMessageReceived(node.transport.peers[source], pickle.loads(frame))

    def _send(self, source: int, target: int, messages: list[Message]) -> None:
        raise AssertionError("these voters do not speak our protocol")


def violation_of(storm: Callable[..., Rig], seed: int, duration_ms: int) -> str | None:
    """Run `storm` on the unmodified library and return the violation, if any."""
    rigs: list[StockRig] = []

    def make(*arguments: Any, **options: Any) -> StockRig:
        rigs.append(StockRig(*arguments, **options))
        return rigs[0]

    try:
        storm(seed, duration_ms, make_rig=make)
    except Exception as error:
        return f"{type(error).__name__}: {error}"
    finally:
        rigs[0].close()
    return None
