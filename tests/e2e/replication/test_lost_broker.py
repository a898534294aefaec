"""All nodes are killed, and one machine never returns."""

import pytest

from tests.e2e.harness import blumfeld, running_cluster, wait_for, write_in_a_transaction
from tests.unit.broker.unprotected import UNFLUSHED

pytestmark = pytest.mark.release


@pytest.mark.parametrize("flushes", [True, False])
def test_partitions_wait_only_without_flushing_and_the_advice_of_the_status_ends_that(tmp_path, flushes):
    def run(*words, check=True):
        return blumfeld(*words, "--dir", str(tmp_path), check=check).stdout

    def committed():
        return sorted(run("consume", "orders", "--from", "beginning", "-e", "--committed").splitlines())

    def status_with(words):
        return wait_for(lambda: text if words in (text := run("cluster", "status", check=False)) else None, words, 60)

    settings = {} if flushes else UNFLUSHED
    with running_cluster(tmp_path, settings=settings) as cluster:
        cluster.create_topic("orders", partitions=3)
        write_in_a_transaction(cluster.bootstrap, "orders", 3)
        before = committed()
        assert len(before) == 3
        for stop in (cluster.pause, cluster.kill):
            for node_id in (1, 2, 3):
                stop(node_id)
        cluster.start(1, 2)
        if not flushes:
            status_with("blumfeld cluster give-up 3 --dry-run")
            assert "only broker 3 had" in run("cluster", "give-up", "3", "--dry-run")
            status_with("without a leader")
            assert "elected leaders for" in run("cluster", "give-up", "3")
        cluster.wait_full_isr("orders", size=2)
        assert committed() == before
        write_in_a_transaction(cluster.bootstrap, "orders", 3)
        assert "without a leader" not in run("cluster", "status", check=False)
