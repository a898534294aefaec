"""Changes of the set of voters: each rule that keeps them safe, and storms of faults during changes."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.seams import NotLeader
from controller.raft.copy import JOURNAL, read_voter_identity, read_voters
from controller.raft.journal import VoterMembership
from controller.raft.settings import RaftSettings
from controller.raft.snapshot import Snapshot, decode_snapshot, encode_snapshot
from controller.raft.voter import BootstrapAlone
from controller.raft.voter_set import decode_voters, encode_voters
from tests.unit.controller.raft.rig import Rig, addresses_of
from tests.unit.controller.raft.storm import storm


def quorum(voters, size, settings=None):
    """Return a rig whose log holds its voters, and the leader. The other nodes are learners that have caught up."""
    rig = Rig(size=size, settings=settings, voters=voters)
    assert rig.run(10_000, lambda: rig.leader() is not None)
    rig.run(200)
    change(rig, voters)
    rig.run(1000)
    assert rig.is_converged()
    return rig, rig.leader()


def change(rig, voters):
    call = rig.change_voters(rig.leader(), voters)
    assert rig.run(2000, lambda: call.outcome is not None)
    assert call.outcome == "ok"


def voters_of(rig):
    return {node_id: node.voter.voters.ids for node_id, node in rig.nodes.items()}


def test_one_voter_grows_to_three_which_survive_the_first():
    rig, _ = quorum([1], 3)
    rig.propose(1, b"kept")
    change(rig, [1, 2])
    change(rig, [1, 2, 3])
    rig.crash(1)
    assert rig.commands(rig.elect()) == [b"kept"]


def test_a_learner_copies_the_log_but_neither_counts_nor_leads():
    rig, leader = quorum([1, 2], 4)
    other = 3 - leader
    rig.crash(other)
    call = rig.propose(leader, b"x")
    rig.run(10_000)
    assert call.outcome == "UnknownOutcome"
    assert rig.leader() is None, "the votes of learners do not count either"
    assert rig.log(3) == rig.log(leader)


def test_a_node_with_a_wrong_list_of_voters_learns_the_true_one_before_it_may_vote():
    """Somebody has extended the list of a single node to three, and started the two new nodes."""
    rig = Rig(size=1)
    rig.elect()
    rig.propose(1, b"kept")
    rig.run(100)
    rig.crash(1)
    rig.extend([1, 2, 3])
    rig.start(2)
    rig.start(3)
    rig.run(60_000)
    assert rig.leader() is None, "without the lowest id, empty voters start no cluster"
    rig.start(1)
    rig.run(5000)
    assert rig.leader() == 1
    assert rig.membership(2) is VoterMembership.OBSERVER
    assert rig.commands(2) == []
    change(rig, [1])
    rig.run(1000)
    assert voters_of(rig) == dict.fromkeys((1, 2, 3), (1,))
    assert rig.commands(2) == [b"kept"]
    rig.crash(1)
    rig.run(10_000)
    assert rig.leader() is None


def test_a_majority_with_the_lowest_id_starts_a_cluster():
    rig = Rig()
    rig.crash(3)
    assert rig.elect() in (1, 2)


def test_only_one_change_is_in_flight():
    rig, leader = quorum([1, 2, 3], 5)
    rig.partition({leader})
    rig.change_voters(leader, [1, 2, 3, 4])
    for wait_ms in (0, 100):
        rig.run(wait_ms)
        with pytest.raises(NotLeader):
            rig.voter(leader).propose_voters(addresses_of([1, 2, 3, 4, 5][: 4 + bool(wait_ms)]), lambda _: None)


def test_a_new_leader_changes_nothing_before_it_has_committed_in_its_term():
    rig, leader = quorum([1, 2, 3], 4)
    rig.drop = lambda _source, _target, message: message.HasField("next_node_idx")
    rig.crash(leader)
    assert rig.run(5000, lambda: rig.leader() is not None)
    assert rig.change_voters(rig.leader(), [1, 2, 3, 4]).outcome == "NotLeader"


def test_a_set_counts_once_it_is_appended_and_is_undone_when_it_is_truncated():
    rig, leader = quorum([1, 2, 3], 4)
    rig.partition({leader})
    rig.change_voters(leader, [1, 2, 3, 4])
    rig.run(100)
    rig.crash(leader)
    rig.start(leader)
    assert rig.voter(leader).voters.ids == (1, 2, 3, 4)
    rig.partition({leader})
    rig.run(5000)
    rig.heal()
    assert rig.run(5000, rig.is_converged)
    assert set(voters_of(rig).values()) == {(1, 2, 3)}


def test_the_leader_of_an_uncommitted_removal_can_fail():
    """If only the removed voter had the entry, it would neither lead nor vote for the shorter logs of the others."""
    rig, leader = quorum([1, 2, 3, 4], 4)
    removed, *others = rig.followers()
    for other in others:
        rig.hold(leader, other)
    rig.change_voters(leader, [leader, *others])
    rig.run(500)
    rig.crash(leader)
    assert rig.elect() in (removed, *others)


def test_a_removed_voter_that_does_not_know_it_disturbs_nobody():
    rig, leader = quorum([1, 2, 3], 3)
    removed, other = rig.followers()
    rig.disconnect(leader, removed)
    change(rig, [leader, other])
    term = rig.voter(leader).role.term
    rig.run(20_000)
    assert (rig.leader(), rig.voter(leader).role.term) == (leader, term)


def test_the_voters_survive_snapshots_restarts_and_the_transfer_of_a_snapshot():
    rig, _ = quorum([1], 3, RaftSettings(snapshot_entries=5, retained_entries=0))
    rig.crash(3)
    change(rig, [1, 2])
    for number in range(20):
        rig.propose(1, b"%d" % number)
        rig.run(20)
    for node_id in (1, 2):
        rig.crash(node_id, power=True)
        rig.start(node_id)
    rig.start(3)
    assert rig.run(10_000, rig.is_converged)
    assert set(voters_of(rig).values()) == {(1, 2)}


@pytest.mark.parametrize("is_new", [True, False])
def test_only_a_new_node_without_a_quorum_bootstraps_alone(is_new):
    rig = Rig(size=1, voters=[], settings=RaftSettings(initial=is_new))
    rig.run(5000)
    assert rig.leader() is None
    rig.voter(1).on_event(BootstrapAlone())
    rig.run(5000)
    rig.crash(1, power=True)
    rig.start(1)
    rig.run(5000)
    assert rig.leader() == (1 if is_new else None)


def test_a_learner_does_not_bootstrap_alone():
    rig, _ = quorum([1], 2)
    rig.voter(2).on_event(BootstrapAlone())
    rig.run(5000)
    assert voters_of(rig) == {1: (1,), 2: (1,)}


def test_reading_the_voters_leaves_the_journal_of_a_running_node_unchanged():
    """`salvage show` takes no lock, and a record that is being written looks like a torn tail."""
    rig, _ = quorum([1], 2)
    change(rig, [1, 2])
    disk = rig.disks[1]
    file = disk.open(JOURNAL)
    file.pwrite([b"half of a record"], file.size())
    before = disk.read(JOURNAL)
    assert read_voters(disk, read_voter_identity(disk)) == (1, 2)
    assert disk.read(JOURNAL) == before


@given(st.binary(max_size=40), st.integers(0, 200), st.integers(1, 255))
def test_a_snapshot_returns_its_voters_or_is_refused(state, position, flipped):
    voters = decode_voters(encode_voters(addresses_of([1, 4])), 7)
    snapshot = Snapshot(last_index=9, last_term=2, state=state, voters=voters)
    data = bytearray(encode_snapshot(snapshot))
    assert decode_snapshot(bytes(data)) == snapshot
    assert encode_snapshot(replace(snapshot, voters=None)).startswith(b"BLRAFTS1"), "which earlier releases read"
    data[position % len(data)] ^= flipped
    with pytest.raises(ValueError, match="snapshot"):
        decode_snapshot(bytes(data))


@pytest.mark.long
@pytest.mark.parametrize("seed", range(8))
def test_no_fault_during_changes_creates_two_majorities_or_loses_a_command(seed):
    rig = storm(seed, 40_000, size=5, changes_voters=True)
    assert sum(call.outcome == "ok" for call in rig.changes) >= 3
