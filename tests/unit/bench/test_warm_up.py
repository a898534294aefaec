"""Which runs count depends on the compiler's work and on the time limit alone."""

import pytest
from results import COMPILING, COST, WARM_UP_S
from warm_up import warm_rounds


@pytest.mark.parametrize(
    ("percentages", "limit_s", "runs"),
    [
        ([0, 0, 0, 0], 600, "wmmm"),
        ([40, 5, 4, 3, 9, 2], 600, "wwwmmm"),
        ([4, 9, 9, 4, 9, 3], 600, "wmmmmm"),
        ([9] * 6, 30, "wwwmmm"),
        ([4, *[9] * 5], 30, "wmmmmm"),
        ([9] * 4, 0, "wmmm"),
    ],
    ids=["no compiler", "warms up", "compiles again", "never warm", "never warm again", "no time"],
)
def test_the_first_three_rounds_count_that_are_warm_or_past_the_limit(percentages, limit_s, runs):
    made = []

    def run(kind):
        made.append(kind)
        return {COMPILING: percentages[len(made) - 1] / 100}

    rounds = warm_rounds(["a"], lambda _: run("w"), lambda _: run("m"), 3, limit_s, lambda: 10 * len(made))["a"]
    assert "".join(made) == runs
    assert [each[WARM_UP_S] for each in rounds] == [10 * number for number in range(len(runs))][-3:]


@pytest.mark.parametrize(("share", "costs", "count"), [(0, [9], 1), (0.01, [9, 9], 2), (0.01, [9, 8, 7, 6.9], 4)])
def test_a_cluster_with_a_compiler_warms_up_until_its_processor_time_stops_falling(share, costs, count):
    made = []

    def warm_up(_name):
        made.append({COMPILING: share, COST: costs[len(made)]})
        return made[-1]

    warm_rounds(["a"], warm_up, lambda _: {COMPILING: share}, 3, 600, lambda: 0)
    assert len(made) == count


def test_the_clusters_take_turns_in_a_rotating_order_and_the_same_rounds_count_for_both():
    made = []

    def run(name):
        made.append(name)
        return {COMPILING: 0.09 if len(made) in (1, 4, 7) else 0, "number": len(made)}

    rounds = warm_rounds("ab", run, lambda name: run(name.upper()), 3, 600, lambda: 0)
    assert "".join(made) == "aab" + "ABBA" * 2
    assert {name: [run["number"] for run in runs] for name, runs in rounds.items()} == {
        "a": [7, 8, 11],
        "b": [6, 9, 10],
    }
