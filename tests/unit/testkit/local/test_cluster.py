"""Tests that a local cluster's directory is self-contained and can be moved or copied, and that nodes can be
stopped.
"""

import json
import shutil
import subprocess
import sys

from cluster.config.properties import parse_properties, render_properties
from testkit.local.cluster import add_store, create, load, secure, stop_all
from testkit.local.up import _find_or_create

#: A script that locks a node's data directory and ignores SIGTERM.
STUBBORN = """
import signal, sys
from pathlib import Path
from node.runtime import node_lock
signal.signal(signal.SIGTERM, signal.SIG_IGN)
lock = node_lock.take(Path(sys.argv[1]))
print("up", flush=True)
signal.pause()
"""
CLUSTER_ID = "ahjGwp6QSMyYBtzXS4iAXg"


def log_dirs(cluster):
    return [node.config().log_dir for node in cluster.nodes]


def texts(directory):
    return [path.read_text() for path in directory.rglob("*") if path.suffix in (".json", ".properties")]


def test_cluster_files_do_not_contain_the_cluster_path(tmp_path):
    lab = tmp_path / "lab"
    secure(create(lab, 3, 19092, CLUSTER_ID, {}))
    assert not [text for text in texts(lab) if str(tmp_path) in text]
    assert log_dirs(load(lab)) == [str(lab / f"node-{number}/data") for number in (1, 2, 3)]


def test_a_directory_of_an_earlier_release_keeps_its_lease(tmp_path):
    cluster = create(tmp_path, 2, 19092, CLUSTER_ID, {"broker.session.timeout.ms": "9000"})
    earlier = cluster.node(1).properties_file
    earlier.write_text(earlier.read_text().replace("broker.session.timeout.ms=9000", ""))
    found = _find_or_create(tmp_path, None, None, {}, print)
    assert [node.config().timeouts.lease_ms for node in found.nodes] == [2000, 9000]


def test_a_moved_cluster_takes_its_data_with_it(tmp_path):
    secure(create(tmp_path / "lab", 1, 19092, CLUSTER_ID, {}))
    (tmp_path / "lab").rename(tmp_path / "moved")
    config = load(tmp_path / "moved").node(1).config()
    assert config.log_dir == str(tmp_path / "moved/node-1/data")
    assert str(config.controller_link.tls.stores.trust_store) == str(tmp_path / "moved/ca.pem")


def test_a_moved_cluster_takes_its_store_with_it(tmp_path):
    add_store(create(tmp_path / "lab", 2, 19092, CLUSTER_ID, {}))
    moved = (tmp_path / "lab").rename(tmp_path / "moved #1, 100%")
    assert {node.config().store.location for node in load(moved).nodes} == {str(moved / "store")}
    assert (moved / "store").is_dir()


def test_a_cluster_keeps_the_store_that_it_has(tmp_path):
    cluster = create(tmp_path / "lab", 1, 19092, CLUSTER_ID, {"blumfeld.remote.storage.url": "file:///mnt/tiered"})
    add_store(cluster)
    assert cluster.node(1).config().store.url == "file:///mnt/tiered"


def test_a_custom_log_dir_is_unchanged_by_a_move(tmp_path):
    create(tmp_path / "lab", 1, 19092, CLUSTER_ID, {"log.dir": str(tmp_path / "disk")})
    (tmp_path / "lab").rename(tmp_path / "moved")
    assert log_dirs(load(tmp_path / "moved")) == [str(tmp_path / "disk")]


def test_a_copy_of_a_cluster_from_an_earlier_release_uses_its_own_data(tmp_path):
    """The earlier release wrote absolute paths into both files."""
    lab, copy = tmp_path / "lab", tmp_path / "copy"
    node = create(lab, 1, 19092, CLUSTER_ID, {}).node(1)
    values = parse_properties(node.properties_file.read_text(), "")
    del values["blumfeld.base.dir"]
    node.properties_file.write_text(render_properties({**values, "log.dir": str(lab / "node-1/data")}))
    content = json.loads((lab / "cluster.json").read_text())
    content["nodes"][0]["dir"] = str(lab / "node-1")
    (lab / "cluster.json").write_text(json.dumps(content))
    shutil.copytree(lab, copy)
    assert log_dirs(load(copy)) == [str(copy / "node-1/data")]
    assert log_dirs(load(lab)) == [str(lab / "node-1/data")]


def test_a_node_that_ignores_sigterm_is_killed(tmp_path):
    cluster = create(tmp_path / "lab", 2, 19092, CLUSTER_ID, {})
    program = [sys.executable, "-c", STUBBORN, str(cluster.node(2).directory / "data")]
    with subprocess.Popen(program, stdout=subprocess.PIPE, start_new_session=True) as stubborn:
        assert stubborn.stdout.readline() == b"up\n"
        assert stop_all(cluster, timeout_s=0.1) == [2]
        assert cluster.node(2).pid is None
