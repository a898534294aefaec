"""The seeds that kill the mutants find no violation in the real code."""

import pytest

from tests.declared_levels import declared_level
from tests.levels import ALL
from tests.sim.mutation import killing_seeds
from tests.sim.mutation.mutants import DURATION_S, MUTANTS
from tests.sim.run import run

SEEDS = killing_seeds.read()
#: Many mutants share a seed, which has the name of one of them.
RUNS = {(each.draw, SEEDS[name]): name for each in MUTANTS if (name := each.mutate.__name__) in SEEDS}


def test_every_mutant_has_a_seed_or_a_test():
    assert SEEDS.keys() == {each.mutate.__name__ for each in MUTANTS if not each.test}, "run: make mutants"


def test_pre_merge_ci_has_the_tests_that_kill_mutants():
    assert [each.test for each in MUTANTS if each.test and declared_level(each.test) == ALL] == []


@pytest.mark.parametrize(("draw", "killing_seed"), list(RUNS), ids=list(RUNS.values()))
def test_the_seed_passes_without_its_mutant(draw, killing_seed):
    assert run(draw(killing_seed, DURATION_S)).violation is None
