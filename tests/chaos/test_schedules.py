"""The simulation's fault schedules, run on real nodes."""

from pathlib import Path

import pytest

from tests.chaos.experiment import TOPIC, experiment
from tests.chaos.lab import Lab
from tests.chaos.schedules import generate_faults, run_schedule
from tests.sim.injection.schedule import parse_schedule

pytestmark = pytest.mark.release


DURATION_S = 30.0
#: Flush before acknowledging, so that no fault may lose an acknowledged record.
FLUSH_BEFORE_ACK = {"flush.messages": "1"}

SCRIPT = """
at 1 pause broker leader for 3 s
at 5 kill node leader for 1 s
at 8 cut one way leader to node-2 for 3 s
at 12 isolate leader for 4 s
at 17 power cut all for 0.5 s
"""


def test_a_script_of_faults_loses_nothing(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "a script of six faults", configs=FLUSH_BEFORE_ACK) as trial:
        run_schedule(lab, parse_schedule(SCRIPT), TOPIC)
        # Until then, a new leader may be the only replica that is known to have all records.
        lab.wait_full_isr(TOPIC)
        run_schedule(lab, parse_schedule("at 0 kill broker leader"), TOPIC)
        trial.load.wait_for_progress()


@pytest.mark.parametrize("seed", [4, 7, 14])
def test_the_schedule_of_a_seed_loses_nothing(tmp_path: Path, seed: int) -> None:
    faults = generate_faults(seed, DURATION_S)
    assert faults, "a seed with faults"
    with (
        Lab(tmp_path) as lab,
        experiment(lab, f"schedule of seed {seed}: {len(faults)} faults", configs=FLUSH_BEFORE_ACK),
    ):
        run_schedule(lab, faults, TOPIC)
