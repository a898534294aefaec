"""What a new user meets first: commands of other tools, a cluster without `--dir`, and a demo that fails."""

import re
import tempfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from cli.nodes import demo
from node.runtime import node_lock
from testkit.local.cluster import create
from tools import default_cluster


@pytest.mark.parametrize(
    ("line", "meant"), [("status", "cluster status"), ("topic consume orders", "consume"), ("topics list", "topic")]
)
def test_an_unknown_command_suggests_ours(line, meant):
    result = CliRunner().invoke(main, line)
    assert result.exit_code == 2
    assert f"blumfeld {meant}" in result.output.partition("Did you mean")[2]


def test_a_running_cluster_is_preferred_to_the_one_that_started_last(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    default, lab = default_cluster.default_directory(), tmp_path / "lab"
    for directory in (default, lab):
        create(directory, 1, 19092, "Ymx1bWZlbGQtYmVuY2gtMQ", {})
        default_cluster.remember(directory)
    assert (default_cluster.running_cluster(), default_cluster.known_cluster()) == (None, lab)
    with open(node_lock.take(default / "node-1" / "data")):
        assert default_cluster.known_cluster() == default
        monkeypatch.chdir(lab)
        assert default_cluster.known_cluster() == lab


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
