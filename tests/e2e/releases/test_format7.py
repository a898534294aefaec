"""Data of release 7130bec7 stays fully readable.

`format7` is a local cluster of that release, which has replayed `events` to `copies`. It was killed while its clock was
thirty years behind, so its catalog says that all records arrived then. `stamped` and `unstamped` keep records for
twenty years, and those of `unstamped` have no timestamps. Never regenerate it: add another directory for another
format.
"""

import time

from tests.e2e.harness import check_logs
from tests.e2e.releases.stored import append, numbered, read, run_command, stored_cluster

TOPICS = ("events", "copies", "stamped", "unstamped")
RETENTION_CHECK_S = 0.5


def test_arrivals_of_a_wrong_clock_delete_nothing_and_a_replay_goes_on(tmp_path):
    with stored_cluster("format7", tmp_path) as cluster:
        time.sleep(3 * RETENTION_CHECK_S)
        assert [append(cluster, topic, "9") for topic in TOPICS if topic != "copies"] == [9, 9, 9]
        assert "sent 1 record" in run_command(cluster, "replay", "events", "--to", "copies", "--send")
        cluster.kill(1)
        cluster.start(1)
        time.sleep(3 * RETENTION_CHECK_S)
        # Offset 9 of `copies` is the marker of the first replay.
        expected = dict.fromkeys(TOPICS, numbered(0, 10)) | {"copies": [*numbered(0, 9), "10 =9"]}
        assert {topic: read(cluster, topic) for topic in TOPICS} == expected
        run_command(cluster, "cluster", "status")
    check_logs(tmp_path)
