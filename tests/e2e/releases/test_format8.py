"""Data of release f6b735bd stays fully readable.

`format8` is a local cluster of that release, with the topic `events` and the segment of the deleted topic `deleted`.
Never regenerate it: add another directory for another format.
"""

from tests.e2e.harness import blumfeld
from tests.e2e.releases.stored import append, numbered, read, run_command, stored_cluster


def test_the_records_are_there_and_the_deletion_can_be_undone(tmp_path):
    with stored_cluster("format8", tmp_path) as cluster:
        assert append(cluster, "events", "9") == 9
        assert "offsets are unknown" in blumfeld("salvage", "undo", "deleted", "-b", cluster.bootstrap).stdout
        assert (read(cluster, "events"), read(cluster, "deleted-restored")) == (numbered(0, 10), numbered(0, 9))
        run_command(cluster, "cluster", "status")
