"""`down --purge` deletes only what `up` has created."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

from cli.nodes.commands import down
from testkit.local.cluster import ClusterError, add_store, load, reconfigure
from testkit.local.purge import purge
from testkit.local.up import _find_or_create
from tools.default_cluster import default_directory, remember


@pytest.fixture(autouse=True)
def own_default_cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    for name in ("BLUMFELD_DIR", "KAFKA_BOOTSTRAP_SERVERS"):
        monkeypatch.delenv(name, raising=False)


def created_by_up(directory):
    _find_or_create(directory, 2, None, {}, print)
    return load(directory)


@pytest.fixture
def cluster(tmp_path):
    return created_by_up(tmp_path / "lab")


def write(cluster, name):
    (file := cluster.directory / name).parent.mkdir(parents=True, exist_ok=True)
    file.write_text("text")
    return file


@pytest.mark.parametrize(
    "name",
    [
        "notes.txt",
        "node-1/notes.txt",
        "node-1/data.copy/0.log",
        "node-7/data/0.log",
        "store/backup.json",
        "registry/order.avsc",
        "console",
        "ca.pem",
        "client.json",
    ],
)
def test_a_file_of_the_user_stops_the_purge(cluster, name):
    file = write(cluster, name)
    with pytest.raises(ClusterError, match="has not created"):
        purge(cluster)
    assert file.exists()


def test_a_store_a_removed_node_and_rotated_logs_are_deleted(cluster):
    add_store(cluster)
    own_object = f"store/{cluster.cluster_id}.0123456789ab/marks/0"
    for name in (own_object, "node-3/removed", "node-3/data/0.log", "node-1/node.previous.log"):
        write(cluster, name)
    purge(cluster)
    assert not cluster.directory.exists()


@pytest.mark.parametrize("prefix", ["other.0123456789ab", "{id}.ba9876543210", "{id}x.0123456789ab", "backups"])
def test_objects_of_another_cluster_stop_the_purge(cluster, prefix):
    add_store(cluster)
    files = [write(cluster, f"store/{each.format(id=cluster.cluster_id)}/0") for each in ("{id}.0123456789ab", prefix)]
    with pytest.raises(ClusterError, match="objects of another cluster"):
        purge(cluster)
    assert all(file.exists() for file in files)


def test_a_directory_of_the_user_is_emptied_and_can_be_used_again(tmp_path):
    (directory := tmp_path / "mine").mkdir()
    for _ in range(2):
        purge(created_by_up(directory))
        assert list(directory.iterdir()) == []


def test_a_directory_is_kept_if_release_0_12_did_not_record_who_created_it(cluster):
    purge(replace(cluster, created_directory=False))
    assert list(cluster.directory.iterdir()) == []


@pytest.mark.parametrize("name", ["lab", "state/blumfeld/cluster"])
def test_a_link_is_kept_with_its_target(tmp_path, name):
    link = created_by_up(tmp_path / name).directory
    link.symlink_to(link.rename(tmp_path / "other disk"))
    purge(load(link))
    assert list(link.iterdir()) == []


def test_a_log_directory_elsewhere_is_kept_and_reported(cluster, tmp_path):
    (elsewhere := tmp_path / "elsewhere").mkdir()
    reconfigure(cluster, {"log.dirs": str(elsewhere)})
    assert purge(cluster) == [elsewhere]


@pytest.mark.parametrize("log_directory", ["disk", "data/disk", "mnt/disks/1"])
def test_a_log_directory_in_the_nodes_directory_is_deleted_but_no_file_beside_it(cluster, log_directory):
    reconfigure(cluster, {"log.dirs": log_directory})
    for name in (f"node-1/{log_directory}/0.log", "node-1/data/lock"):
        write(cluster, name)
    file = write(cluster, "node-1/mnt/notes.txt")
    with pytest.raises(ClusterError, match="holds node-1/mnt"):
        purge(cluster)
    file.unlink()
    if not any(file.parent.iterdir()):
        file.parent.rmdir()
    assert purge(cluster) == []
    assert not cluster.directory.exists()


def test_a_log_directory_that_is_the_nodes_directory_does_not_hide_a_file_of_the_user(cluster):
    reconfigure(cluster, {"log.dirs": "."})
    write(cluster, "node-1/notes.txt")
    with pytest.raises(ClusterError, match="has not created"):
        purge(cluster)


@pytest.mark.parametrize(
    ("working_directory", "arguments", "is_deleted"),
    [
        ("b", [], False),
        (".", [], False),
        ("a", [], True),
        ("a/lab", [], True),
        ("a/lab", ["--dir", "."], True),
        ("b", ["--dir", "../a/lab"], True),
    ],
)
def test_a_cluster_outside_the_working_directory_must_be_named(
    tmp_path, monkeypatch, working_directory, arguments, is_deleted
):
    default, lab = created_by_up(default_directory()).directory, created_by_up(tmp_path / "a/lab").directory
    remember(lab)
    (tmp_path / "b").mkdir()
    monkeypatch.chdir(tmp_path / working_directory)
    result = CliRunner().invoke(down, ["--purge", *arguments])
    assert (result.exit_code == 0, (lab / "cluster.json").exists()) == (is_deleted, not is_deleted), result.output
    assert is_deleted or (f"--dir {lab}" in result.output and f"--dir {default}" in result.output)
    assert (default / "cluster.json").exists()
    assert (tmp_path / working_directory).exists()


def test_the_default_cluster_needs_no_name(tmp_path, monkeypatch):
    remember(created_by_up(default_directory()).directory)
    monkeypatch.chdir(tmp_path)
    assert CliRunner().invoke(down, ["--purge"]).exit_code == 0
    assert not default_directory().exists()
