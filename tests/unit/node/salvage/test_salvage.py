"""Tests for inspecting and recovering the data directory of a stopped node."""

import errno
import os
import subprocess
import sys

import pytest

from cluster.host.disk import HostDisk
from node.salvage import recovery


def test_a_directory_may_have_more_segments_than_the_open_file_limit(tmp_path):
    log = tmp_path / "orders-0"
    log.mkdir()
    for base_offset in range(100):
        (log / f"{base_offset:020}.log").write_bytes(b"12345")
    # Use a subprocess, because the number of files open in this process depends on earlier tests.
    limited = ["sh", "-c", 'ulimit -n 50 && exec "$@"', "limited"]
    show = [sys.executable, "-P", "-m", "blumfeld", "salvage", "show", str(tmp_path)]
    output = subprocess.run([*limited, *show], capture_output=True, text=True, check=True).stdout
    assert "orders-0  500 bytes" in output


@pytest.mark.parametrize("refused_name", ["__cluster_metadata", "raft"])
def test_a_copy_of_the_metadata_frees_set_aside_segments_on_a_full_disk(tmp_path, monkeypatch, refused_name):
    source, target = HostDisk(str(tmp_path / "source")), HostDisk(str(tmp_path / "target"))
    source.mkdir("__cluster_metadata")
    target.mkdir("deleted-segments")
    segment = tmp_path / "target/deleted-segments/old.segment"
    segment.write_bytes(b"records")

    def mkdir(path, *arguments, real=os.mkdir):
        if segment.exists() and path.startswith(target.root) and path.endswith(refused_name):
            raise OSError(errno.ENOSPC, "No space left on device")
        real(path, *arguments)

    monkeypatch.setattr(os, "mkdir", mkdir)
    monkeypatch.setattr(recovery, "read_voter_identity", lambda _: "a voter")
    monkeypatch.setattr(recovery, "copy_voter", lambda _source, disk, _node_id: disk.mkdir("raft"))
    recovery.copy_metadata(source, target, 1)
    assert target.exists("__cluster_metadata/raft")
