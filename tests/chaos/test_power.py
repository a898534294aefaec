"""Power cuts, which discard unsynced data.

By default an acknowledged record is on the disks of all in-sync replicas, and survives power loss of all nodes. Without
flushing it is in their memory, as in Kafka, and survives if one of them keeps power.
"""

import asyncio
import os
import random
from pathlib import Path

import pytest

from tests.chaos.experiment import TOPIC, experiment
from tests.chaos.lab import NODES, Lab
from tests.chaos.site import DEFAULTS, Site
from tests.guarantees import rows
from tests.guarantees.rows import UNFLUSHED

pytestmark = pytest.mark.release


@pytest.mark.parametrize("configs", [UNFLUSHED, {}], ids=["memory", "disk"])
def test_a_power_cut_of_the_leader_loses_nothing(tmp_path: Path, configs: dict[str, str]) -> None:
    title = f"power cut of a leader, acknowledged from {'memory' if configs else 'disk'}"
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
        experiment(lab, "power cut of all nodes, acknowledged from disk") as trial,
    ):
        for _ in range(2):
            trial.load.wait_for_progress()
            lab.cut_power(*NODES)
            lab.restore_power(*NODES)
            lab.wait_in_service(*NODES)
            trial.load.wait_for_progress()


def test_records_acknowledged_from_memory_do_not_survive_a_power_cut_of_all_nodes(tmp_path: Path) -> None:
    """This shows that the power cuts really discard data; otherwise the other tests here would prove nothing."""
    title = "power cut of all nodes, acknowledged from memory"
    with Lab(tmp_path) as lab, experiment(lab, title, configs=UNFLUSHED, loses=True) as trial:
        trial.load.wait_for_progress()
        lab.cut_power(*NODES)
        lab.restore_power(*NODES)
        lab.wait_in_service(*NODES)
    assert trial.count("lost-write", "unseen") > 0


def test_repeated_power_cuts_of_all_nodes_lose_no_record_commit_or_transaction(tmp_path: Path) -> None:
    """A lost commit or transaction leaves an order with two bills or none. BLUMFELD_POWER_CUTS sets how many."""
    rng = random.Random(1)

    async def story(site):
        application = await rows.started(site)
        for _ in range(int(os.environ.get("BLUMFELD_POWER_CUTS", "10"))):
            await asyncio.sleep(rng.random())
            await site.down(dict.fromkeys(NODES, "power"))
            site.up(*rng.sample(NODES, len(NODES)))
            await application.progress()
            print(f"{len(application.acknowledged)} orders are acknowledged", flush=True)
        await application.check()

    with Lab(tmp_path, settings=DEFAULTS) as lab:
        asyncio.run(story(Site(lab)))
        lab.check_logs()
