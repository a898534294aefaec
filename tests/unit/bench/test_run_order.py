"""Every cluster is measured as often as the others, under conditions that change for all alike."""

from run_order import turns


def test_each_cluster_has_one_turn_a_round_and_keeps_it_between_rounds() -> None:
    assert list(turns(["ours", "theirs"], 3)) == ["ours", "theirs", "theirs", "ours", "ours", "theirs"]


def test_the_cluster_that_is_awake_begins() -> None:
    assert list(turns(["ours", "theirs"], 1, awake="theirs")) == ["theirs", "ours"]
