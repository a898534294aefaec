"""Data of release a23feafb stays fully readable.

`format11` is a local cluster of that release. A group of each protocol and a queue have read five of the nine records
of `events`, and the group `out-of-order` has acknowledged the offsets 7, 1, 0, 4 and 2. It also has a transaction in
`payments`. `boxes` has one nested Protobuf message twice: under its version's id 1, and under the companion's id 2.
Never regenerate it: add another directory for another format.
"""

import json

from tests.e2e.harness import check_logs
from tests.e2e.releases.stored import append, check_readers_get, numbered, read, run_command, stored_cluster


def test_everything_is_there_after_the_upgrade(tmp_path):
    def check_boxes():
        boxes = run_command(cluster, "consume", "boxes", "--until", "end", "--decode", "--timeout=60s")
        assert [json.loads(line) for line in boxes.splitlines()] == 2 * [{"lid": "red"}]

    def read_out_of_order(count):
        return run_command(cluster, "consume", "events", "--group", "out-of-order", "-n", str(count)).split()

    with stored_cluster("format11", tmp_path) as cluster:
        assert read(cluster, "payments", "--committed") == ["0 =committed"]
        check_boxes()
        check_readers_get(cluster, "5", "6", "7", "8")
        assert read_out_of_order(6) == ["3", "4", "5", "6", "7", "8"]
        assert append(cluster, "events", "9") == 9
        assert read(cluster, "events") == numbered(0, 10)
        check_readers_get(cluster, "9")
        assert read_out_of_order(1) == ["9"]
        run_command(cluster, "cluster", "status")
    check_logs(tmp_path)
