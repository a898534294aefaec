"""Read and atomically replace small files, such as checkpoints, and classify disk errors. Not used for logs.

A file is replaced by writing a temporary file, syncing it, renaming it and syncing the directory. A crash therefore
leaves either the old or the new content.
"""

import errno
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import Final

from cluster.seams import Buffer, Disk, Unreadable

#: Errno values for a full disk. No data is lost unless a sync failed, and space may become available again.
FULL: Final = frozenset((errno.ENOSPC, errno.EDQUOT))
#: Errno values for running out of file descriptors. These errors are transient and do not indicate a disk failure.
OUT_OF_DESCRIPTORS: Final = frozenset((errno.EMFILE, errno.ENFILE))
#: The free space that a controller or a broker needs to start.
FREE_BYTES_MIN: Final = 2**20
#: The file in a log directory that holds disk space in reserve.
RESERVE_FILE: Final = ".blumfeld-reserve"
#: The directory in a log directory whose segments were deleted, and give way to any other use of the disk.
DELETED_SEGMENTS: Final = "deleted-segments"
SEGMENT_SUFFIX: Final = ".segment"
#: A disk with more free space than this is never nearly full.
AMPLE_BYTES: Final = 5 * 2**30

#: Suffix of a file that is still being written. Such a file left by a crash may be removed at any time.
TEMPORARY_SUFFIX: Final = ".tmp"


def is_nearly_full(free_bytes: int, size_bytes: int) -> bool:
    """Return whether less than a tenth of a disk, and less than 5 GiB, is free."""
    return free_bytes < free_bytes_wanted(size_bytes)


def free_bytes_wanted(size_bytes: int) -> int:
    return min(size_bytes // 10, AMPLE_BYTES)


def free_deleted_segments(disk: Disk) -> bool:
    """Remove all deleted segments, because their space is needed now. Return whether the directory exists. Blocks.

    A broker normally removes them long before. Another thread or process may be doing the same.
    """
    try:
        file_names = disk.listdir(DELETED_SEGMENTS)
    except OSError:
        return False
    for path in [f"{DELETED_SEGMENTS}/{name}" for name in file_names if name.endswith(SEGMENT_SUFFIX)]:
        # The file may still be open for a transfer to a slow client.
        with suppress(OSError), closing(disk.open(path)) as file:
            disk.unlink(path)
            file.truncate(0)
    return True


def replace_file(disk: Disk, path: str, content: Buffer, *, durable: bool = True) -> None:
    """Atomically replace the file at `path` with `content`. The directory must exist. Blocks.

    With `durable`, the new content is on disk when this returns. Without it, a process crash leaves the old or the new
    content, but a power loss may corrupt the file: use that only for files that can be verified by a checksum or
    against the log. Raises OSError; the old content then remains, unless only the final directory sync failed.
    """
    temporary = path + TEMPORARY_SUFFIX
    file = disk.open(temporary, create=True)
    try:
        # On ext4, closing a file that was ever truncated to nothing starts to write it.
        if file.size():
            file.truncate(0)
        file.pwrite([content], 0)
        if durable:
            file.sync()
    finally:
        file.close()
    disk.rename(temporary, path)
    if durable:
        disk.fsync_dir(path.rpartition("/")[0])


def remove_directory(disk: Disk, directory: str) -> None:
    """Unlink a directory and the files in it, if it exists. Blocks."""
    if disk.exists(directory):
        for name in disk.listdir(directory):
            disk.unlink(f"{directory}/{name}")
        disk.rmdir(directory)


def free_files(disk: Disk, directory: str, paths: Iterable[str]) -> None:
    """Empty files in `directory` that were renamed for deletion. Blocks.

    Unlinking a file frees no space while it is still open, for example for a transfer to a slow client.
    """
    # Otherwise a power loss could bring an emptied file back under its old name.
    disk.fsync_dir(directory)
    for path in filter(disk.exists, paths):
        file = disk.open(path)
        try:
            file.truncate(0)
        finally:
            file.close()


def restore_file(disk: Disk, path: str, content: bytes) -> bool:
    """Durably rewrite the file at `path` unless it holds `content`, and return whether that was necessary."""
    if read_optional_file(disk, path, len(content)) == content:
        return False
    replace_file(disk, path, content)
    return True


def read_file(disk: Disk, path: str, size_bytes_max: int) -> bytes | None:
    """Return the content of the file at `path`, or None if it is missing or larger than `size_bytes_max`."""
    try:
        file = disk.open(path)
    except FileNotFoundError:
        return None
    try:
        size = file.size()
        return file.pread(size, 0) if size <= size_bytes_max else None
    finally:
        file.close()


def read_optional_file(disk: Disk, path: str, size_bytes_max: int) -> bytes | None:
    """Like `read_file`, but also return None on a read error. For files that are optional or can be rebuilt."""
    try:
        return read_file(disk, path, size_bytes_max)
    except Unreadable:
        return None
