"""Data stored by release 9b8756b stays fully readable.

`format4` is a local cluster of that release, killed while the files of deleted segments and the directories of deleted
topics awaited their removal. It has a manifest of its segments, a log that starts within a batch, a partly compacted
topic with aborted transactions, two schemas, a switched topic, and a copy that lags behind `format4/source`. Never
regenerate it: add another directory for another format.
"""

import pytest

from tests.e2e.harness import check_logs
from tests.e2e.releases.stored import append, check_records, numbered, read, run_command, stored_cluster

RECORDS = {
    "again": ["0 =new"],
    "events": numbered(0, 13),
    "moved": numbered(0, 4),
    "moving": numbered(0, 5),
    "orders": ['0 ={"id":7}', '1 ={"id":8,"note":"hi"}'],
    "trimmed": numbered(7, 12),
    "users": ["2 c=1", "6 a=2", "7 b=", "9 d=1", "10 c=aborted", "12 d=2", "14 e=aborted"],
}


@pytest.fixture
def stored(tmp_path):
    with stored_cluster("format4", tmp_path) as cluster:
        yield cluster
    check_logs(tmp_path)


def test_every_record_is_there_and_no_deleted_one_also_after_new_writes_and_a_kill(stored):
    check_records(stored, RECORDS)
    assert [append(stored, *each) for each in (("events", "13"), ("trimmed", "12"), ("moved", "4"))] == [13, 12, 4]
    stored.kill(1)
    stored.start(1)
    assert read(stored, "events", partition=1) == []
    check_records(stored, RECORDS | {"events": numbered(0, 14), "trimmed": numbered(7, 13), "moved": numbered(0, 5)})
    assert run_command(stored, "consume", "events", "--group", "billing", "-e").split() == [*map(str, range(7, 14))]


def test_the_copy_is_read_only_until_its_mirror_has_gone_on_and_switched(stored, tmp_path):
    assert append(stored, "moving", "early") == "POLICY_VIOLATION"
    assert "a read-only mirrored topic from 127.0.0.1:26094" in run_command(stored, "topic", "describe", "moving")
    with stored_cluster("format4/source", tmp_path / "source") as source:
        run_command(source, "consume", "moving", "--group", "movers", "--from", "beginning", "-e")
        assert "switched 1 topic" in run_command(stored, "mirror", "--from", source.bootstrap, "--switch")
    assert append(stored, "moving", "8") == 8
    assert (read(stored, "moving"), read(stored, "moving", partition=1)) == (numbered(0, 9), numbered(0, 2))
    assert run_command(stored, "consume", "moving", "--group", "movers", "-e").split() == ["8"]
