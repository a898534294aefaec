"""Disks that are full, slow, read-only, or fail to sync.

The node gives up its leaderships and logs the reason. After a full disk it continues once there is space. After other
errors it exits, and can be restarted when the disk is repaired. No record is lost.
"""

import time
from pathlib import Path

import pytest

from blumfeld.sync import Producer
from tests.chaos.experiment import TOPIC, experiment
from tests.chaos.lab import NODES, Lab
from tests.e2e.harness import blumfeld, wait_for

pytestmark = pytest.mark.release


JOURNAL = "/__cluster_metadata/"
#: Records are acknowledged only after they are flushed.
GROUP_COMMIT = {"flush.messages": "1"}


@pytest.mark.smoke
def test_a_leader_with_a_full_disk_resigns_and_rejoins_when_there_is_space(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "the disk of a leader is full") as trial:
        leader = lab.leader(TOPIC)
        lab.disks[leader].fill()
        trial.load.wait_for_progress()
        wait_for(
            lambda: "the disk of the log directory is full" in lab.log_text(leader) or None, "log line about the disk"
        )
        assert lab.is_running(leader)
        lab.disks[leader].free_space()
        lab.wait_full_isr(TOPIC)


def test_reads_work_while_all_disks_are_full_and_writes_resume_when_there_is_space(tmp_path: Path) -> None:
    with Lab(tmp_path, disk_mib=64) as lab, experiment(lab, "all disks are full") as trial:
        for node_id in NODES:
            lab.disks[node_id].fill()
        time.sleep(8)
        before = len(trial.load.times)
        time.sleep(2)
        assert len(trial.load.times) == before, "nothing can be written"
        assert "-> enlarge the disks" in blumfeld("cluster", "status", "-b", lab.bootstrap, check=False).stdout
        assert blumfeld("consume", TOPIC, "--from", "beginning", "-n", "1", "-b", lab.bootstrap).stdout


def test_a_leader_whose_disk_turns_read_only_exits_and_is_replaced(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "the disk of a leader turns read-only") as trial:
        leader = lab.leader(TOPIC)
        lab.disks[leader].turn_read_only()
        trial.load.wait_for_progress()
        lab.wait_ended(leader)
        assert "Read-only file system" in lab.log_text(leader)


@pytest.mark.parametrize(
    "leads", [pytest.param(True, marks=pytest.mark.smoke, id="leader"), pytest.param(False, id="follower")]
)
def test_a_broker_stops_after_one_failed_sync(tmp_path: Path, leads: bool) -> None:
    """The data of a failed sync may be lost even if the next sync succeeds, so the broker must not continue."""
    title = f"one sync fails on the disk of a {'leader' if leads else 'follower'}"
    with Lab(tmp_path, intercepted=True) as lab, experiment(lab, title, configs=GROUP_COMMIT) as trial:
        leader = lab.leader(TOPIC)
        victim = leader if leads else leader % len(NODES) + 1
        lab.intercepts[victim].fail_syncs(1, f"/{TOPIC}-0/")
        lab.wait_ended(victim)
        assert lab.intercepts[victim].syncs_left_to_fail() == 0
        assert "Input/output error" in lab.log_text(victim)
        trial.load.wait_for_progress()


def test_a_failed_journal_sync_stops_the_controller_before_it_acknowledges_anything(
    tmp_path: Path,
) -> None:
    with (
        Lab(tmp_path, intercepted=True) as lab,
        experiment(lab, "one sync fails on the active controller's journal") as trial,
    ):
        controller = lab.active_controller()
        lab.intercepts[controller].fail_syncs(1, JOURNAL)
        lab.create_topic("another")
        wait_for(lambda: lab.intercepts[controller].syncs_left_to_fail() == 0 or None, "a sync that failed")
        wait_for(lambda: "Input/output error" in lab.log_text(controller) or None, "log line about the error")
        trial.load.wait_for_progress()
        lab.wait_full_isr("another")


def test_a_slow_disk_delays_writes_but_loses_nothing(tmp_path: Path) -> None:
    with (
        Lab(tmp_path, intercepted=True) as lab,
        experiment(lab, "every sync of a leader takes 0.5 s longer", configs=GROUP_COMMIT) as trial,
    ):
        lab.intercepts[lab.leader(TOPIC)].slow_syncs(500)
        for _ in range(3):
            trial.load.wait_for_progress()
            time.sleep(2)


def test_a_disk_that_hangs_for_seconds_loses_nothing(tmp_path: Path) -> None:
    with (
        Lab(tmp_path, intercepted=True) as lab,
        experiment(lab, "every sync of a leader hangs for 6 s", configs=GROUP_COMMIT) as trial,
    ):
        leader = lab.leader(TOPIC)
        lab.intercepts[leader].slow_syncs(6000)
        time.sleep(13)
        lab.intercepts[leader].slow_syncs(0)
        trial.load.wait_for_progress()


def test_disks_that_take_seconds_for_every_sync_unlink_and_rename_cost_no_lease(tmp_path: Path) -> None:
    settings = {"log.retention.check.interval.ms": "500", "log.flush.offset.checkpoint.interval.ms": "1000"}
    with (
        Lab(tmp_path, intercepted=True, settings=settings) as lab,
        experiment(lab, "every sync, unlink and rename takes 2.5 s on all nodes") as trial,
    ):
        lab.make_topic("trimmed", 1, {"file.delete.delay.ms": "0"})
        lab.wait_full_isr("trimmed")
        with Producer(bootstrap_servers=lab.bootstrap) as producer:
            producer.send("trimmed", b"expires")
        logged = {node_id: len(lab.log_text(node_id)) for node_id in NODES}
        for intercept in lab.intercepts.values():
            intercept.slow_disk(2500)
        # The controllers must sync their journals, and the brokers must create logs, and roll and delete a segment.
        blumfeld("topic", "create", "new", "-b", lab.bootstrap, "--timeout", "60s")
        blumfeld("topic", "alter", "trimmed", "--set", "retention.ms=1", "-b", lab.bootstrap, "--timeout", "60s")
        directories = [lab.disks[node_id].folder / "trimmed-0" for node_id in NODES]
        wait_for(lambda: not any(list(each.glob(f"{0:020}.log*")) for each in directories) or None, "the deletion", 90)
        trial.load.wait_for_progress()
        logs = "".join(lab.log_text(node_id)[logged[node_id] :] for node_id in NODES)
        assert ": fencing broker" not in logs
        assert "raft: term" not in logs


def test_a_node_whose_disk_hangs_hands_over_its_leaderships_and_the_quorum(tmp_path: Path) -> None:
    with (
        Lab(tmp_path, intercepted=True, settings={"blumfeld.disk.timeout.ms": "4000"}) as lab,
        experiment(lab, "the disk of the active controller's node hangs", configs=GROUP_COMMIT) as trial,
    ):
        victim = lab.active_controller()
        other = victim % len(NODES) + 1

        def leaders() -> set[int]:
            return {leader for leader, _ in lab.partitions_seen_by(other, TOPIC).values()}

        assert victim in wait_for(leaders, "the leaders")
        lab.intercepts[victim].slow_disk(3_600_000)
        wait_for(lambda: leaders().isdisjoint({victim, -1}) or None, "leaders on the other nodes", 60)
        trial.load.wait_for_progress()
        assert lab.active_controller() != victim
        logs = "".join(lab.log_text(node_id) for node_id in NODES)
        assert not any(f": fencing broker {node_id}" in logs for node_id in NODES if node_id != victim)
