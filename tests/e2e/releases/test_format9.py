"""Data of release 73d47057 stays fully readable.

`format9` is a local cluster of that release. A group of each protocol and a queue have read five of the nine records of
`events`. It also has two transactions in `payments`, and the segment of the deleted topic `deleted`. Never regenerate
it: add another directory for another format.
"""

from tests.e2e.harness import blumfeld, check_logs
from tests.e2e.releases.stored import append, check_readers_get, numbered, read, run_command, stored_cluster


def test_everything_is_there_after_the_upgrade(tmp_path):
    with stored_cluster("format9", tmp_path) as cluster:
        assert read(cluster, "payments", "--committed") == ["0 =committed"]
        blumfeld("salvage", "undo", "deleted", "-b", cluster.bootstrap)
        check_readers_get(cluster, "5", "6", "7", "8")
        assert append(cluster, "events", "9") == 9
        assert (read(cluster, "events"), read(cluster, "deleted-restored")) == (numbered(0, 10), numbered(0, 3))
        check_readers_get(cluster, "9")
        run_command(cluster, "cluster", "status")
    check_logs(tmp_path)
