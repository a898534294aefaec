"""Processes that are killed, paused, or run out of file descriptors."""

import time
from functools import partial
from pathlib import Path

import pytest

from tests.chaos.experiment import TOPIC, experiment
from tests.chaos.lab import NODES, Lab
from tests.e2e.harness import blumfeld, wait_for

pytestmark = pytest.mark.release


@pytest.mark.smoke
def test_a_killed_leader_is_replaced_and_nothing_is_lost(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "kill -9 of a leader, twice") as trial:
        for partition in (0, 1):
            leader = lab.leader(TOPIC, partition)
            lab.kill(leader)
            trial.load.wait_for_progress()
            lab.start(leader)
            lab.wait_full_isr(TOPIC)


def test_a_killed_controller_is_replaced_and_writes_go_on(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "kill -9 of the active controller's node") as trial:
        controller = lab.active_controller()
        lab.kill(controller)
        trial.load.wait_for_progress()
        wait_for(lambda: lab.active_controller() != controller or None, "another active controller")


def test_no_record_is_lost_when_all_nodes_are_killed_and_restarted(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "kill -9 of all nodes at once, twice") as trial:
        for _ in range(2):
            lab.kill(*NODES)
            lab.start(*NODES)
            trial.load.wait_for_progress()


def test_a_rolling_restart_fails_no_write(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "rolling restart, with controlled shutdown") as trial:
        for node_id in NODES:
            lab.stop(node_id)
            lab.start(node_id)
            lab.wait_full_isr(TOPIC)
        trial.load.wait_for_progress()


@pytest.mark.smoke
def test_a_resumed_stale_leader_acknowledges_nothing(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "pause of a leader until well after another leads") as trial:
        leader = lab.leader(TOPIC)
        lab.pause(leader)
        wait_for(lambda: lab.leader(TOPIC) != leader or None, "another leader")
        trial.load.wait_for_progress()
        time.sleep(5)
        lab.resume(leader)
        trial.load.wait_for_progress()


def test_short_pauses_of_a_leader_lose_nothing(tmp_path: Path) -> None:
    """The pauses are about as long as the lease, so the leader resumes before, during and after its replacement."""
    with Lab(tmp_path) as lab, experiment(lab, "pauses of a leader about as long as its lease") as trial:
        for pause_s in (1.0, 1.7, 2.0, 2.3, 2.6, 3.0):
            leader = lab.leader(TOPIC)
            lab.pause(leader)
            time.sleep(pause_s)
            lab.resume(leader)
            trial.load.wait_for_progress()


def test_a_broker_that_runs_out_of_file_descriptors_loses_nothing(tmp_path: Path) -> None:
    """The broker logs the cause, the status reports it, and writes resume once it may open files again."""
    with (
        Lab(tmp_path) as lab,
        experiment(lab, "a leader may open no more files", configs={"segment.bytes": "20000"}) as trial,
    ):
        leader = lab.leader(TOPIC)
        open_now = len(list(Path(f"/proc/{lab.broker_pid(leader)}/fd").iterdir()))
        lab.limit_files(leader, open_now)
        wait_for(lambda: "Too many open files" in lab.log_text(leader) or None, "error", 60)
        time.sleep(6)
        if lab.is_running(leader):
            status = partial(blumfeld, "cluster", "status", "-b", lab.bootstrap, check=False)
            wait_for(lambda: f"broker {leader} is out of file descriptors" in status().stdout or None, "report", 60)
            lab.limit_files(leader, open_now + 1000)
        trial.load.wait_for_progress()
