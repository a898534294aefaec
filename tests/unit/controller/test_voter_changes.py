"""When a voter may be added or removed, and which controller starts a cluster."""

import pytest

from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint
from cluster.seams import VoterState
from controller.joining import bootstrapping_id, contacts_of
from controller.voter_changes import check_addition, check_removal
from tests.unit.controller.commands import status


def state(voter_id, *, is_voter=True, last_index=9, silent_ms=50, behind_ms=50):
    return VoterState(
        voter_id=voter_id, last_index=last_index, silent_ms=silent_ms, behind_ms=behind_ms, is_voter=is_voter
    )


def refusal(check, controller_id, *states):
    with pytest.raises(KafkaError) as caught:
        check(controller_id, states)
    return caught.value


def test_a_controller_is_added_only_after_it_has_caught_up():
    check_addition(2, [state(1), state(2, is_voter=False)])
    assert refusal(check_addition, 1, state(1)).code is ErrorCode.DUPLICATE_VOTER
    assert "bootstrap.servers" in refusal(check_addition, 2, state(1)).message
    for behind in ({"last_index": None}, {"behind_ms": None}, {"behind_ms": 5000}, {"silent_ms": 5000}):
        error = refusal(check_addition, 2, state(1), state(2, is_voter=False, **behind))
        assert error.code is ErrorCode.REQUEST_TIMED_OUT


def test_a_voter_is_removed_only_if_a_majority_of_the_others_runs():
    states = (state(1), state(2), state(3, silent_ms=None), state(4, is_voter=False))
    check_removal(3, states)
    assert "start or remove 3 first" in refusal(check_removal, 2, *states).message
    assert refusal(check_removal, 4, *states).code is ErrorCode.VOTER_NOT_FOUND
    assert "only voter" in refusal(check_removal, 1, state(1)).message
    has_empty_disk = state(3, last_index=None)
    assert refusal(check_removal, 2, state(1), state(2), has_empty_disk).code is ErrorCode.INVALID_REQUEST


SERVERS = [Endpoint("a", 1), Endpoint("b", 1)]


def test_the_lowest_id_starts_a_cluster_only_if_every_bootstrap_server_says_that_there_is_none():
    a, b = SERVERS
    assert bootstrapping_id(SERVERS, {a: status(7), b: status(5)}) == 5
    assert bootstrapping_id(SERVERS, {b: status(5)}) is None
    assert bootstrapping_id(SERVERS, {a: status(7, term=1), b: status(5)}) is None
    assert bootstrapping_id(SERVERS, {a: status(7, voters={7: a}), b: status(5)}) is None


def test_an_address_that_responded_wins_over_a_reported_one():
    a, b = SERVERS
    reported = {1: Endpoint("127.0.0.1", 1), 2: b}
    assert contacts_of({a: status(1, term=3, voters=reported)}) == {1: a, 2: b}
