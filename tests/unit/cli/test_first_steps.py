"""What a new user meets first: commands of other tools, a cluster without `--dir`, and a demo that fails."""

import re
import tempfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from cli.nodes import demo
from node.runtime import node_lock
from testkit.local.cluster import create, load
from testkit.local.free_ports import free_ports
from tools import default_cluster


@pytest.mark.parametrize(
    ("line", "meant"), [("status", "cluster status"), ("topic consume orders", "consume"), ("topics list", "topic")]
)
def test_an_unknown_command_suggests_ours(line, meant):
    result = CliRunner().invoke(main, line)
    assert result.exit_code == 2
    assert f"blumfeld {meant}" in result.output.partition("Did you mean")[2]


@pytest.fixture
def two_clusters(tmp_path, monkeypatch):
    """The default cluster and a later one. Both are stopped."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    directories = default_cluster.default_directory(), tmp_path / "lab"
    for directory in directories:
        create(directory, 1, free_ports(1), "Ymx1bWZlbGQtYmVuY2gtMQ", {})
        default_cluster.remember(directory)
    return directories


def running(directory):
    return open(node_lock.take(directory / "node-1" / "data"))


def output_of(line, **variables):
    return CliRunner().invoke(main, line, env=variables).output


def test_a_running_cluster_is_preferred_to_the_one_that_started_last(two_clusters, monkeypatch):
    default, lab = two_clusters
    assert f"using the cluster in {lab}" in output_of("node kill 9")
    with running(default):
        assert f"using the cluster in {default}" in output_of("node kill 9")
        monkeypatch.chdir(lab)
        assert f"using the cluster in {lab}" in output_of("node kill 9")


@pytest.mark.parametrize("line", ["node kill 9", "topic list --timeout 100ms"])
def test_no_command_chooses_between_two_running_clusters(two_clusters, line):
    default, lab = two_clusters
    with running(default), running(lab):
        assert f"--dir {lab} or --dir {default}" in output_of(line)


def test_no_node_is_killed_if_the_environment_names_another_cluster(two_clusters):
    own = load(two_clusters[1]).bootstrap_servers.replace("127.0.0.1", "localhost")
    assert "using the cluster" in output_of("node kill 9", KAFKA_BOOTSTRAP_SERVERS=own)
    assert "names another cluster" in output_of("node kill 9", KAFKA_BOOTSTRAP_SERVERS="127.0.0.1:1")


def test_yes_does_not_reset_a_cluster_that_nobody_named(two_clusters):
    default, lab = two_clusters
    with running(default):
        assert f"--dir {default}" in output_of("cluster reset --yes --timeout 100ms", BLUMFELD_DIR=str(lab))


def test_only_a_failed_demo_keeps_its_logs(tmp_path, monkeypatch):
    def run_nodes(directory, port):
        create(Path(directory), 1, 19092, "Ymx1bWZlbGQtYmVuY2gtMQ", {}).nodes[0].log_file.touch()
        if port:
            raise demo.DemoFailed("on purpose")
        return 0

    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(demo, "_run_nodes", run_nodes)
    assert (CliRunner().invoke(main, "demo").exit_code, list(tmp_path.iterdir())) == (0, [])
    kept = re.search("are kept in (.*)", CliRunner().invoke(main, "demo --port 1").output)[1]
    assert Path(kept, "node-1", "node.log").exists()
