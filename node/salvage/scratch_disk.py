"""A temporary copy of a log's directory, on which the broker's recovery can run without changing the original.

Files of batches are links, which are opened read-only. The small files are copied.
"""

import errno
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from broker.log import names
from cluster.host.disk import HostDisk, HostFile
from cluster.host.jobs import ThreadJob, run_now
from cluster.seams import ResultT


class _LinkedFile(HostFile):
    def truncate(self, size: int) -> None:
        """Do nothing. A segment knows its size, and does not read beyond it."""

    def sync(self) -> None:
        """Do nothing, as nothing was written."""


class ScratchDisk(HostDisk):
    """A `Disk` that never writes through a link, and runs its jobs at once."""

    def open(self, path: str, *, create: bool = False) -> HostFile:
        if os.path.islink(self.full_path(path)):
            return self.open_original(self.full_path(path))
        return super().open(path, create=create)

    def open_original(self, full_path: str) -> HostFile:
        name = os.path.relpath(full_path, self.root)
        return _LinkedFile(name, os.open(full_path, os.O_RDONLY | os.O_CLOEXEC), self)

    def start(self, work: Callable[[], ResultT]) -> ThreadJob[ResultT]:
        return run_now(work)

    def start_in_order(self, work: Callable[[], ResultT]) -> ThreadJob[ResultT]:
        return run_now(work)


class ReadOnlyDisk(ScratchDisk):
    """A `Disk` for reading a directory that a running broker, or another user, owns."""

    def open(self, path: str, *, create: bool = False) -> HostFile:
        return self.open_original(self.full_path(path))


@contextmanager
def scratch_copy(source: Path, directory: str) -> Iterator[ScratchDisk]:
    """Yield a disk whose `directory` has the files of `source`."""
    with TemporaryDirectory(prefix="blumfeld-salvage-") as root:
        target = Path(root, directory)
        target.mkdir()
        for file in filter(Path.is_file, source.iterdir()):
            if names.LOG_SUFFIX in file.suffixes:
                (target / file.name).symlink_to(file.resolve())
            else:
                _copy(file, target / file.name)
        yield ScratchDisk(root)


def _copy(source: Path, target: Path) -> None:
    try:
        shutil.copyfile(source, target)
    except OSError as error:
        # Recovery treats the incomplete copy of an unreadable file as damage.
        if error.errno != errno.EIO:
            raise
