"""All clusters are measured equally often, in alternating order, so that drift affects them equally."""

from run_order import turns


def test_each_cluster_runs_once_per_round_and_the_last_starts_the_next_round() -> None:
    assert list(turns(["ours", "theirs"], 3)) == ["ours", "theirs", "theirs", "ours", "ours", "theirs"]


def test_the_unpaused_cluster_runs_first() -> None:
    assert list(turns(["ours", "theirs"], 1, unpaused="theirs")) == ["theirs", "ours"]
