"""Data stored by release 66422b8 stays fully readable.

`format1` is a local cluster written by that release: a topic with 100 records, a compacted topic, a deleted topic whose
files still exist, and a group that has read 40 records. Never regenerate it: add another directory for another format.
"""

import pytest

from tests.e2e.harness import read_all
from tests.e2e.releases.stored import run_command, stored_cluster


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    with stored_cluster("format1", tmp_path_factory.mktemp("format1")) as cluster:
        yield cluster


@pytest.mark.promise
def test_every_record_is_there(stored):
    records = read_all(stored.bootstrap, "orders", 2)
    assert [value for _, value in records[0]] == [b"%d" % number for number in range(1, 101)]
    assert run_command(stored, "topic", "list", "--format", "kafka").split() == ["orders", "users"]


@pytest.mark.promise
def test_a_compacted_topic_has_the_latest_value_of_every_key(stored):
    latest = dict(
        line.split(":") for line in run_command(stored, "cat", "-C", "-t", "users", "-e", "-q", "-K:").splitlines()
    )
    assert latest == {"a": "8", "b": "8"}


def test_a_group_resumes_at_its_committed_offsets(stored):
    assert "TOTAL-LAG 60" in run_command(stored, "group", "describe", "billing")
    assert len(run_command(stored, "consume", "orders", "--group", "billing", "-e").splitlines()) == 60


def test_configs_are_kept_and_a_deleted_topic_can_be_created_again(stored):
    assert "retention.ms=-1" in run_command(stored, "topic", "describe", "orders")
    stored.create_topic("gone", replicas=1)
    assert "gone" in run_command(stored, "topic", "list", "--format", "kafka").split()
