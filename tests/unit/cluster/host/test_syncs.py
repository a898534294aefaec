"""Each real adapter has synced a file's content and its names before it returns. The simulation cannot see that."""

import asyncio
import fcntl
import inspect
import os
import stat
from contextlib import closing

import pytest

from cluster.host.directory_store import DirectoryStore
from cluster.host.disk import HostDisk


def state_of(file):
    """Return the inode of a path or a descriptor, with its size or its entries."""
    found = os.stat(file)
    return found.st_ino, sorted(os.listdir(file)) if stat.S_ISDIR(found.st_mode) else found.st_size


@pytest.fixture
def synced(monkeypatch):
    """The states in which files and directories were synced, in order."""
    states = []
    monkeypatch.delattr(fcntl, "F_FULLFSYNC", raising=False)
    for name in ("fsync", "fdatasync"):
        monkeypatch.setattr(os, name, lambda descriptor: states.append(state_of(descriptor)), raising=False)
    return states


SYNCS = {
    "sync": (lambda _, file: file.sync(), "a/file"),
    "sync_async": (lambda _, file: file.sync_async(), "a/file"),
    "sync_and_drop_cache": (lambda _, file: file.sync_and_drop_cache(), "a/file"),
    "fsync_dir": (lambda disk, _: disk.fsync_dir("a"), "a"),
    "fsync_dir_async": (lambda disk, _: disk.fsync_dir_async("a"), "a"),
}


@pytest.mark.parametrize(("sync", "path"), SYNCS.values(), ids=SYNCS)
def test_the_disk_syncs(tmp_path, synced, sync, path):
    async def scenario():
        disk = HostDisk(str(tmp_path))
        with closing(disk.open("a/file", create=True)) as file:
            file.pwrite([b"content"], 0)
            if inspect.isawaitable(result := sync(disk, file)):
                await result
            assert synced == [state_of(tmp_path / path)]

    (tmp_path / "a").mkdir()
    asyncio.run(scenario())


def test_the_directory_store_syncs_an_object_and_then_each_of_its_directories(tmp_path, synced):
    asyncio.run(DirectoryStore(str(tmp_path)).put("a/b/object", b"content"))
    assert synced == [state_of(tmp_path / each) for each in ("a/b/object", "a/b", "a", "")]


def test_the_disk_syncs_the_names_that_lead_to_its_root(tmp_path, synced):
    (tmp_path / "volume").mkdir()
    (tmp_path / "link").symlink_to("volume")
    HostDisk(str(tmp_path / "link/node/metadata")).sync_parents()
    assert synced[:3] == [state_of(tmp_path / each) for each in ("volume/node", "volume", "")]
