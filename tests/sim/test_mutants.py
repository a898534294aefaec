"""Every mutant is detected, either by a few seeds of the simulation or by its named test."""

import subprocess
import sys

import pytest

from tests.sim.mutants import MUTANTS, Mutant


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.mutate.__name__)
def test_a_broken_rule_is_noticed(mutant: Mutant) -> None:
    command = [sys.executable, "-m", "tests.sim.mutants", mutant.mutate.__name__]
    done = subprocess.run(command, capture_output=True, text=True, check=False, env={"PYTHONHASHSEED": "0"})
    assert done.returncode == 0, done.stdout + done.stderr
