"""Power cuts, which discard unsynced data.

By default, as in Kafka, an acknowledged record is in the memory of all in-sync replicas, and survives if one of them
keeps power. With flush.messages=1 it is on their disks, and survives power loss of all nodes.
"""

from pathlib import Path

import pytest

from tests.chaos.experiment import TOPIC, experiment
from tests.chaos.lab import NODES, Lab

pytestmark = pytest.mark.release


#: Records are acknowledged only after they are flushed.
GROUP_COMMIT = {"flush.messages": "1"}


@pytest.mark.parametrize("configs", [{}, GROUP_COMMIT], ids=["memory", "disk"])
def test_a_power_cut_of_the_leader_loses_nothing(tmp_path: Path, configs: dict[str, str]) -> None:
    title = f"power cut of a leader, acknowledged from {'disk' if configs else 'memory'}"
    with Lab(tmp_path) as lab, experiment(lab, title, configs=configs) as trial:
        for partition in (0, 1):
            leader = lab.leader(TOPIC, partition)
            lab.cut_power(leader)
            trial.load.wait_for_progress()
            lab.restore_power(leader)
            lab.wait_in_service(leader)
            lab.wait_full_isr(TOPIC)


@pytest.mark.smoke
def test_records_acknowledged_from_disk_survive_a_power_cut_of_all_nodes(tmp_path: Path) -> None:
    with (
        Lab(tmp_path) as lab,
        experiment(lab, "power cut of all nodes, acknowledged from disk", configs=GROUP_COMMIT) as trial,
    ):
        for _ in range(2):
            trial.load.wait_for_progress()
            lab.cut_power(*NODES)
            lab.restore_power(*NODES)
            lab.wait_in_service(*NODES)
            trial.load.wait_for_progress()


def test_records_acknowledged_from_memory_do_not_survive_a_power_cut_of_all_nodes(tmp_path: Path) -> None:
    """This shows that the power cuts really discard data; otherwise the other tests here would prove nothing."""
    with Lab(tmp_path) as lab, experiment(lab, "power cut of all nodes, acknowledged from memory", loses=True) as trial:
        trial.load.wait_for_progress()
        lab.cut_power(*NODES)
        lab.restore_power(*NODES)
        lab.wait_in_service(*NODES)
    assert trial.count("lost-write", "unseen") > 0
