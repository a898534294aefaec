"""Data stored by release e3d6442 stays fully readable.

`format3` is a local cluster written by that release, and its backup: a share group that has accepted 4 of 10 records, a
consumer group that has read 6, a set of voters and a history in the controller's snapshot, a compacted topic with four
segments, and a record with a varint of six bytes, which later releases refuse to produce. Never regenerate it: add
another directory for another format.
"""

import shutil
from pathlib import Path

import pytest

from tests.e2e.harness import running_cluster
from tests.e2e.releases.stored import run_command, stored_cluster

USERS = ["2 only1=1", "3 a=2", "4 b=2", "5 only2=2", "6 a=3", "7 b=3", "8 only3=3", "9 a=4", "10 a=5"]


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    with stored_cluster("format3", tmp_path_factory.mktemp("format3")) as cluster:
        yield cluster


def read(cluster, topic):
    return run_command(cluster, "consume", topic, "--from", "beginning", "-e", "-f", r"%o %k=%s\n").splitlines()


def check_records_and_groups(cluster):
    assert read(cluster, "users") == USERS
    assert read(cluster, "overlong") == ["0 =wide"]
    assert run_command(cluster, "consume", "jobs", "--group", "billing", "-e").split() == ["7", "8", "9", "10"]
    taken = run_command(cluster, "consume", "jobs", "--share", "workers", "-n", "6").split()
    assert taken == ["5", "6", "7", "8", "9", "10"]


def test_every_record_is_there_and_groups_resume(stored):
    check_records_and_groups(stored)


def test_the_voters_and_the_history_are_there(stored):
    assert ["kraft.version", "1", "0-1"] in map(str.split, run_command(stored, "feature", "list").splitlines())
    history = run_command(stored, "explain")
    assert "controller 1 is active, term 1" in history
    assert "topic jobs was created" in history
    assert "users: min.compaction.lag.ms default" in history


def test_the_backup_restores(tmp_path):
    backup = shutil.copytree(Path(__file__).parent / "format3" / "backup", tmp_path / "backup")
    with running_cluster(tmp_path / "lab", nodes=1) as cluster:
        run_command(cluster, "restore", str(backup))
        check_records_and_groups(cluster)
