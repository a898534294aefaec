"""A cluster from before the previous release cannot be upgraded node by node, but with all nodes stopped."""

import os

import pytest

from tests.e2e.harness import Load, blumfeld, wait_for, write_in_a_transaction
from tests.e2e.replication.served_nodes import served_nodes
from tests.releases import FORMATS, OLD_CODE_MARK, extract

pytestmark = pytest.mark.release


#: 0.10.0, the last release whose controllers are refused too.
REFUSED_RELEASE = FORMATS[9]
WAYS_FORWARD = "upgrade release by release, or stop all nodes"
NODES = (1, 2, 3)
#: The first release has no package `blumfeld`, and takes its file with `-c`.
FIRST_RELEASES_MAIN = "import sys\nfrom node.main import main\nmain(['serve', '-c', sys.argv[-1]])\n"


def start(nodes, node_id, environment=None, roles="broker,controller"):
    settings = (nodes.voters(*NODES), "min.insync.replicas=2", "default.replication.factor=3")
    nodes.start(node_id, roles, *settings, environment=environment)


def start_cluster_of(release, nodes, scratch):
    """Return the environment that runs the release, and the bootstrap servers."""
    earlier = os.environ | {"PYTHONPATH": str(extract(release, scratch))}
    if release == FORMATS[1]:
        (scratch / "blumfeld.py").write_text(FIRST_RELEASES_MAIN)
    for node_id in NODES:
        start(nodes, node_id, earlier)
    bootstrap = ",".join(map(nodes.client_address, NODES))
    for topic in ("orders", "copies"):
        creation = ("topic", "create", topic, "-p", "3", "-r", "3", "-b", bootstrap)
        wait_for(lambda words=creation: blumfeld(*words, check=False).returncode == 0 or None, "three brokers", 60)
    assert all(OLD_CODE_MARK in nodes.log(node_id) for node_id in NODES)
    return earlier, bootstrap


def wait_for_writes(load):
    before = len(load.times)
    wait_for(lambda: len(load.times) > before + 30 or None, "writes to every partition", 60)


@pytest.mark.parametrize(
    "release",
    [
        pytest.param(commit, id=f"format{number}", marks=[pytest.mark.smoke] * (number == 1))
        for number, commit in FORMATS.items()
    ],
)
def test_three_nodes_of_any_release_upgrade_with_all_of_them_stopped(tmp_path_factory, tmp_path, release):
    with served_nodes(tmp_path) as nodes:
        _, bootstrap = start_cluster_of(release, nodes, tmp_path_factory.mktemp("release"))
        with Load(bootstrap, "orders", 3, directory=tmp_path) as load:
            wait_for_writes(load)
            for node_id in NODES:
                nodes.stop(node_id)
            for node_id in NODES:
                start(nodes, node_id)
            blumfeld("cluster", "status", "--wait", "--timeout", "60s", "-b", bootstrap)
            write_in_a_transaction(bootstrap, "copies", 3)
            nodes.kill(1)
            wait_for_writes(load)
        load.check()
        assert [nodes.log(node_id).count(OLD_CODE_MARK) for node_id in NODES] == [1, 1, 1]


@pytest.mark.parametrize("node_id", [pytest.param(1, marks=pytest.mark.smoke), 3])
def test_a_node_that_is_upgraded_too_far_names_both_ways_forward_and_can_go_back(tmp_path_factory, tmp_path, node_id):
    with served_nodes(tmp_path) as nodes:
        earlier, bootstrap = start_cluster_of(REFUSED_RELEASE, nodes, tmp_path_factory.mktemp("release"))
        with Load(bootstrap, "orders", 3, directory=tmp_path) as load:
            nodes.stop(node_id)
            start(nodes, node_id)
            wait_for(lambda: WAYS_FORWARD in nodes.log(node_id) or None, "the refusal")
            wait_for_writes(load)
            nodes.stop(node_id)
            start(nodes, node_id, earlier)
            blumfeld("cluster", "status", "--wait", "--timeout", "60s", "-b", bootstrap)
        load.check()


def test_a_new_broker_does_not_join_controllers_that_are_too_old(tmp_path_factory, tmp_path):
    with served_nodes(tmp_path) as nodes:
        start_cluster_of(REFUSED_RELEASE, nodes, tmp_path_factory.mktemp("release"))
        start(nodes, 4, roles="broker")
        wait_for(lambda: WAYS_FORWARD in nodes.log(4) or None, "the refusal")


def test_a_broker_that_is_too_old_does_not_join_new_controllers(tmp_path_factory, tmp_path):
    earlier = os.environ | {"PYTHONPATH": str(extract(REFUSED_RELEASE, tmp_path_factory.mktemp("release")))}
    with served_nodes(tmp_path) as nodes:
        for node_id in NODES:
            start(nodes, node_id)
        start(nodes, 4, earlier, roles="broker")
        wait_for(lambda: any(WAYS_FORWARD in nodes.log(each) for each in NODES) or None, "the refusal")
