"""Data and an object store of release 7c1be59 stay fully readable.

`format6` is a local cluster of that release, killed. `events` is flushed. The 50 segments of `tiered` are only in the
store, where they give its manifest pages. The store also has restore points, with a group's offsets and a snapshot of
the compacted topic `users`. Never regenerate it: add another directory for another format.
"""

import shutil
from pathlib import Path

import pytest

from tests.e2e.harness import check_logs, running_cluster, wait_for
from tests.e2e.releases.stored import append, check_records, numbered, run_command, stored_cluster

IN_STORE = {
    "orders": ['0 ={"id":7}'],
    "tiered": numbered(0, 50),
    "users": ["2 c=1", "3 a=2", "4 b=", "5 d=1", "7 c=aborted"],
}
ON_DISK = {"events": numbered(0, 9), "trimmed": numbered(4, 9)}


def check_restore(store, directory, expected, *options):
    settings = {"blumfeld.remote.storage.url": store.as_uri(), "log.cleaner.backoff.ms": "3600000"}
    with running_cluster(directory, nodes=1, settings=settings) as cluster:
        run_command(cluster, "restore", store.as_uri(), *options)
        # The topic snapshot was begun before the compaction.
        check_records(cluster, expected | {"users": ["0 a=1", "1 b=1", *expected["users"]]})
        assert run_command(cluster, "consume", "tiered", "--group", "billing", "-n", "1") == "7\n"
        assert append(cluster, "orders", "more") == 1


def test_every_record_is_there_after_new_writes_a_kill_and_a_restore_of_old_and_new_objects(tmp_path):
    continued = IN_STORE | {"tiered": numbered(0, 51)}
    with stored_cluster("format6", tmp_path) as cluster:
        check_records(cluster, ON_DISK | IN_STORE)
        assert [append(cluster, *each) for each in (("events", "9"), ("tiered", "50"))] == [9, 50]
        segment = cluster.local.directory / "node-1/data/tiered-0" / f"{50:020}.log"
        wait_for(lambda: not segment.exists() or None, "upload and eviction", 60)
        cluster.kill(1)
        cluster.start(1)
        check_records(cluster, ON_DISK | continued | {"events": numbered(0, 10)})
    check_logs(tmp_path)
    check_restore(cluster.local.directory / "store", tmp_path / "new", continued)


@pytest.mark.parametrize("options", [(), ("--consistent",)], ids=["all-records", "consistent"])
def test_a_new_cluster_is_restored_from_the_restore_point(tmp_path, options):
    store = shutil.copytree(Path(__file__).parent / "format6/lab/store", tmp_path / "store")
    check_restore(store, tmp_path / "new", IN_STORE, *options)
