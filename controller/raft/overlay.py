"""A subclass of pysyncobj's Raft that overrides its unsafe parts and wraps all access to its private names.

The library still handles terms, votes, the commit rule and stepping down. The overridden parts delegate to `Hooks`. The
rest of this package uses only the plain methods of `ControllerRaft`. The subclass has no properties and almost no
state, because the library's constructor evaluates every attribute.

Source: pysyncobj 0.3.17, as pinned by `guard`.
"""

# The overrides must keep the library's camelCase names.
# ruff: noqa: N802, N803

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Any, Final, Protocol, overload

from pysyncobj import SyncObj, SyncObjConf
from pysyncobj.journal import Journal as LibraryJournal
from pysyncobj.node import Node
from pysyncobj.transport import Transport

from controller.raft.guard import ClockAndRng
from controller.raft.journal import Entry, Journal
from controller.raft.settings import RaftSettings

_FOLLOWER: Final = 0
_CANDIDATE: Final = 1
_LEADER: Final = 2

#: A message in the library's format.
LibraryMessage = dict[str, Any]


@lru_cache(maxsize=1024)
def _node(node_id: int) -> Any:
    return Node(node_id)


class Hooks(Protocol):
    """The callbacks that replace the overridden parts of the library."""

    def on_library_send(self, peer: int, message: LibraryMessage) -> None:
        """Queue a message from the library. It is sent only after the journal has been synced."""
        ...

    def on_append_due(self) -> None:
        """Send each peer its missing entries, or a heartbeat."""
        ...

    def on_apply(self, entry: Entry) -> None:
        """Apply one committed entry. An exception leaves the voter unusable."""
        ...


class _Log(LibraryJournal):  # type: ignore[misc]
    """Adapts `Journal` to the library's journal interface."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal

    def add(self, command: bytes, idx: int, term: int) -> None:
        self._journal.add(command, idx, term)

    @overload
    def __getitem__(self, item: int) -> Entry: ...

    @overload
    def __getitem__(self, item: slice) -> Sequence[Entry]: ...

    def __getitem__(self, item: int | slice) -> Entry | Sequence[Entry]:
        if isinstance(item, slice):
            start, stop, _ = item.indices(len(self._journal))
            return self._journal.entries(start, stop)
        return self._journal.entry(item)

    def __len__(self) -> int:
        return len(self._journal)

    def setRaftCommitIndex(self, raftCommitIndex: int) -> None:
        self._journal.commit_index = raftCommitIndex

    def getRaftCommitIndex(self) -> int:
        return self._journal.commit_index

    def setCurrentTerm(self, term: int, votedForNodeId: int | None) -> None:
        self._journal.set_term(term, votedForNodeId)

    def getCurrentTerm(self) -> int:
        return self._journal.term

    def getVotedForNodeId(self) -> int | None:
        return self._journal.voted_for

    def onOneSecondTimer(self) -> None:
        self._journal.write_commit_hint()

    def _destroy(self) -> None:
        self._journal.close()


class _LibraryTransport(Transport):  # type: ignore[misc]
    """The library's transport for outgoing messages. Incoming messages go through `ControllerRaft.deliver`."""

    def __init__(self, hooks: Hooks) -> None:
        super().__init__(None, None, [])
        self._hooks = hooks

    def send(self, node: Any, message: LibraryMessage) -> bool:
        self._hooks.on_library_send(node.id, message)
        return True


class ControllerRaft(SyncObj):  # type: ignore[misc]
    """The library's Raft for one voter. Not thread-safe; never starts a thread, opens no file and no socket."""

    _SyncObj__otherNodes: set[Any]
    _SyncObj__readonlyNodes: set[Any]

    def __init__(
        self,
        node_id: int,
        journal: Journal,
        hooks: Hooks,
        sources: ClockAndRng,
        settings: RaftSettings,
    ) -> None:
        self._hooks = hooks
        self._sources = sources
        conf = SyncObjConf(
            autoTick=False,
            journalFile=_Log(journal),
            appendEntriesPeriod=settings.append_entries_period_ms / 1000,
            raftMinTimeout=settings.election_timeout_min_ms / 1000,
            raftMaxTimeout=settings.election_timeout_max_ms / 1000,
            leaderFallbackTimeout=settings.election_timeout_max_ms / 1000,
            connectionTimeout=settings.election_timeout_max_ms / 1000,  # unused: for the library's own transport
            appendEntriesUseBatch=True,
            commandsWaitLeader=False,
            useFork=False,
            dynamicMembershipChange=False,
            password=None,
        )
        with sources:
            super().__init__(_node(node_id), [], conf, transport=_LibraryTransport(hooks))

    # Overridden

    def _SyncObj__deleteEntriesFrom(self, fromIDx: int) -> None:
        """Do nothing. The library would truncate even without a conflict; `Journal.add` truncates on conflicts."""

    def _SyncObj__tryLogCompaction(self) -> None:
        """Do nothing. Snapshots are taken between ticks, because a tick cannot wait for a sync."""

    def _SyncObj__loadDumpFile(self, clearJournal: bool) -> None:
        raise AssertionError("the library must never load a snapshot itself")

    def _SyncObj__sendAppendEntries(self) -> None:
        """Delegate to the hooks. The library's version sends without limit and floods peers that need a snapshot."""
        period_s = self.conf.appendEntriesPeriod
        self._SyncObj__newAppendEntriesTime = self._sources.now_s() + period_s
        self._hooks.on_append_due()

    def _SyncObj__doApplyCommand(self, command: bytes) -> None:
        """Delegate to the hooks. The library's version unpickles commands and retries a failing one forever."""
        index = self._SyncObj__raftLastApplied + 1
        entry = self._SyncObj__raftLog[index - self._SyncObj__raftLog[0].index]
        assert entry.index == index, f"the library applies {entry.index} instead of {index}"
        self._hooks.on_apply(entry)

    # Inputs

    def tick(self) -> None:
        with self._sources:
            self.doTick(0)

    def deliver(self, peer: int, message: LibraryMessage) -> None:
        with self._sources:
            self._SyncObj__onMessageReceived(_node(peer), message)

    def connect(self, peer: int) -> None:
        self._SyncObj__onNodeConnected(_node(peer))

    def disconnect(self, peer: int) -> None:
        self._SyncObj__onNodeDisconnected(_node(peer))

    def set_peers(self, voters: Iterable[int], learners: Iterable[int]) -> None:
        """Set the other voters, and the peers that get the log but do not count towards a majority.

        The library's own membership changes stay off, because it allows two of them in flight. It always counts itself
        as a voter, so a node outside the set must neither lead nor start an election.
        """
        known = self._SyncObj__otherNodes | self._SyncObj__readonlyNodes
        self._SyncObj__otherNodes = set(map(_node, voters))
        self._SyncObj__readonlyNodes = set(map(_node, learners))
        peers = self._SyncObj__otherNodes | self._SyncObj__readonlyNodes
        for node in known - peers:
            del self._SyncObj__raftNextIndex[node], self._SyncObj__raftMatchIndex[node]
            self._SyncObj__lastResponseTime.pop(node, None)
        for node in peers - known:
            self._SyncObj__raftNextIndex[node] = self._SyncObj__raftLog[-1].index + 1
            self._SyncObj__raftMatchIndex[node] = 0
            self._SyncObj__lastResponseTime[node] = self._sources.now_s()

    # State

    def term(self) -> int:
        return int(self._SyncObj__raftCurrentTerm)

    def commit_index(self) -> int:
        return int(self._SyncObj__raftCommitIndex)

    def last_applied(self) -> int:
        return int(self._SyncObj__raftLastApplied)

    def leader_id(self) -> int | None:
        leader = self._SyncObj__raftLeader
        return None if leader is None else int(leader.id)

    def is_leader(self) -> bool:
        return bool(self._SyncObj__raftState == _LEADER)

    def is_candidate(self) -> bool:
        return bool(self._SyncObj__raftState == _CANDIDATE)

    def is_transfer_pending(self) -> bool:
        """Return whether the leader has asked this voter to take over immediately."""
        return bool(self._SyncObj__transferInProgress)

    # Elections

    def election_deadline_ms(self) -> int:
        return self._sources.milliseconds(self._SyncObj__raftElectionDeadline)

    def set_election_deadline(self, at_ms: int) -> None:
        """Set the time after which a follower or candidate starts an election in its next tick."""
        self._SyncObj__raftElectionDeadline = self._sources.seconds(at_ms)

    def postpone_timeouts(self, delay_ms: int) -> None:
        """Postpone the next election, and the time at which a leader without responses steps down."""
        self._SyncObj__raftElectionDeadline += delay_ms / 1000
        for node in self._SyncObj__lastResponseTime:
            self._SyncObj__lastResponseTime[node] += delay_ms / 1000

    def note_alive(self, peer: int) -> None:
        """Count `peer` as responsive when a leader decides whether to step down. This acknowledges no entry."""
        if _node(peer) in self._SyncObj__otherNodes:
            self._SyncObj__lastResponseTime[_node(peer)] = self._sources.now_s()

    def cancel_transfer(self) -> None:
        self._SyncObj__transferInProgress = False

    def forget_leader(self) -> None:
        self._SyncObj__raftLeader = None

    def adopt_term(self, term: int) -> None:
        """Move to a higher term seen from another voter, as a follower without a known leader."""
        assert term > self.term(), f"term {term} is not higher than {self.term()}"
        with self._sources:
            self._SyncObj__setCurrentTerm(term, None)
        self.step_down()

    def step_down(self) -> None:
        """Become a follower without a known leader, in the current term."""
        with self._sources:
            self._SyncObj__setState(_FOLLOWER)
            self._SyncObj__raftLeader = None

    def vote_for(self, peer: int) -> None:
        """Record a vote for `peer` in the current term, without sending a message."""
        with self._sources:
            self._SyncObj__setCurrentTerm(self.term(), peer)

    def transfer_leadership(self) -> None:
        """Ask the most up-to-date connected peer, if there is one, to start an election immediately."""
        with self._sources:
            self.transferLeadership()

    # Replication

    def append_due_ms(self) -> int:
        return self._sources.milliseconds(self._SyncObj__newAppendEntriesTime)

    def append_now(self) -> None:
        """Make the leader send AppendEntries in its next tick."""
        self._SyncObj__newAppendEntriesTime = 0.0

    def postpone_append(self, at_ms: int) -> None:
        """Make the leader send its next AppendEntries no earlier than `at_ms`, unless `append_now` is called."""
        self._SyncObj__newAppendEntriesTime = max(self._SyncObj__newAppendEntriesTime, self._sources.seconds(at_ms))

    def next_index(self, peer: int) -> int:
        return int(self._SyncObj__raftNextIndex[_node(peer)])

    def set_next_index(self, peer: int, index: int) -> None:
        self._SyncObj__raftNextIndex[_node(peer)] = index

    def match_index(self, peer: int) -> int:
        """Return the last index that `peer` has acknowledged to this leader, or 0."""
        return int(self._SyncObj__raftMatchIndex[_node(peer)])

    def forget_match(self, peer: int) -> None:
        """Reset the match index of `peer`, so that its earlier acknowledgements no longer count."""
        self._SyncObj__raftMatchIndex[_node(peer)] = 0

    def skip_to(self, index: int) -> None:
        """Mark everything up to `index` as committed and applied, after a snapshot was restored."""
        commit_index = max(self.commit_index(), index)
        self._SyncObj__raftLastApplied = index
        self._SyncObj__raftCommitIndex = commit_index
