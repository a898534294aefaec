"""A file that holds disk space back, so that metadata can be written and records deleted when the disk is full."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from cluster.seams import Disk
from cluster.storage import FREE_BYTES_MIN, RESERVE_FILE, free_deleted_segments

#: The reserve is limited to the disk's size divided by this number.
_DISK_FRACTION: Final = 8
#: The free inodes that a broker needs to go on, enough for a few new segments.
FREE_INODES_MIN: Final = 32


class DiskReserve:
    """The reserve of one log directory. With `size_bytes` 0 there is none.

    Some file systems, such as ZFS, hold no space for a file. The reserve is then a margin of free space.
    """

    def __init__(self, disk: Disk, size_bytes: int) -> None:
        self._disk = disk
        self._size_bytes = min(size_bytes, disk.size_bytes() // _DISK_FRACTION)
        self._is_in_use = False

    @property
    def held_bytes(self) -> int:
        return self._disk.allocated_bytes(RESERVE_FILE) if self._disk.exists(RESERVE_FILE) else 0

    @property
    def spared_bytes(self) -> int:
        """What the records that end transactions must leave of the released reserve."""
        return max(self._size_bytes // 2, FREE_BYTES_MIN)

    def hold(self) -> bool:
        """Allocate the reserve unless that has been done. Return False if the disk is too full for it."""
        disk, size = self._disk, self._size_bytes
        if self._is_in_use:
            return True
        is_present = disk.exists(RESERVE_FILE) and disk.file_size(RESERVE_FILE) == size
        if is_present and 2 * self.held_bytes >= size:
            return True
        if not is_present:
            self.release()
        if size and disk.free_bytes() < size + FREE_BYTES_MIN:
            free_deleted_segments(disk)
            if disk.free_bytes() < size + FREE_BYTES_MIN:
                return False
        return not size or is_present or disk.allocate(RESERVE_FILE, size)

    def release(self) -> bool:
        """Free the reserved space, and return whether there was any."""
        try:
            self._disk.unlink(RESERVE_FILE)
        except FileNotFoundError:
            return False
        return True

    @contextmanager
    def used(self) -> Iterator[None]:
        """Free the reserved space for work that ends by freeing more. The next `hold` after it allocates it again."""
        self.release()
        self._is_in_use = True
        try:
            yield
        finally:
            self._is_in_use = False

    def has_space_to_resume(self) -> bool:
        """Return whether a full disk has regained enough space for the reserve, and as much again for records."""
        needed = self._size_bytes + max(self._size_bytes, FREE_BYTES_MIN)
        # Check the free bytes first: `has_capacity` allocates a file, which briefly takes space the controller needs.
        return self._disk.free_bytes() >= needed and not lacks_inodes(self._disk) and self._disk.has_capacity(needed)


def lacks_inodes(disk: Disk) -> bool:
    free, total = disk.inodes()
    return bool(total) and free < FREE_INODES_MIN
