"""Each mutant patches names that exist. Running the mutants takes long, so a rename would otherwise go unnoticed."""

import pytest

from tests.sim.mutation.mutants import MUTANTS


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.mutate.__name__)
def test_a_mutant_can_be_applied(mutant, monkeypatch):
    mutant.mutate(monkeypatch)
