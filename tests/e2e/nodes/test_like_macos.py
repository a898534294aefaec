"""A cluster on a system that behaves like macOS: no `prctl`, and roles that must start as new programs."""

import os
import signal
from urllib.request import ProxyHandler, build_opener

import pytest

from testkit.local import faults
from testkit.local.free_ports import free_ports
from tests.e2e.harness import Load, running_cluster, wait_for
from tests.e2e.processes import command_line, is_running, roles

pytestmark = pytest.mark.release


IMITATION = """
from node.runtime import processes, role_process
processes._prctl = lambda *_: None
role_process.IS_FORK_UNSAFE = True
"""


def test_roles_that_start_as_new_programs_serve_report_and_end_with_their_node(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(IMITATION)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    metrics = f"127.0.0.1:{free_ports(1)}"
    with running_cluster(tmp_path / "lab", nodes=1, settings={"blumfeld.metrics.listener": metrics}) as cluster:
        node = cluster.node(1)
        cluster.create_topic("orders", replicas=1)
        with Load(cluster.bootstrap, "orders", 1) as load:
            children = roles(node.pid)
            assert set(children) == {"controller-1", "broker-1", "monitor-1"}
            assert all("role_process" in command_line(pid) for pid in children.values())
            os.kill(node.pid, signal.SIGKILL)
            wait_for(lambda: None if any(map(is_running, children.values())) else True, "the end of the roles")
            wait_for(lambda: node.pid is None or None, "the release of the directory")
            cluster.start(1)
        load.check()
        assert wait_for(lambda: get(f"http://{metrics}/livez"), "a response of the monitor") == b"ok\n"
        faults.cut_off(node)
        faults.rejoin(node)


def get(url):
    try:
        return build_opener(ProxyHandler({})).open(url, timeout=10).read()
    except OSError:
        return None
