"""Wall clock jumps affect only timestamps."""

import time
from pathlib import Path

import pytest

from tests.chaos.experiment import TOPIC, experiment
from tests.chaos.lab import NODES, Lab

pytestmark = pytest.mark.release


HOUR_MS = 3_600_000
#: Otherwise a leader whose clock is behind would reject the clients' timestamps as being in the future.
ANY_TIMESTAMP = {"message.timestamp.after.max.ms": str(2**63 - 1)}


def test_wall_clocks_that_jump_move_no_leader_and_drop_no_record(tmp_path: Path) -> None:
    """Leases, sessions and timeouts use the monotonic clock. In the end the nodes' wall clocks differ by two years."""
    with (
        Lab(tmp_path, intercepted=True) as lab,
        experiment(lab, "wall clocks jump by an hour, a day, a year", configs=ANY_TIMESTAMP) as trial,
    ):
        before = {number: leader for number, (leader, _) in lab.partitions(TOPIC).items()}
        for hours in (1, -1, 24, -24, 365 * 24):
            for node_id in NODES:
                lab.intercepts[node_id].jump_clock(hours * HOUR_MS * (1 if node_id % 2 else -1))
            time.sleep(2.5)
            trial.load.wait_for_progress()
        assert {number: leader for number, (leader, _) in lab.partitions(TOPIC).items()} == before
