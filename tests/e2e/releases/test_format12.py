"""Data of release 9f5c78b3 stays fully readable, and that release reads what this one adds.

`format12` is a local cluster of that release. A group of each protocol and a queue without a dead-letter topic have
read five of the nine records of `events`. A worker has written the records 1 to 4 of `orders` to `orders.dead`, and the
two odd ones are replayed. `boxes` has one nested Protobuf message twice: under its version's id 1, and under the id 2
of a companion that `alwaysCreateCompanions` has made. Never regenerate it: add another directory for another format.
"""

import json

from tests.e2e.harness import check_logs
from tests.e2e.releases.stored import append, check_readers_get, numbered, read, run_command, stored_cluster
from tests.releases import OLD_CODE_MARK, extract


def test_everything_is_there_after_the_upgrade_and_after_going_back(tmp_path, monkeypatch):
    def check_boxes():
        boxes = run_command(cluster, "consume", "boxes", "--until", "end", "--decode", "--timeout=60s")
        assert [json.loads(line) for line in boxes.splitlines()] == 2 * [{"name": "tea"}]

    def orders_after_a_replay():
        run_command(cluster, "replay", "orders.dead", "--send")
        return run_command(cluster, "consume", "orders", "--until", "end").split()

    with stored_cluster("format12", tmp_path) as cluster:
        check_boxes()
        check_readers_get(cluster, "5", "6", "7", "8")
        assert orders_after_a_replay() == [*"012345", *"13", *"24"]
        assert append(cluster, "events", "9") == 9

        run_command(cluster, "down")
        monkeypatch.setenv("PYTHONPATH", str(extract("9f5c78b3", tmp_path / "release")))
        assert OLD_CODE_MARK in run_command(cluster, "up", "--detach")
        assert read(cluster, "events") == numbered(0, 10)
        check_boxes()
        check_readers_get(cluster, "9")
        assert orders_after_a_replay() == [*"012345", *"13", *"24"]
        run_command(cluster, "cluster", "status")
    check_logs(tmp_path)
