"""What release 0.1.0 stored opens whole, for ever.

`format1` is the folder of a local cluster that it wrote: a topic with 100 records, a compacted one, a deleted one whose
files were still there, a group that has read 40 records. Never write it anew: make another folder for another format.
"""

import shutil
from pathlib import Path

import pytest

from node.local.cluster import load
from tests.e2e.harness import Cluster, blumfeld, free_ports, read_all

STORED = Path(__file__).parent / "format1" / "lab"


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    """The cluster, on ports that are free; also moved, as it was written in /srv/format1."""
    folder = tmp_path_factory.mktemp("format1") / "moved"
    shutil.copytree(STORED, folder)
    port = free_ports(1)
    for file in (folder / "cluster.json", folder / "node-1" / "server.properties"):
        file.write_text(file.read_text().replace("26092", str(port)).replace("26192", str(port + 100)))
    started = blumfeld("up", "--dir", str(folder), "--detach", check=False)
    assert started.returncode == 0, started.stderr
    yield Cluster(load(folder))
    blumfeld("down", "--dir", str(folder))


def say(opened, *words):
    return blumfeld(*words, "--dir", str(opened.local.folder)).stdout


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
