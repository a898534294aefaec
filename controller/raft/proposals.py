"""Track proposals from submission until their outcome is known.

Proposals first wait in a queue (at most `waiting_max`) and are then appended to the log (at most `in_flight_max`). The
outcome depends only on which entry is applied at the proposal's index, never on a peer's response.
"""

from collections import deque
from collections.abc import Callable, Iterator

from cluster.seams import NotLeader, UnknownOutcome
from controller.raft.settings import RaftSettings


class Proposal:
    """A log entry's command with its type byte, or a barrier if `command` is None.

    `on_done` is called once, when `error` or `result` is final.
    """

    __slots__ = ("command", "error", "index", "on_done", "result", "term")

    def __init__(self, command: bytes | None, on_done: Callable[["Proposal"], None]) -> None:
        self.command = command
        self.on_done = on_done
        #: The proposal's log index; 0 until it is appended.
        self.index = 0
        self.term = 0
        self.result = b""
        self.error: NotLeader | UnknownOutcome | None = None


class ProposalTable:
    """The unfinished proposals. Finished ones are kept for `take_finished`, to be reported after the next sync."""

    def __init__(self, settings: RaftSettings) -> None:
        self._settings = settings
        self._waiting: deque[Proposal] = deque()
        self._pending: dict[int, list[Proposal]] = {}
        self._finished: list[Proposal] = []

    @property
    def has_appendable(self) -> bool:
        return bool(self._waiting) and len(self._pending) < self._settings.in_flight_max

    def is_waiting(self, command_type: bytes) -> bool:
        """Return whether a command with this type byte is queued, and not yet in the log."""
        return any(each.command is not None and each.command[:1] == command_type for each in self._waiting)

    def submit(self, proposal: Proposal) -> None:
        if len(self._waiting) >= self._settings.waiting_max:
            self._finish(proposal, UnknownOutcome("too many proposals are waiting"))
        else:
            self._waiting.append(proposal)

    def withdraw(self, proposal: Proposal) -> None:
        """Drop a proposal whose caller has stopped waiting. If it is already in the log, it stays in flight."""
        if not proposal.index and proposal in self._waiting:
            self._waiting.remove(proposal)

    def appendable(self) -> Iterator[list[Proposal]]:
        """Yield the groups that can be appended now. Each becomes one entry: a command, or consecutive barriers."""
        while self.has_appendable:
            group = [self._waiting.popleft()]
            while group[0].command is None and self._waiting and self._waiting[0].command is None:
                group.append(self._waiting.popleft())
            yield group

    def on_appended(self, group: list[Proposal], index: int, term: int) -> None:
        for proposal in group:
            proposal.index, proposal.term = index, term
        self._pending[index] = group

    def on_applied(self, index: int, term: int, result: bytes, leader_id: int | None) -> None:
        """Finish the proposals at `index`. They succeed only if the applied entry has their term."""
        for proposal in self._pending.pop(index, ()):
            if proposal.term == term:
                proposal.result = result
                self._finish(proposal, None)
            else:
                self._finish(proposal, NotLeader(leader_id))

    def on_leadership_lost(self, leader_id: int | None) -> None:
        """Fail all proposals. The next leader may still commit the appended ones, but never the queued ones."""
        for index in sorted(self._pending):
            for proposal in self._pending[index]:
                self._finish(proposal, UnknownOutcome(f"leadership was lost before entry {index} was committed"))
        self._pending.clear()
        for proposal in self._waiting:
            self._finish(proposal, NotLeader(leader_id))
        self._waiting.clear()

    def take_finished(self) -> list[Proposal]:
        finished, self._finished = self._finished, []
        return finished

    def _finish(self, proposal: Proposal, error: NotLeader | UnknownOutcome | None) -> None:
        proposal.error = error
        self._finished.append(proposal)
