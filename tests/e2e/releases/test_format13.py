"""Data of release 464a09a1 stays fully readable, and that release reads what this one adds.

`format13` is a local cluster of that release with two nodes, to which `blumfeld.yaml` was applied. `pairs` has two
replicas. A group of each protocol and a queue have read five of the nine records of `events`. The queue `packers` has
rejected the second of two `jobs`, whose dead letter has no copy. The record 1 of `orders` was replayed from
`orders.dead` for the group `billing` alone. Never regenerate it: add another directory for another format.
"""

import json
from pathlib import Path

from tests.e2e.harness import check_logs
from tests.e2e.releases.stored import append, check_readers_get, numbered, read, run_command, stored_cluster
from tests.releases import OLD_CODE_MARK, extract

DECLARED_FILE = Path(__file__).parent / "format13/blumfeld.yaml"


def test_everything_is_there_after_the_upgrade_and_after_going_back(tmp_path, monkeypatch):
    def check_nothing_is_sent_twice():
        run_command(cluster, "replay", "orders.dead", "--send", "--for", "failed-group")
        lines = run_command(cluster, "consume", "orders", "--until", "end", "--json").splitlines()
        orders = [json.loads(line) for line in lines]
        assert [each["value"] for each in orders] == [*"012", "1"]
        assert {"name": "__replay.group", "value": "billing"} in orders[-1]["headers"]
        run_command(cluster, "group", "redrive", "packers")
        assert read(cluster, "jobs") == ["0 =good", "1 =bad", "2 =bad"]

    with stored_cluster("format13", tmp_path) as cluster:
        run_command(cluster, "apply", str(DECLARED_FILE), "--check")
        check_readers_get(cluster, "5", "6", "7", "8")
        check_nothing_is_sent_twice()
        cluster.wait_full_isr("pairs", size=2)
        assert append(cluster, "pairs", "3") == 3
        assert append(cluster, "events", "9") == 9

        run_command(cluster, "down")
        monkeypatch.setenv("PYTHONPATH", str(extract("464a09a1", tmp_path / "release")))
        assert OLD_CODE_MARK in run_command(cluster, "up", "--detach")
        assert read(cluster, "pairs") == numbered(0, 4)
        check_readers_get(cluster, "9")
        check_nothing_is_sent_twice()
        run_command(cluster, "cluster", "status", "--wait")
    check_logs(tmp_path)
