"""What the operating system tells, and lets a process decide, about its page cache.

Only Linux has all of it. Elsewhere every byte counts as cached, and writing back is a sync.
"""

import ctypes
import errno
import fcntl
import mmap
import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePosixPath
from typing import Final

#: A range is probed at this distance. The cache is filled and emptied in longer runs.
_PROBE_STRIDE: Final = 256 * 1024
#: Direct reads must be aligned to the device's blocks, which are at most this large.
_ALIGNMENT: Final = 4096
#: SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER
_WRITE_AND_WAIT: Final = 7
#: The types of ext4, XFS and btrfs in statfs(2). On overlayfs and ZFS, sync_file_range succeeds and writes nothing.
_WRITING_RANGES: Final = (0xEF53, 0x58465342, 0x9123683E)
_NO_WAIT: Final[int | None] = getattr(os, "RWF_NOWAIT", None)
_PROBE: Final = (bytearray(1),)


def is_cached(descriptor: int, length: int, offset: int) -> bool:
    """Return False if reading the range would wait for the disk, as far as the system can tell."""
    if _NO_WAIT is None or length <= 0:
        return True
    try:
        for position in range(offset, offset + length - 1, _PROBE_STRIDE):
            os.preadv(descriptor, _PROBE, position, _NO_WAIT)
        os.preadv(descriptor, _PROBE, offset + length - 1, _NO_WAIT)
    except OSError as error:
        # Any other error means that the file system cannot tell, or is for the read itself to report.
        return error.errno != errno.EAGAIN
    return True


def load(descriptor: int, length: int, offset: int) -> None:
    """Read a range into the cache, and start reading what follows it. Blocks.

    The range is sent to the null device, which copies nothing. POSIX_FADV_WILLNEED would fill the cache with single
    pages, which take three times the processor time to load, and twice as much to read.
    """
    if hasattr(os, "posix_fadvise"):
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_SEQUENTIAL)
    end = offset + length
    with suppress(OSError), open(os.devnull, "r+b", buffering=0) as null:
        offset += os.sendfile(null.fileno(), descriptor, offset, length)
    # Not every file system supports sendfile.
    while offset < end and (data := os.pread(descriptor, min(_PROBE_STRIDE, end - offset), offset)):
        offset += len(data)


def read_past(path: str, length: int, offset: int) -> bytes:
    """Read from the device, and leave the cache as it is. A file system that cannot do that reads as usual. Blocks."""
    start = offset - offset % _ALIGNMENT
    # An anonymous mapping is aligned to a page.
    with mmap.mmap(-1, offset - start + length + -(offset + length) % _ALIGNMENT or _ALIGNMENT) as buffer:
        try:
            size = _read_into(path, buffer, start, getattr(os, "O_DIRECT", 0))
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            size = _read_into(path, buffer, start, 0)
        return buffer[offset - start : min(offset - start + length, size)]


def _read_into(path: str, buffer: mmap.mmap, offset: int, flags: int) -> int:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | flags)
    try:
        if (no_cache := getattr(fcntl, "F_NOCACHE", None)) is not None:
            fcntl.fcntl(descriptor, no_cache, 1)
        return os.preadv(descriptor, [buffer], offset)
    finally:
        os.close(descriptor)


def write_back(descriptor: int, length: int, offset: int) -> bool:
    """Write a range to the device and wait for that. Return False if the file system cannot do it. Blocks."""
    sync_file_range = _sync_file_range()
    if sync_file_range is None or not can_write_back(descriptor):
        return False
    if sync_file_range(descriptor, offset, length, _WRITE_AND_WAIT) == 0:
        return True
    code = ctypes.get_errno()
    if code in (errno.ENOSYS, errno.EOPNOTSUPP, errno.EINVAL):
        return False
    raise OSError(code, os.strerror(code))


def can_write_back(descriptor: int) -> bool:
    """Return whether sync_file_range is known to work on the file system of `descriptor`."""
    return _sync_file_range() is not None and _file_system_type(descriptor) in _WRITING_RANGES


def _file_system_type(descriptor: int) -> int | None:
    status = ctypes.create_string_buffer(256)  # larger than Linux's struct statfs, which begins with the type
    return ctypes.c_ulong.from_buffer(status).value if _libc().fstatfs(descriptor, status) == 0 else None


@cache
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


@cache
def _sync_file_range() -> Callable[[int, int, int, int], int] | None:
    function = getattr(_libc(), "sync_file_range", None)
    if function is not None:
        function.argtypes = (ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint)
    return function


def size_bytes(root: str = "/") -> int:
    """Return the most that the cache can hold: the machine's memory, or the lowest limit of this process's cgroups."""
    size = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    for path in _memory_limit_files(Path(root)):
        with suppress(OSError, ValueError):
            size = min(size, int(path.read_bytes()))
    return size


def _memory_limit_files(root: Path) -> Iterator[Path]:
    """Yield the files that may limit this process's cgroup or one above it, in both versions of cgroups(7)."""
    groups = [PurePosixPath()]
    with suppress(OSError, ValueError):
        for line in (root / "proc/self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if not controllers or "memory" in controllers.split(","):
                group = PurePosixPath(path.lstrip("/"))
                groups += [group, *group.parents]
    for group in groups:
        yield root / "sys/fs/cgroup" / group / "memory.max"
        yield root / "sys/fs/cgroup/memory" / group / "memory.limit_in_bytes"
