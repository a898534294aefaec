"""Leader election: who wins, how quickly, and which events must not disturb a leader."""

import pytest

from cluster.rpc.raft_pb2 import (
    AppendEntries,
    Message,
    NextNodeIdx,
    PreVote,
    PreVoteResponse,
    RequestVote,
    ResponseVote,
    TimeoutNow,
)
from controller.raft.journal import VoterMembership
from controller.raft.settings import RaftSettings
from controller.raft.voter import TransferLeadership
from tests.unit.controller.raft.rig import Rig


@pytest.mark.parametrize("seed", range(10))
def test_a_fresh_quorum_elects_as_soon_as_all_voters_are_there(seed: int) -> None:
    rig = Rig(seed)
    assert rig.voter(rig.elect(RaftSettings().boot_election_min_ms)).role.term == 1


def test_a_lone_voter_leads_at_once() -> None:
    Rig(1, 1).elect(10)


@pytest.mark.parametrize("seed", range(10))
def test_a_leader_crash_triggers_an_immediate_election(seed: int) -> None:
    """A broken stream shortens the election timeout, and a voter that also lost its stream grants the pre-vote."""
    rig = Rig(seed)
    rig.run(10_000, lambda: rig.leader() is not None)
    rig.crash(rig.elect())
    rig.elect(500)


@pytest.mark.parametrize("seed", range(10))
def test_two_voters_that_miss_the_leader_at_the_same_moment_do_not_split_their_votes(seed: int) -> None:
    rig = Rig(seed)
    old = rig.elect()
    rig.run(500)
    term = rig.voter(old).role.term
    rig.crash(old)
    rig.run(10)
    for node_id in rig.nodes:
        rig.voter(node_id)._raft.set_election_deadline(rig.clock.time_ms)
        rig.reset_link(*rig.nodes)
    assert rig.voter(rig.elect(40)).role.term == term + 1


def test_a_silent_partition_is_noticed_by_the_timeouts() -> None:
    rig = Rig(2)
    old = rig.elect()
    for peer in rig.followers():
        rig.hold(old, peer)
        rig.hold(peer, old)
    assert rig.run(5_000, lambda: rig.leader() not in (old, None))


def test_a_leader_without_a_majority_steps_down_within_two_seconds() -> None:
    rig = Rig(3)
    old = rig.elect()
    rig.partition({old})
    assert rig.run(2_200, lambda: not rig.voter(old).role.is_leader)


def test_a_broken_stream_to_a_live_leader_causes_no_election() -> None:
    """The voters that still hear the leader refuse their pre-votes, and the leader refuses too."""
    rig = Rig(4)
    leader = rig.elect()
    term = rig.voter(leader).role.term
    for _ in range(20):
        rig.reset_link(leader, rig.followers()[0])
        rig.run(200)
    assert rig.voter(leader).role == (term, leader, True)


@pytest.mark.long
def test_a_minority_neither_raises_terms_nor_disturbs_when_it_returns() -> None:
    """Dissertation 9.6."""
    rig = Rig(3, 5)
    leader = rig.elect()
    term = rig.voter(leader).role.term
    minority = set(rig.followers()[:2])
    rig.partition(minority)
    rig.run(60_000)
    assert all(rig.voter(node_id).role.term == term for node_id in minority)
    rig.heal()
    for _ in range(100):
        rig.run(20)
        assert rig.voter(leader).role.is_leader
    assert rig.is_converged()


def test_a_restarting_voter_does_not_disturb_the_leader() -> None:
    rig = Rig(5)
    leader = rig.elect()
    role = rig.voter(leader).role
    for _ in range(5):
        victim = rig.followers()[0]
        rig.crash(victim)
        rig.run(300)
        rig.start(victim)
        rig.run(700)
        assert rig.voter(leader).role == role


def test_a_voter_in_a_higher_term_is_not_locked_out() -> None:
    """With pre-votes the voter cannot depose the leader by a vote request, so its responses must carry its term."""
    rig = Rig(6)
    leader = rig.elect()
    ahead = rig.followers()[0]
    term = rig.voter(leader).role.term + 3
    rig.inject(rig.followers()[1], ahead, Message(pre_vote_response=PreVoteResponse(term=term, granted=False)))
    assert rig.voter(ahead)._raft.term() == term
    assert rig.run(3_000, lambda: rig.is_converged() and rig.voter(ahead).role.leader_id is not None)
    assert rig.voter(ahead).role.term > term


def test_duplicate_votes_count_once() -> None:
    """The library counts messages, so a duplicate vote could win an election."""
    rig = Rig(7, 5)
    rig.drop = lambda _source, _target, message: message.HasField("response_vote")
    assert rig.run(5_000, lambda: any(node.voter._raft.is_candidate() for node in rig.nodes.values()))
    candidate = next(node_id for node_id, node in rig.nodes.items() if node.voter._raft.is_candidate())
    voter = rig.voter(candidate)
    peer, other = [node_id for node_id in rig.ids if node_id != candidate][:2]
    vote = Message(response_vote=ResponseVote(term=voter._raft.term()))
    rig.inject(peer, candidate, vote)
    rig.inject(peer, candidate, vote)
    assert not voter.role.is_leader
    rig.inject(other, candidate, vote)
    rig.run(5)
    assert voter.role.is_leader


def test_late_votes_and_vote_requests_have_no_effect() -> None:
    rig = Rig(8)
    leader = rig.elect()
    rig.crash(leader)
    rig.start(leader)
    leader = rig.elect()
    role = rig.voter(leader).role
    follower = rig.followers()[0]
    before = rig.log(follower)
    for message in (
        Message(response_vote=ResponseVote(term=role.term - 1)),
        Message(pre_vote_response=PreVoteResponse(term=role.term, granted=True)),
        Message(request_vote=RequestVote(term=role.term - 1, last_log_index=999, last_log_term=999)),
        Message(request_vote=RequestVote(term=role.term, last_log_index=999, last_log_term=999)),
        Message(pre_vote=PreVote(term=role.term - 1, last_log_index=999, last_log_term=999)),
        Message(timeout_now=TimeoutNow(term=role.term - 1)),
    ):
        rig.inject(rig.followers()[1], follower, message)
        rig.inject(follower, leader, message)
        rig.run(50)
        assert rig.voter(leader).role == role
        assert rig.voter(follower)._raft.term() == role.term
    assert rig.log(follower) == before


def test_a_vote_survives_a_restart() -> None:
    rig = Rig(9)
    rig.elect()
    follower = rig.followers()[0]
    role = rig.voter(follower).role
    journal = rig.voter(follower)._journal
    vote = (journal.term, journal.voted_for)
    rig.crash(follower, power=True)
    rig.start(follower)
    journal = rig.voter(follower)._journal
    assert (journal.term, journal.voted_for) == vote
    assert rig.voter(follower).role.term == role.term


def test_a_stopping_leader_transfers_leadership() -> None:
    rig = Rig(10)
    old = rig.elect()
    rig.run(100)
    rig.voter(old).on_event(TransferLeadership())
    assert rig.run(300, lambda: rig.leader() not in (old, None))


def test_a_response_from_an_older_term_is_ignored() -> None:
    """A delayed acknowledgement from an earlier term must not commit entries that its sender does not have."""
    rig = Rig(11)
    leader = rig.elect()
    first, second = rig.followers()
    term = rig.voter(leader).role.term
    rig.hold(leader, first)
    rig.hold(leader, second)
    call = rig.propose(leader, b"x")
    rig.run(10)
    last = rig.voter(leader)._journal.last.index
    stale = NextNodeIdx(term=term - 1, next_index=last + 1, success=True)
    rig.inject(first, leader, Message(next_node_idx=stale))
    rig.run(10)
    assert call.outcome is None
    rig.inject(first, leader, Message(next_node_idx=NextNodeIdx(term=term, next_index=last + 100, success=True)))
    rig.run(10)
    assert call.outcome is None
    rig.inject(first, leader, Message(next_node_idx=NextNodeIdx(term=term, next_index=last + 1, success=True)))
    rig.run(10)
    assert call.outcome == "ok"


def test_a_follower_partitioned_only_from_the_leader_causes_no_election() -> None:
    """The other follower hears the leader and refuses the pre-vote."""
    rig = Rig(12)
    leader = rig.elect()
    role = rig.voter(leader).role
    rig.disconnect(leader, rig.followers()[0])
    rig.run(10_000)
    assert rig.voter(leader).role == role


def test_a_pre_vote_is_refused_to_a_shorter_log_and_to_a_lower_term() -> None:
    rig = Rig(13)
    leader = rig.elect()
    rig.propose(leader, b"x")
    rig.run(300)
    asker, requested = rig.followers()
    rig.partition({asker, requested})
    responses: list[PreVoteResponse] = []

    def watch(source: int, _target: int, message: Message) -> bool:
        if source == requested and message.HasField("pre_vote_response"):
            responses.append(message.pre_vote_response)
        return False

    rig.drop = watch
    journal = rig.voter(requested)._journal
    term, index = journal.term, journal.last.index
    for query in (
        PreVote(term=term, last_log_index=index - 1, last_log_term=term),
        PreVote(term=term, last_log_index=index + 9, last_log_term=term - 1),
        PreVote(term=term - 1, last_log_index=index, last_log_term=term),
        PreVote(term=term, last_log_index=index, last_log_term=term),
    ):
        rig.inject(asker, requested, Message(pre_vote=query))
    rig.run(1)
    assert [response.granted for response in responses[:4]] == [False, False, False, True]


@pytest.mark.parametrize(
    ("terms", "entries", "is_granted"), [(0, -1, False), (-1, 9, False), (0, 0, True), (1, -1, True)]
)
def test_a_vote_is_granted_only_to_a_log_that_is_at_least_as_up_to_date(terms, entries, is_granted) -> None:
    rig = Rig(13)
    rig.propose(rig.elect(), b"x")
    rig.run(300)
    asker, requested = rig.followers()
    journal = rig.voter(requested)._journal
    term, last = journal.term + 2, journal.last
    request = RequestVote(term=term, last_log_index=last.index + entries, last_log_term=last.term + terms)
    rig.inject(asker, requested, Message(request_vote=request))
    rig.run(1)
    assert (journal.term, journal.voted_for) == (term, asker if is_granted else None)


def test_a_candidate_follows_the_leader_of_its_term() -> None:
    rig = Rig(7)
    rig.drop = lambda _source, _target, message: message.HasField("response_vote")
    assert rig.run(5_000, lambda: any(node.voter._raft.is_candidate() for node in rig.nodes.values()))
    candidate = next(node_id for node_id, node in rig.nodes.items() if node.voter._raft.is_candidate())
    raft, leader = rig.voter(candidate)._raft, candidate % 3 + 1
    term, last = raft.term(), rig.voter(candidate)._journal.last
    heartbeat = AppendEntries(term=term, prev_log_index=last.index, prev_log_term=last.term)
    rig.inject(leader, candidate, Message(append_entries=heartbeat))
    assert rig.run(20, lambda: not raft.is_candidate())
    assert (raft.term(), raft.leader_id()) == (term, leader)


def test_an_entry_of_an_earlier_term_is_committed_only_with_one_of_the_current_term() -> None:
    """Figure 8 of the Raft paper: a later leader could still overwrite an earlier entry that a majority has."""
    rig = Rig(11)
    leader = rig.elect()
    follower = rig.followers()[0]
    rig.drop = lambda source, _, message: message.HasField("append_entries" if source == leader else "pre_vote")
    rig.propose(leader, b"x")
    rig.run(20)
    earlier = rig.voter(leader)._journal.last
    rig.crash(leader)
    rig.start(leader)
    voter = rig.voter(leader)
    assert rig.run(5_000, lambda: voter.role.is_leader)
    for index, commands in ((earlier.index, []), (earlier.index + 1, [b"x"])):
        response = NextNodeIdx(term=voter.role.term, next_index=index + 1, success=True)
        rig.inject(follower, leader, Message(next_node_idx=response))
        rig.run(20)
        assert rig.commands(leader) == commands


def test_an_observer_grants_no_vote() -> None:
    rig = Rig(14)
    leader = rig.elect()
    other, wiped = rig.followers()
    rig.crash(leader)
    rig.wipe(wiped)
    rig.drop = lambda source, _target, message: source == wiped and not message.HasField("response_vote")
    term = rig.voter(other)._raft.term()
    rig.inject(other, wiped, Message(request_vote=RequestVote(term=term + 1, last_log_index=99, last_log_term=99)))
    rig.inject(other, wiped, Message(timeout_now=TimeoutNow(term=term)))
    sent = rig.sent_messages
    rig.crash(other)
    rig.run(100)
    assert rig.sent_messages == sent
    assert rig.voter(wiped)._journal.voted_for is None


@pytest.mark.long
@pytest.mark.parametrize("seed", range(50))
def test_two_empty_voters_do_not_bootstrap_while_another_voter_has_the_log(seed: int) -> None:
    """All three start together, and the empty voters have no local evidence of the earlier quorum."""
    rig = Rig(seed)
    rig.propose(rig.elect(), b"x")
    rig.run(300)
    for node_id in rig.ids:
        rig.crash(node_id)
    for node_id in (2, 3):
        rig.disks[node_id].wipe()
    for node_id in rig.ids:
        rig.start(node_id)
    assert not rig.run(3000, lambda: rig.leader() is not None)
    assert [rig.membership(node_id) for node_id in rig.ids] == [
        VoterMembership.VOTER,
        VoterMembership.OBSERVER,
        VoterMembership.OBSERVER,
    ]


def test_a_quorum_bootstraps_although_a_connected_voter_never_responds() -> None:
    rig = Rig(1)
    rig.drop = lambda source, _target, _message: source == 3
    assert rig.run(5000, lambda: rig.leader() is not None)
