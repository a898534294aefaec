"""How Linux handles a failed writeback on a real file system, and which data recovery can trust afterwards."""

import errno
import os
from pathlib import Path

import pytest

from cluster.host.disk import HostDisk
from tests.chaos.disks import Disk
from tests.chaos.machine import owned_name, require_root, run

SIZE = 1 << 20


@pytest.mark.smoke
def test_a_failed_sync_is_forgotten_until_the_file_is_settled(tmp_path: Path) -> None:
    """The device under the file system has no space for data that the page cache has accepted."""
    require_root()
    below, mounted = (tmp_path / owned_name(name) for name in ("below", "mounted"))
    below.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=24m", "tmpfs", str(below))
    room = Disk(below / "unused", below, 0)
    disk = Disk(below / "image", mounted, 64)
    try:
        disk.make()
        room.fill()
        file = HostDisk(str(mounted)).open("file", create=True)
        file.pwrite([b"x" * SIZE], 0)
        # As an earlier process would: a HostDisk remembers its own failures.
        with pytest.raises(OSError):
            os.fdatasync(file._descriptor)
        room.free_space()
        file.sync()
        assert file.pread(SIZE, 0) == b"x" * SIZE, "the page cache returns data that is not on disk"
        file.sync_and_drop_cache()
        try:
            found = file.pread(SIZE, 0)
        except OSError as error:
            # Newer kernels return EIO for a range whose write failed, until it is rewritten.
            if error.errno != errno.EIO:
                raise
            found = b""
        file.close()
        assert b"x" not in found
    finally:
        disk.unmount()
        run("umount", str(below))
