"""A start deletes only what the catalog of its log directory has created."""

import errno
import shutil
from dataclasses import replace
from unittest.mock import Mock

import pytest

from broker.log.config import LogConfig
from broker.log.log_dir import LogDir
from cluster.host.disk import HostDisk
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import RemoveTopicRecord
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.logs import read_values, remove_catalog
from tests.unit.broker.replication.managers import NEW, OLD, PARTITION, created, manager
from tests.unit.broker.replication.rig import WALL_MS, records
from tests.unit.broker.unprotected import open_log_dir

TOPIC, HERE = created(OLD, 3)
ELSEWHERE = replace(HERE, replicas=(2,), isr=(2,), leader=2)


def serve(root, *metadata, write=()):
    """Start and stop a broker. Return the values of its replica, or None if it has none that is intact."""
    found = [None]

    async def scene():
        root.mkdir(exist_ok=True)
        replicas, logs, ends = manager(root)
        logs.load(lambda _: LogConfig())
        replicas.on_image(MetadataImage().apply(metadata, 1, 1))
        for each in tuple(replicas.logs.moved):
            replicas.logs.retire_moved(each, is_needed=False)
        for value in write:
            replicas.append(replicas.partition(*PARTITION), records(value), 1, WALL_MS)
        found.extend(read_values(each.log) for each in replicas.partitions() if not each.log.damage())
        logs.close(1)
        assert ends == []

    run(scene)
    return found[-1]


def contents(directory):
    assert directory.is_dir()
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.parametrize("state", ["new", "used", "without a catalog"])
@pytest.mark.parametrize("files", [[], ["data.tgz"], ["a.tmp", "b.cleaned", "inner/data.tgz"]])
def test_a_folder_that_is_named_like_a_partition_is_named_and_left(tmp_path, caplog, files, state):
    if state != "new":
        serve(tmp_path, TOPIC, HERE, write="a")
    if state == "without a catalog":
        remove_catalog(tmp_path)
    (folder := tmp_path / "backup-20261229").mkdir()
    for name in files:
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(name)
    before = contents(folder)
    serve(tmp_path, TOPIC, HERE)
    assert contents(folder) == before
    assert f"{folder} is no log of this broker" in caplog.text


def test_a_partition_that_is_moved_to_another_log_directory_is_left_and_can_be_moved_back(tmp_path, caplog):
    own, other = tmp_path / "a", tmp_path / "b"
    serve(own, TOPIC, HERE, write="ab")
    serve(other, TOPIC, ELSEWHERE)
    before = contents((own / "t-0").rename(other / "t-0"))
    for _ in range(2):
        assert serve(own, TOPIC, HERE) is None
        assert serve(other, TOPIC, ELSEWHERE) is None
    assert contents(other / "t-0") == before
    assert f"{other}/t-0 is no log of this broker" in caplog.text
    shutil.copytree(other / "t-0", own / "t-0", dirs_exist_ok=True)
    assert serve(own, TOPIC, HERE) == [b"a", b"b"]


@pytest.mark.parametrize("has_catalog", [True, False])
def test_a_copy_of_a_partition_outlives_its_topic(tmp_path, has_catalog):
    serve(tmp_path, TOPIC, HERE, write="a")
    before = contents(shutil.copytree(tmp_path / "t-0", tmp_path / "t-0.bak-1"))
    if not has_catalog:
        remove_catalog(tmp_path)
    serve(tmp_path, TOPIC, HERE)
    serve(tmp_path, TOPIC, HERE, RemoveTopicRecord(topic_id=OLD))
    assert not (tmp_path / "t-0").exists()
    assert contents(tmp_path / "t-0.bak-1") == before


def test_a_foreign_log_whose_name_is_needed_becomes_a_stray_log(tmp_path):
    serve(tmp_path / "a", TOPIC, HERE, write="a")
    serve(tmp_path / "b")
    before = contents((tmp_path / "a/t-0").rename(tmp_path / "b/t-0"))
    assert serve(tmp_path / "b", TOPIC, HERE, RemoveTopicRecord(topic_id=OLD), *created(NEW, 0)) == []
    assert [contents(each) for each in tmp_path.glob("b/*-stray")] == [before]


def test_a_foreign_folder_whose_name_is_needed_keeps_the_replica_offline(tmp_path, caplog):
    (tmp_path / "t-0").mkdir()
    (tmp_path / "t-0/notes").write_text("mine")
    assert serve(tmp_path, TOPIC, HERE) is None
    assert list(contents(tmp_path / "t-0").values()) == [b"mine"]
    assert "a file or directory of this name exists" in caplog.text


def test_the_folder_of_a_replica_that_cannot_be_opened_is_not_called_foreign(tmp_path, caplog, monkeypatch):
    serve(tmp_path)
    (tmp_path / "t-0").mkdir()
    monkeypatch.setattr(LogDir, "claim", Mock(side_effect=OSError(errno.EMFILE, "Too many open files")))
    assert serve(tmp_path, TOPIC, HERE) is None
    assert "Too many open files" in caplog.text
    assert "is no log of this broker" not in caplog.text


def test_a_deletion_that_a_crash_has_interrupted_is_completed(tmp_path):
    serve(tmp_path, TOPIC, HERE, write="a")
    logs = open_log_dir(HostDisk(str(tmp_path)), cluster_id="c", node_id=1, new_directory_id=OLD)
    logs.catalog.remove("t-0")
    logs.catalog.commit().finish()
    logs.abandon()
    serve(tmp_path, TOPIC, HERE, RemoveTopicRecord(topic_id=OLD))
    assert not (tmp_path / "t-0").exists()


def test_a_foreign_file_in_a_log_is_left(tmp_path):
    serve(tmp_path, TOPIC, HERE, write="a")
    (tmp_path / "t-0/notes.tmp").write_text("mine")
    serve(tmp_path, TOPIC, HERE)
    assert (tmp_path / "t-0/notes.tmp").exists()


def test_a_directory_that_is_emptied_but_for_its_hidden_files_is_new(tmp_path):
    serve(tmp_path, TOPIC, HERE, write="a")
    shutil.rmtree(tmp_path / "t-0")
    for path in tmp_path.glob("[!.]*"):
        path.unlink()
    assert serve(tmp_path, *created(NEW, 0)) == []
    assert not list(tmp_path.glob("*-stray"))


@pytest.mark.parametrize(
    ("metadata", "is_kept"),
    [([ELSEWHERE], False), ([replace(ELSEWHERE, leader_epoch=2)], True), ([], True)],
    ids=["moved away", "before it was moved here", "before the partition was added"],
)
def test_metadata_from_an_old_snapshot_deletes_no_log(tmp_path, metadata, is_kept):
    serve(tmp_path, TOPIC, HERE, write="a")
    serve(tmp_path, TOPIC, *metadata)
    assert [each.name.rpartition("-")[2] for each in tmp_path.glob("t-0*")] == ["stray" if is_kept else "delete"]
