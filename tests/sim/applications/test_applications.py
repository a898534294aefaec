"""The client keeps the models of generated applications, and those catch the faults that it once had."""

import os

import pytest

from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.__main__ import failures
from tests.sim.applications.planted import FAULTS, THREAD_FAULTS
from tests.sim.applications.seeds import name_of, run_seed

IS_ALL = os.environ.get(LEVEL_VARIABLE) == ALL
#: In seed 7992, a cluster behind a mapped port is created again while a consumer looks for its coordinator.
#: In seed 8974, a commit in a deleted topic ends after the consumer has found its start in the new topic.
#: In seed 22558, a member is removed from its group before it has looked up its committed offset.
#: In seed 30161, a share group's fetch response arrives after its locks have expired.
SEEDS = [*range(400 if IS_ALL else 40), 7992, 8974, 22558, 30161]


#: The seeds that call `Consumer.run`, beyond those above.
RUNNER_SEEDS = [seed for seed in range(400, 2000 if IS_ALL else 1040) if name_of(seed) == "runners"]


def each_of(faults):
    return [pytest.param(name, fault, id=fault.name) for name in faults for fault in faults[name]]


@pytest.mark.parametrize("seed", SEEDS, ids=lambda seed: f"{name_of(seed)}-{seed}")
def test_an_application_keeps_its_model(seed):
    run_seed(seed)


@pytest.mark.parametrize("seed", RUNNER_SEEDS)
def test_run_keeps_the_order_of_keys_and_loses_no_record(seed):
    run_seed(seed)


@pytest.mark.parametrize(("application", "fault"), each_of(FAULTS | THREAD_FAULTS))
def test_a_fault_can_be_planted(application, fault):
    with fault.planted():
        planted = fault.function.__code__
    assert planted is not fault.function.__code__


@pytest.mark.skipif(not IS_ALL, reason="the search takes a minute")
@pytest.mark.parametrize(("application", "fault"), each_of(FAULTS))
def test_a_planted_fault_is_caught(application, fault):
    with fault.planted():
        assert any(failures(run_seed, (seed for seed in range(1000) if name_of(seed) == application)))
