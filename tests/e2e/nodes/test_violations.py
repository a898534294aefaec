"""A real node logs and counts a violated invariant, and keeps running. It also says when its assertions are off."""

from urllib.request import urlopen

import pytest

from testkit.local.free_ports import free_ports
from tests.e2e.harness import check_logs, logged_warnings, running_cluster, wait_for
from tests.e2e.releases.stored import append

PLANTED_BUG = """
import controller.machine as machine

check = machine.check_partitions
machine.check_partitions = lambda old, new, records: check(new, old, records)
"""


def test_a_violation_is_logged_and_counted_and_stops_no_node(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(PLANTED_BUG)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    port, directory = free_ports(1), tmp_path / "lab"

    def counted():
        lines = urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10).read().decode().splitlines()
        return dict(each.rsplit(" ", 1) for each in lines if each.startswith("blumfeld_invariant_violations_total"))

    with running_cluster(directory, nodes=1, settings={"blumfeld.metrics.listener": f"127.0.0.1:{port}"}) as cluster:
        cluster.create_topic("orders", replicas=1)
        cluster.kill(1)
        cluster.start(1)
        assert append(cluster, "orders", b"still served") == 0
        counts = wait_for(lambda: found if len(found := counted()) == 2 else None, "the metrics of both roles")
        assert float(counts['blumfeld_invariant_violations_total{role="controller"}']) > 0
        assert float(counts['blumfeld_invariant_violations_total{role="broker"}']) == 0
        with pytest.raises(AssertionError, match=r"an invariant is violated \(1 so far\): orders/0 has the leader"):
            check_logs(directory)
        cluster.node(1).log_file.unlink()


def test_a_node_under_pythonoptimize_warns_that_its_assertions_are_off(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONOPTIMIZE", "1")
    with running_cluster(tmp_path, nodes=1) as cluster:
        assert len([line for line in logged_warnings(cluster.local.nodes) if "PYTHONOPTIMIZE" in line]) == 1
