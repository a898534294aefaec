"""PreVote and election timing: when a voter starts an election, and when it grants a pre-vote.

A voter increments its term only after a majority has confirmed that it has no contact with a leader either. A voter
that restarts or is partitioned therefore cannot disrupt the quorum, which makes short election timeouts safe. The Raft
library, pysyncobj, handles the actual votes.

Source: Ongaro's dissertation, 9.6 (preventing disruptions when a server rejoins the cluster). A rejection carries the
voter's term, because the voter with the more complete log may have an older term.
"""

from collections.abc import Collection, Set
from typing import Final

from cluster.diagnostics.outage import majority
from cluster.seams import Rng
from controller.raft.journal import Journal, VoterMembership
from controller.raft.overlay import ControllerRaft
from controller.raft.settings import RaftSettings

#: Maximum number of times that the attempt timeout doubles. By then it has reached the normal election timeout.
_DOUBLINGS_MAX: Final = 10
#: For this many attempts, a voter with an empty disk needs pre-votes from all connected peers. After that it needs a
#: majority that includes the lowest id, so that not every unresponsive peer can block the bootstrap.
_UNANIMOUS_ATTEMPTS: Final = 4


class Election:
    """Decides when to start elections, based on the library's state. The caller sends the messages."""

    def __init__(
        self,
        raft: ControllerRaft,
        journal: Journal,
        voters: Collection[int],
        rng: Rng,
        settings: RaftSettings,
        now_ms: int,
    ) -> None:
        self._raft = raft
        self._journal = journal
        self._rng = rng
        self._settings = settings
        self._node_id = journal.identity.node_id
        self.set_voters(voters)
        #: When, and in which term, this voter last heard from a leader. The time is cleared if that stream breaks.
        self._leader_contact_ms: int | None = None
        self._leader_contact_term = 0
        #: Election attempts since this voter last heard from a leader.
        self._attempts = 0
        #: The peers that granted the current pre-vote; None if no pre-vote is in progress.
        self._granted: set[int] | None = None
        #: The peers without whose grant the current pre-vote cannot be won.
        self._required: Set[int] = frozenset()
        self._has_won_pre_vote = False
        self._term_before_tick = raft.term()
        first = rng.randint(settings.boot_election_min_ms, settings.boot_election_max_ms) if self._peers else 0
        raft.set_election_deadline(now_ms + first)

    def set_voters(self, voters: Collection[int]) -> None:
        self._is_in_set = self._node_id in voters
        self._peers = frozenset(voters) - {self._node_id}
        #: The number of peers that form a majority together with this voter.
        self._majority_of_peers = majority(len(self._peers) + 1) - 1

    @property
    def may_lead(self) -> bool:
        return self._is_in_set and self._journal.membership is not VoterMembership.OBSERVER

    def on_leader_contact(self, now_ms: int) -> None:
        self._leader_contact_ms = now_ms
        self._leader_contact_term = self._raft.term()
        self._attempts = 0
        self._granted = None
        self._has_won_pre_vote = False

    def on_peer_waiting(self, peer: int, now_ms: int) -> None:
        """Keep waiting for a leader whose disk is slow. A candidate that got this voter's vote may be that leader."""
        raft, settings = self._raft, self._settings
        leader_id = raft.leader_id()
        if peer == (self._journal.voted_for if leader_id is None else leader_id) and not raft.is_transfer_pending():
            self.on_leader_contact(now_ms)
            timeout_ms = self._rng.randint(settings.election_timeout_min_ms, settings.election_timeout_max_ms)
            raft.set_election_deadline(now_ms + timeout_ms)

    def on_paused(self, paused_ms: int) -> None:
        """Do not count a time in which this voter read no messages as silence of the leader."""
        if self._leader_contact_ms is not None:
            self._leader_contact_ms += paused_ms

    def on_connected(self, connected: Set[int], now_ms: int) -> None:
        """Handle a new connection. A new quorum starts its first election as soon as all peers are connected."""
        if connected >= self._peers and self._raft.term() == 0:
            deadline_ms = now_ms + self._rng.randint(0, self._settings.bootstrap_election_max_ms)
            self._raft.set_election_deadline(min(self._raft.election_deadline_ms(), deadline_ms))

    def on_connection_lost(self, peer: int, now_ms: int) -> None:
        """Handle a broken stream. If `peer` is the leader, it has probably failed, so start an election soon."""
        if peer == self._raft.leader_id() and not self._raft.is_leader():
            self._leader_contact_ms = None
            deadline_ms = now_ms + self._rng.randint(
                self._settings.fast_election_min_ms, self._settings.fast_election_max_ms
            )
            self._raft.set_election_deadline(min(self._raft.election_deadline_ms(), deadline_ms))

    def before_tick(self, now_ms: int, connected: Set[int]) -> bool:
        """Return whether to send PreVote requests now. Also stop the library from starting an election without them."""
        raft = self._raft
        self._term_before_tick = raft.term()
        if not self.may_lead:
            raft.cancel_transfer()
        elif raft.is_leader() or not self._peers or self._has_won_pre_vote or raft.is_transfer_pending():
            return False
        if raft.election_deadline_ms() > now_ms:
            return False
        raft.forget_leader()
        # The library starts an election in any tick after the deadline, so move the deadline into the future.
        raft.set_election_deadline(now_ms + self._attempt_timeout_ms())
        connected = connected & self._peers
        if not self.may_lead or len(connected) < self._majority_of_peers:
            return False
        self._attempts += 1
        self._granted = set()
        self._required = frozenset()
        if self._journal.membership is VoterMembership.BLANK:
            # Two empty voters are a majority of three, but the third may have the log of an existing quorum. If a list
            # of voters was extended by hand, that is usually the lowest id, and it may be down at the moment.
            lowest = {min(self._peers | {self._node_id})} - {self._node_id}
            self._required = lowest | connected if self._attempts <= _UNANIMOUS_ATTEMPTS else lowest
        return True

    def on_pre_vote_granted(self, peer: int, term: int, now_ms: int) -> None:
        if self._granted is None or term != self._raft.term() or self._raft.is_leader() or peer not in self._peers:
            return
        self._granted.add(peer)
        if len(self._granted) >= self._majority_of_peers and self._granted >= self._required and self.may_lead:
            self._granted = None
            self._has_won_pre_vote = True
            self._raft.set_election_deadline(now_ms - 1)

    def abandon_pre_vote(self) -> None:
        """Abandon the current pre-vote, if any. The next attempt starts at its usual time."""
        self._granted = None

    def after_tick(self, now_ms: int) -> None:
        """If the library started an election in this tick, set the timeout for that attempt."""
        self._has_won_pre_vote = False
        if self._raft.is_candidate() and self._raft.term() != self._term_before_tick:
            self._raft.set_election_deadline(now_ms + self._attempt_timeout_ms())

    def would_vote(self, term: int, last_log_index: int, last_log_term: int, now_ms: int) -> bool:
        """Return whether to grant a pre-vote to a peer with this term and last log entry."""
        raft, last = self._raft, self._journal.last
        if self._journal.membership is VoterMembership.OBSERVER or raft.is_leader() or term < raft.term():
            return False
        if (last_log_term, last_log_index) < (last.term, last.index):
            return False
        if self._has_live_leader(now_ms):
            return False
        # Delay this voter's own election, because simultaneous candidates split the vote.
        pause = self._rng.randint(self._settings.fast_election_min_ms, self._settings.fast_election_max_ms)
        raft.set_election_deadline(max(raft.election_deadline_ms(), now_ms + pause))
        return True

    def _has_live_leader(self, now_ms: int) -> bool:
        if self._leader_contact_ms is None or self._leader_contact_term != self._raft.term():
            return False
        return now_ms - self._leader_contact_ms < self._settings.election_timeout_min_ms

    def _attempt_timeout_ms(self) -> int:
        """Return a randomized timeout for one attempt. It starts short and doubles up to the election timeout."""
        settings = self._settings
        factor = 1 << min(self._attempts, _DOUBLINGS_MAX)
        high = min(settings.fast_election_max_ms * factor, settings.election_timeout_max_ms)
        return self._rng.randint(max(settings.fast_election_min_ms, high // 2), high)
