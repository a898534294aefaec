"""Tests the schedule of `blumfeld chaos`."""

from itertools import islice

from testkit.local.chaos import REMEDIES, schedule
from testkit.local.faults import ACTIONS


def rounds(seed, faults=("kill", "cut")):
    return list(islice(schedule(seed, [1, 2, 3, 4, 5], faults, nodes_max=2, interval_s=4), 100))


def test_the_schedule_depends_only_on_the_seed_and_the_set_of_faults():
    assert rounds(7) == rounds(7, ("cut", "kill")) != rounds(8)


def test_a_round_uses_the_chosen_faults_on_at_most_the_allowed_number_of_distinct_nodes():
    assert {fault for each in rounds(1) for fault, _ in each.faults} == {"kill", "cut"}
    assert {(len(each.faults), len({node for _, node in each.faults})) for each in rounds(1)} == {(1, 1), (2, 2)}


def test_every_fault_and_remedy_is_an_action():
    assert {*REMEDIES, *REMEDIES.values()} == set(ACTIONS)
