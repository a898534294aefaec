"""The disk of one node: a loop-mounted ext4 file system that can fill up, turn read-only and lose power.

A power cut discards exactly the data that was not synced. Source: the ioctl EXT4_IOC_SHUTDOWN, which ext4 uses to test
its own recovery.
"""

import fcntl
import os
import struct
from contextlib import suppress
from pathlib import Path
from typing import Final

from tests.chaos.machine import CommandFailed, NotAllowed, run
from tests.e2e.harness import wait_for

_EXT4_IOC_SHUTDOWN: Final = 0x8004587D
#: Shut down without flushing data or the journal.
_NO_LOG_FLUSH: Final = 2
_LOOP_MAJOR: Final = 7
_BALLAST: Final = "ballast"
_MIB: Final = 1 << 20


class Disk:
    """A file system stored in the file `image` and mounted at `folder`."""

    def __init__(self, image: Path, directory: Path, size_mib: int) -> None:
        self._image = image
        self.folder = directory
        self._size_mib = size_mib
        self._is_mounted = False

    def make(self) -> None:
        """Create and mount the file system. Raises CommandFailed."""
        with self._image.open("xb") as file:
            file.truncate(self._size_mib * _MIB)
        # No reserved blocks: the nodes run as root, and would otherwise never see a full disk.
        run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_itable_init=1,nodiscard", str(self._image))
        self.folder.mkdir(parents=True, exist_ok=True)
        self.mount()

    def mount(self) -> None:
        # A mount namespace of another test can keep the file system. This mount would then get it as it is.
        wait_for(lambda: not run("losetup", "--associated", str(self._image)) or None, "end of the last mount", 180)
        run("mount", "-o", "loop,errors=remount-ro", str(self._image), str(self.folder))
        self._is_mounted = True

    def unmount(self) -> None:
        """Idempotent. It waits, because a process releases its node's lock a moment before its other files."""

        def attempt() -> bool | None:
            with suppress(CommandFailed):
                run("umount", str(self.folder))
                return True
            return None

        if self._is_mounted:
            wait_for(attempt, f"release of {self.folder}")
            self._is_mounted = False

    def cut_power(self) -> None:
        """Discard unsynced data and fail all I/O until the next mount. Raises NotAllowed."""
        assert os.path.ismount(self.folder), "this would shut down the file system beneath the test's own"
        descriptor = os.open(self.folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            is_own = (
                self._is_mounted and self.folder.is_mount() and os.major(os.fstat(descriptor).st_dev) == _LOOP_MAJOR
            )
            assert is_own, f"{self.folder} is not on this disk, so another file system would be shut down"
            fcntl.ioctl(descriptor, _EXT4_IOC_SHUTDOWN, struct.pack("I", _NO_LOG_FLUSH))
        except OSError as error:
            raise NotAllowed(f"this ext4 does not support shutdown: {error}") from None
        finally:
            os.close(descriptor)

    def turn_read_only(self) -> None:
        """Trigger a file system error, after which writes fail until the next mount. Raises NotAllowed."""
        device = run("findmnt", "-n", "-o", "SOURCE", str(self.folder)).strip()
        trigger = Path("/sys/fs/ext4") / Path(device).name / "trigger_fs_error"
        try:
            trigger.write_text("a test")
        except OSError as error:
            raise NotAllowed(f"no error can be triggered in this ext4: {error}") from None

    def fill(self) -> None:
        """Use up all free space."""
        descriptor = os.open(self.folder / _BALLAST, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC)
        try:
            for size in (_MIB, 1 << 12, 1):
                # A broker frees its reserve meanwhile, and single bytes would need many minutes for that.
                for _ in range(1 << 12):
                    try:
                        os.write(descriptor, bytes(size))
                    except OSError:
                        break
        finally:
            os.close(descriptor)

    def free_space(self) -> None:
        """Undo `fill`."""
        (self.folder / _BALLAST).unlink(missing_ok=True)

    def remove(self) -> None:
        """Delete the image, which must be unmounted."""
        self._image.unlink(missing_ok=True)
