"""Data and an object store of release 8479bed stay fully readable.

`format5` is a local cluster of that release, killed while the files of a deleted segment and the directory of a deleted
topic awaited their removal. It has a catalog, a log that starts within a batch, and a compacted topic with an aborted
transaction. The records of `tiered` and `orders` are only in its store, beside a group's offsets and a schema. Never
regenerate it: add another directory for another format.
"""

import shutil
from pathlib import Path

from tests.e2e.harness import check_logs, running_cluster, wait_for
from tests.e2e.releases.format5_topics import IN_STORE, ON_DISK
from tests.e2e.releases.stored import append, check_records, numbered, run_command, stored_cluster

CONTINUED = IN_STORE | {"tiered": [*IN_STORE["tiered"], "13 =13"]}


def check_restore(store, directory, expected):
    with running_cluster(directory, nodes=1, settings={"blumfeld.remote.storage.url": store.as_uri()}) as cluster:
        run_command(cluster, "restore", store.as_uri())
        check_records(cluster, expected)
        assert run_command(cluster, "consume", "tiered", "--group", "billing", "-n", "1") == "7\n"
        assert append(cluster, "orders", "more") == 1


def test_every_record_is_there_after_new_writes_a_kill_and_a_restore_of_old_and_new_objects(tmp_path):
    with stored_cluster("format5", tmp_path) as cluster:
        assert [append(cluster, *each) for each in (("events", "9"), ("tiered", "13"))] == [9, 13]
        segment = cluster.local.directory / "node-1/data/tiered-0" / f"{13:020}.log"
        wait_for(lambda: not segment.exists() or None, "upload and eviction", 60)
        cluster.kill(1)
        cluster.start(1)
        check_records(cluster, ON_DISK | CONTINUED | {"events": numbered(0, 10)})
    check_logs(tmp_path)
    check_restore(cluster.local.directory / "store", tmp_path / "new", CONTINUED)


def test_a_new_cluster_goes_on_from_the_store_alone(tmp_path):
    store = shutil.copytree(Path(__file__).parent / "format5/lab/store", tmp_path / "store")
    check_restore(store, tmp_path / "new", IN_STORE)
