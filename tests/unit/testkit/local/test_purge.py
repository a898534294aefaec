"""`down --purge` deletes only what `up` has created."""

from dataclasses import replace

import pytest

from testkit.local.cluster import ClusterError, add_store, create
from testkit.local.purge import purge


@pytest.fixture
def cluster(tmp_path):
    return replace(create(tmp_path / "lab", 2, 19092, "id", {}), owns_directory=True)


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
    for name in ("store/object", "node-3/removed", "node-3/data/0.log", "node-1/node.previous.log"):
        write(cluster, name)
    purge(cluster)
    assert not cluster.directory.exists()
