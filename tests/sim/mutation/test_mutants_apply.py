"""Each mutant names code and tests that exist. Running the mutants takes long, so a rename would go unnoticed."""

import re

import pytest

from tests.sim.mutation.mutants import MUTANTS


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.mutate.__name__)
def test_a_mutant_can_be_applied(mutant, monkeypatch):
    mutant.mutate(monkeypatch)


def test_the_test_of_each_mutant_exists(pytestconfig):
    for test in filter(None, (mutant.test for mutant in MUTANTS)):
        path, _, name = test.partition("[")[0].partition("::")
        assert re.search(rf"def {name or 'test_.+'}\(", (pytestconfig.rootpath / path).read_text()), test
