"""A healthy cluster logs no warning when its nodes start and stop.

The rows of tests/guarantees/rows.py check the opposite: each failure logs a warning that names it.
"""

import re

from tests.e2e.harness import blumfeld, logged_warnings, running_cluster
from tests.e2e.releases.stored import run_command

#: A long lease, so that a busy machine fences no broker.
SETTINGS = {"broker.session.timeout.ms": "20000"}
#: What a busy machine rightly causes. That includes a stall whose own CPU time is below the limit of 0.25 s.
_OF_THE_MACHINE = re.compile(r"the event loop has been stalled|a sync is slow|used the CPU for 0\.([01]|2[0-4])")


def use_every_coordinator(cluster):
    run_command(cluster, "group", "config", "workers", "--set", "share.auto.offset.reset=earliest")
    run_command(cluster, "produce", "orders", "-X", "transactional.id=writer", "--file", __file__)
    run_command(cluster, "consume", "orders", "--group", "billing", "--from", "beginning", "-n", "1")
    run_command(cluster, "consume", "orders", "--share", "workers", "-n", "1")


def test_a_first_start_a_stop_a_restart_and_a_rolling_restart_log_no_warning(tmp_path):
    def assert_no_warning(step):
        found = [line for line in logged_warnings(cluster.local.nodes) if not _OF_THE_MACHINE.search(line)]
        assert not found, f"after {step}:\n" + "\n".join(found)

    def wait_until_healthy():
        run_command(cluster, "cluster", "status", "--wait", "--timeout=80s")

    with running_cluster(tmp_path, settings=SETTINGS) as cluster:
        cluster.create_topic("orders", partitions=3)
        use_every_coordinator(cluster)
        assert_no_warning("the first start")
        run_command(cluster, "down")
        assert_no_warning("a stop")
        blumfeld("up", "--detach", "--dir", str(tmp_path))
        wait_until_healthy()
        assert_no_warning("a restart")
        for node_id in (1, 2, 3):
            run_command(cluster, "node", "stop", str(node_id))
            cluster.start(node_id)
            wait_until_healthy()
        assert_no_warning("a rolling restart")
    assert_no_warning("the last stop")
