"""What release 66422b8 stored opens whole, for ever.

`format1` is the folder of a local cluster that it wrote: a topic with 100 records, a compacted one, a deleted one whose
files were still there, a group that has read 40 records. Never write it anew: make another folder for another format.
"""

import pytest

from tests.e2e.harness import read_all
from tests.e2e.stored import say, stored_cluster


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    with stored_cluster("format1", tmp_path_factory.mktemp("format1")) as cluster:
        yield cluster


def test_every_record_is_there(opened):
    records = read_all(opened.bootstrap, "orders", 2)
    assert [value for _, value in records[0]] == [b"%d" % number for number in range(1, 101)]
    assert say(opened, "topic", "list", "--format", "kafka").split() == ["orders", "users"]


def test_a_compacted_topic_has_the_latest_of_every_key(opened):
    latest = dict(line.split(":") for line in say(opened, "cat", "-C", "-t", "users", "-e", "-q", "-K:").splitlines())
    assert latest == {"a": "8", "b": "8"}


def test_a_group_goes_on_where_it_was(opened):
    assert "TOTAL-LAG 60" in say(opened, "group", "describe", "billing")
    assert len(say(opened, "consume", "orders", "--group", "billing", "-e").splitlines()) == 60


def test_settings_are_what_they_were_and_it_can_be_written(opened):
    assert "retention.ms=-1" in say(opened, "topic", "describe", "orders")
    opened.create_topic("gone", replicas=1)
    assert "gone" in say(opened, "topic", "list", "--format", "kafka").split()
